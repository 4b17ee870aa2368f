/** Hands a change to the core, and answers with its deployment. */

import { defaultRoleOf } from "../../../api/authorizer.ts";
import { defined } from "../../../std/assert.ts";
import { warningHeader } from "../../task/warnings.ts";
import type { ChangeRequest } from "../core/commands.ts";
import { dependencyWarnings } from "../core/deploying/awaited.ts";
import type { Deployment } from "../core/rows.ts";
import { treeOf } from "../core/selectors.ts";
import { misfitWarning } from "../fit/warning.ts";
import { parentOf } from "../model/ids.ts";
import type { Reading, TreeChange } from "../model/tree.ts";
import { specWarnings } from "../model/warnings.ts";
import { commandFailure, json, LOCKED } from "./answers.ts";
import { type Exchange, flag } from "./exchange.ts";
import { timeText } from "./shapes/time.ts";

export const DEPLOYMENT_HEADER = "Marathon-Deployment-Id";

interface Submission extends Omit<ChangeRequest, "force"> {
  /** By default, the parameter `force`. */
  readonly force?: boolean;
  /** The group that events name. By default, the parent of the id in the path. */
  readonly groupId?: string;
  /** The event to send for each of the change's definitions. */
  readonly event?: "api_post_event" | "pod_created_event" | "pod_updated_event";
}

export function readingOf({ state, caller, dropped, visit }: Exchange): Reading {
  return {
    dialect: "MARATHON",
    tree: treeOf(state),
    defaultRole: defaultRoleOf(caller),
    clusterHost: new URL(visit.clusterUrl).hostname,
    dropped,
  };
}

/** `answer` runs right after the step, so it may read the state. */
export async function deploy(
  exchange: Exchange,
  { event, groupId = parentOf(exchange.id), ...request }: Submission,
  answer: (deployment: Deployment) => Response = (deployment) => json(resultJson(deployment)),
): Promise<Response> {
  const { visit, path: uri } = exchange;
  const { specs, removedSpecs } = request.change;
  const fields = { clientIp: visit.source, uri };
  const remarks = [
    { event: "group_change_success", fields: { ...fields, groupId } },
    ...(event ? specs.map(({ id }) => ({ event, fields, serviceId: id })) : []),
  ];
  const force = request.force ?? flag(exchange, "force") ?? false;
  const reply = visit.command({ type: "CHANGE", ...request, force, remarks });
  if (!reply.ok) {
    if (reply.error.code === "LOCKED") {
      const refused = { groupId, version: timeText(visit.nowMs()), reason: LOCKED };
      const serviceId = specs[0]?.id ?? removedSpecs[0];
      const remark = { event: "group_change_failed", fields: refused, serviceId };
      visit.command({ type: "REMARK", remark });
    }
    return commandFailure(reply.error);
  }
  const deployment = defined(reply.value.deployment, "a change makes a deployment");
  const response = answer(deployment);
  response.headers.set(DEPLOYMENT_HEADER, deployment.id);
  const warning = warningHeader(
    warningsOf(exchange, request.change, deployment, await misfitWarning(visit, specs)),
  );
  if (warning !== undefined) response.headers.set("Warning", warning);
  return response;
}

function* warningsOf(
  { dropped, state, caller }: Exchange,
  change: TreeChange,
  deployment: Deployment,
  misfit: string | undefined,
): Iterable<string> {
  if (misfit !== undefined) yield misfit;
  const ofDependencies = dependencyWarnings(state, caller, change, deployment);
  for (const spec of change.specs) {
    for (const warning of [
      ...(dropped.get(spec.id) ?? []),
      ...specWarnings(spec),
      ...(ofDependencies.get(spec.id) ?? []),
    ])
      yield `${spec.id}: ${warning}`;
  }
}

export function resultJson({ id, version }: Deployment) {
  return { version, deploymentId: id };
}
