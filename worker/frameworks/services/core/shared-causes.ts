/**
 * Services that fail for one reason, such as a missing secret, have one line in `status`. Within a
 * team, the first of them sends the alert, and covers the others for as long as it has that cause.
 */

import type { ProblemCode, SharedCause } from "../../../protocol/services/problems.ts";
import { whyStuck } from "./instances/stuck.ts";
import type { Replicas } from "./lifecycle/replicas.ts";
import { isServing } from "./rows/instance-facts.ts";
import type { Cause, Problem } from "./rows/problems.ts";
import type { Definition, Failure, TargetRow } from "./rows.ts";
import { definitionAt } from "./selectors.ts";
import type { State } from "./state.ts";
import type { Turn } from "./turn.ts";

/** With fewer services on a lost machine, an alert for each says more than one for all. */
const SERVICES_MIN = { LAUNCH: 2, AGENT: 4 };

/** A service that fails later is news, even if the cause is known. */
export const COVER_MS = 300_000;

/** The failure that keeps the service's tasks from starting, before its program has a say. */
function launchFailureOf({ target, pending }: Replicas): Failure | undefined {
  const { lastFailure } = target;
  const isCurrent = pending.some((it) => it.id === lastFailure?.instanceId && !isServing(it));
  return isCurrent && lastFailure?.isAtLaunch && lastFailure.message ? lastFailure : undefined;
}

/** Undefined if the cause is the service's own, or if the service needs advice of its own. */
export function causeOf(state: State, replicas: Replicas, code: ProblemCode): Cause | undefined {
  const { unsettled, nowMs } = replicas;
  if (code === "lost") {
    if (unsettled.some((it) => whyStuck({ state, nowMs }, replicas, it))) return undefined;
    const host = unsettled.find((it) => it.lostSinceMs !== undefined)?.site?.hostname;
    return { type: "AGENT", text: `Agent ${host} is unreachable` };
  }
  const failure = ["down", "crashing", "degraded"].includes(code) && launchFailureOf(replicas);
  return failure ? { type: "LAUNCH", text: failure.message.replace(/\.$/, "") } : undefined;
}

/** The team's other services with the cause and no alert. None if they are too few to be one. */
export function othersWith(state: State, service: Definition, cause: Cause): readonly TargetRow[] {
  const others = state.targets
    .rows()
    .filter(
      ({ id, version, problem }) =>
        problem?.cause?.text === cause.text &&
        id !== service.id &&
        !problem.announced &&
        !problem.coveredBy &&
        maySeeBoth(service, definitionAt(state, id, version)),
    );
  return others.length + 1 >= SERVICES_MIN[cause.type] ? others : [];
}

/** The service of the same team whose alert stands for this problem too. */
export function coverOf(
  state: State,
  service: Definition,
  { cause, sinceMs, coveredBy = "" }: Problem,
  type: Problem["announced"],
): string | undefined {
  const covers = ({ id, version, problem: first }: TargetRow): boolean =>
    sinceMs <= (first?.coversUntilMs ?? -Infinity) &&
    first?.cause?.text === cause?.text &&
    // An alert about some instances does not cover an outage.
    (first?.announced === type || first?.announced === "service.down") &&
    maySeeBoth(service, definitionAt(state, id, version));
  if (cause === undefined) return undefined;
  const known = state.targets.get(coveredBy);
  if (known && covers(known)) return known.id;
  for (const target of state.targets.values()) if (covers(target)) return target.id;
  return undefined;
}

/** Call it when the service no longer has the cause that it announced. */
export function uncover({ state, dirty }: Turn, serviceId: string): void {
  for (const { id, problem } of state.targets.values())
    if (problem?.coveredBy === serviceId) dirty.add(id);
}

export function sharedCauses(
  problems: readonly { readonly id: string; readonly problem: Problem }[],
): readonly SharedCause[] {
  const groups = new Map<string, { readonly cause: Cause; readonly ids: string[] }>();
  for (const { id, problem } of problems) {
    const { cause } = problem;
    if (cause === undefined) continue;
    const group = groups.get(cause.text) ?? { cause, ids: [] };
    group.ids.push(id);
    groups.set(cause.text, group);
  }
  return [...groups.values()].flatMap(({ cause, ids }) =>
    ids.length >= SERVICES_MIN[cause.type] ? { ids: ids.sort(), why: cause.text } : [],
  );
}

/** A text about both goes to all who may see the first service. */
export function maySeeBoth(a: Definition, b: Definition): boolean {
  return a.owner === b.owner && a.spec.role === b.spec.role;
}
