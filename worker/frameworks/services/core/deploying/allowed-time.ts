/** How long a service's part of a deployment may take. Declared waits extend the default. */

import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { conditionsOf } from "../../model/lifecycle.ts";
import { mostInstancesOf } from "../../model/pool.ts";
import { startWaitOf, stopWaitOf } from "../../model/waits.ts";
import { LOAN_MAX_MS, quarterOf, whenFullOf } from "../../model/when-full.ts";
import { isRequiredTo } from "../facts/dependents.ts";
import { rollingBounds } from "../rows/bounds.ts";
import type { TargetRow } from "../rows.ts";
import { definitionOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";

/** Keeps the deadline a valid date, whatever the waits and the count. */
const ALLOWED_MAX_MS = 365 * 86_400_000;

/** 0 means no deadline. `spec` need not be stored yet. */
export function allowedMsOf(
  state: State,
  spec: RunSpec,
  { awaits }: Pick<TargetRow, "awaits"> = {},
): number {
  const { deadlineSeconds, autoDeadline, everyAgent, step } = spec.rimrock;
  const baseMs = Math.ceil(deadlineSeconds * 1_000);
  if (!autoDeadline) return baseMs;
  if (awaits)
    return awaitedBy(state, spec).reduce(
      (sum, it) => sum + Math.max(0, allowedMsOf(state, it) - baseMs),
      allowedMsOf(state, spec),
    );
  const instances = instancesOfService(state, spec.id);
  const versions = new Set([spec, ...instances.map((it) => definitionOf(state, it).spec)]);
  const count = Math.max(1, everyAgent ? instances.length : mostInstancesOf(spec));
  const roundSeconds = startWaitOf(spec) + Math.max(...Array.from(versions, stopWaitOf));
  const seconds = roundsOf(spec, count) * roundSeconds + state.session.fleetStartSeconds;
  const allowedMs = baseMs + Math.floor(seconds / 60) * 60_000;
  if (allowedMs <= LOAN_MAX_MS) return allowedMs;
  // With a later deadline, a migration could not borrow (`mayBorrowOnce`).
  if (step || isRequiredTo(state, spec.id, "completed")) return LOAN_MAX_MS;
  return Math.min(allowedMs, ALLOWED_MAX_MS);
}

/** The cluster may become full at any time, so this assumes that it is. */
function roundsOf(spec: RunSpec, count: number): number {
  const { minHealthy, maxCapacity } = rollingBounds(spec, { count });
  const withRoom = whenFullOf(spec) === "wait" ? count : quarterOf(count);
  return Math.ceil(count / Math.min(withRoom, maxCapacity - minHealthy));
}

/** Directly or through others. */
function awaitedBy({ services }: State, spec: RunSpec): readonly RunSpec[] {
  const found = new Set([spec]);
  for (const each of found)
    for (const id of conditionsOf(each).keys()) found.add(services.get(id)?.spec ?? spec);
  return [...found].slice(1);
}
