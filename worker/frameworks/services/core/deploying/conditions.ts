/**
 * The conditions of `rimrock.dependsOn`. A service that has one gets its action in the same step as
 * its dependency, so it waits for no other service. Its target lags until the condition is met.
 */

import type { Dependency } from "../../../../protocol/services/policies.ts";
import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { conditionsOf } from "../../model/lifecycle.ts";
import { isRequiredTo } from "../facts/dependents.ts";
import { exitText, isFailure } from "../instances/exits.ts";
import { hasFailed, runStateOf } from "../instances/steps.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { healthOf, isDone } from "../rows/instance-facts.ts";
import type { InstanceRow } from "../rows.ts";
import { instancesOfService, lockOf } from "../selectors.ts";
import type { State } from "../state.ts";

type Condition = Dependency["condition"];
type Progress = "MET" | "PENDING" | "FAILED";

const GOALS = { started: "start", healthy: "become healthy", completed: "complete" } as const;

/** The dependency that holds the service back. One that has failed comes first. */
export function unmetCondition(
  state: State,
  id: string,
): { readonly id: string; readonly goal: string; readonly hasFailed: boolean } | undefined {
  const spec = state.services.get(id)?.spec;
  if (!spec?.rimrock.dependsOn) return undefined;
  // A rollback restores what ran before, whatever has become of its dependencies.
  const isLenient = lockOf(state, id)?.rollBackOf !== undefined;
  const unmet = [...conditionsOf(spec)].flatMap(([other, { condition, required = true }]) => {
    const progress = progressOf(state, other, condition);
    const hasFailed = progress === "FAILED";
    if (progress === "MET" || (hasFailed && (isLenient || !required))) return [];
    return [{ id: other, goal: GOALS[condition], hasFailed }];
  });
  return unmet.find((it) => it.hasFailed) ?? unmet[0];
}

function progressOf(state: State, id: string, condition: Condition): Progress {
  const [service, target] = [state.services.get(id), state.targets.get(id)];
  if (service === undefined || instancesOf(service.spec) === 0) return "MET";
  if (target?.awaits) return target.rollout?.failure ? "FAILED" : "PENDING";
  if (target?.version !== service.version) return "PENDING";
  if (service.spec.rimrock.step) {
    if (hasFailed(service, target)) return "FAILED";
    return runStateOf(service, target) === "DONE" ? "MET" : "PENDING";
  }
  const fresh = instancesOfService(state, id).filter(
    (it) => it.goal === "RUNNING" && it.revision === service.revision && !it.lostSinceMs,
  );
  // A rolling update may need the dependent service before it gets to the other instances.
  if (condition === "started" && fresh.some(hasStarted)) return "MET";
  const isFailed = (it: InstanceRow): boolean =>
    condition === "healthy" ? !!it.exit || healthOf(it) === false : !!it.exit && isFailure(it.exit);
  if (target.backoff?.isCrashLoop || fresh.some(isFailed)) return "FAILED";
  const met = fresh.filter((it) => (condition === "healthy" ? isDone(it) : it.exit));
  // A pool may be idle, and need not find room for all its instances.
  const needed = target.pool?.isOn ? Math.min(1, target.count) : Math.max(1, target.count);
  return met.length >= needed ? "MET" : "PENDING";
}

function hasStarted({ launch, incarnation, exit }: InstanceRow): boolean {
  const endedLaunches = incarnation - Number(launch !== undefined);
  return endedLaunches > 0 || !!exit || launch?.tasks[0]?.startedMs !== undefined;
}

/** Why the service's action cannot succeed without a change, in sentences. */
export function whyHopeless(
  state: State,
  { target, pending, definition }: Replicas,
): string | undefined {
  const { id } = target;
  if (target.awaits) {
    const unmet = unmetCondition(state, id);
    return unmet?.hasFailed
      ? `Its dependency ${unmet.id} did not ${unmet.goal}. See: rimrock service show ${unmet.id}`
      : undefined;
  }
  const fresh = pending.filter(({ revision }) => revision === definition.revision);
  const exit = fresh.find((it) => it.exit)?.exit;
  if (exit) return exitText(id, exit);
  const failing = fresh.find((it) => healthOf(it) === false);
  if (!failing || !isRequiredTo(state, id, "healthy")) return undefined;
  const cause = failing.launch?.tasks[0]?.health.find((it) => !it.isAlive)?.lastFailureCause;
  return `Its health check fails${cause ? `: ${cause}` : ""}.`;
}
