/**
 * A one-off task is a step with a target and a stored definition, but no service. So it is in no
 * group or deployment, and like a deleted service it is forgotten when its instance has ended.
 */

import { ONE_OFF_WAIT_MS } from "../../../../protocol/services/one-off.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { err, ok } from "../../../../std/result.ts";
import type { Caller } from "../../../core/contract.ts";
import { authorOf } from "../../../core/rights.ts";
import { nextAuthor } from "../../../core/tenants.ts";
import { NO_CHANGE } from "../../model/tree.ts";
import type { Reply } from "../commands.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { isWaiting } from "../rows/instance-facts.ts";
import type { Definition } from "../rows.ts";
import { definitionAt } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { planChange } from "./plan.ts";

/** At once, for the services of one owner. */
const ONE_OFFS_MAX = 50;

export function startOneOff(turn: Turn, caller: Caller, serviceId: string, spec: RunSpec): Reply {
  const { state } = turn;
  const service = state.services.get(serviceId);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id: serviceId });
  // The caller needs the rights to give the service itself this definition.
  const change = { ...NO_CHANGE, specs: [{ ...spec, id: serviceId }] };
  const allowed = planChange(state, caller, { change, force: false, isScaling: true });
  if (!allowed.ok) return allowed;
  const { id } = spec;
  const { owner } = service;
  const others = state.targets
    .rows()
    .flatMap((it) => (state.services.has(it.id) ? [] : definitionAt(state, it.id, it.version)))
    .filter((it) => it.oneOffOf && it.owner === owner);
  if (others.length >= ONE_OFFS_MAX || state.targets.has(id)) {
    const reason = `At most ${ONE_OFFS_MAX} one-off tasks can run at once. Try again later`;
    return err({ code: "OVER_SHARE", reason });
  }
  const version = new Date(turn.nowMs).toISOString();
  // Agents order a project's files by `lastConfigChangeAt`, and these files are the service's.
  const { lastConfigChangeAt } = service;
  const times = { createdAt: version, lastConfigChangeAt, lastScalingAt: version };
  state.cold.definitions.put(`${id} ${version}`, {
    ...{ id, spec, version, revision: version, run: version, ...times, owner },
    author: nextAuthor(authorOf(caller), service.author),
    oneOffOf: serviceId,
  });
  state.targets.put({ seq: state.tables.newSeq(), id, version, count: 1 });
  turn.dirty.add(id);
  return ok({});
}

export function expiryMsOf({ oneOffOf, createdAt }: Definition): number {
  return oneOffOf ? Date.parse(createdAt) + ONE_OFF_WAIT_MS : Infinity;
}

/** Its client may have died, which only an agent would notice. */
export function expireOneOff({ state, nowMs, dirty }: Turn, replicas: Replicas): void {
  const { target, definition, all } = replicas;
  if (definition.oneOffOf === undefined || target.count === 0 || !all.some(isWaiting)) return;
  if (
    nowMs < (target.preemptsUntilMs ?? expiryMsOf(definition)) &&
    state.services.has(definition.oneOffOf)
  )
    return;
  state.targets.put({ ...target, count: 0 });
  dirty.add(target.id);
}

export function forgetOneOff({ cold }: State, { id, version }: Definition): void {
  cold.definitions.delete(`${id} ${version}`);
  cold.completedRuns.delete(id);
  cold.offers.delete(id);
}
