/** When agents may restart a service's instances without the control plane (decision 35). */

import type { RestartPolicy } from "../../../../protocol/rimrock/checks.ts";
import type { OfflineMode } from "../../../../protocol/services/policies.ts";
import {
  type RunSpec,
  schedulingOf,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { parseTaskId } from "../../model/ids.ts";
import { hasCustomExecutor, mostInstancesOf } from "../../model/pool.ts";
import { exclusiveVolumesOf } from "../../model/spec-rules.ts";
import { isAtMostOne, reserves, waitsForUnreachable } from "../rows/bounds.ts";
import type { InstanceRow } from "../rows.ts";
import type { State } from "../state.ts";

/** A machine that boots offline cannot know whether its instances have been replaced. */
export function offlineModeOf(spec: RunSpec): OfflineMode {
  const { offline, set } = spec.rimrock;
  if (hasCustomExecutor(spec) || spec.rimrock.step || spec.rimrock.restart === "no") return "never";
  if (offline !== undefined) return offline;
  // It may have been restored elsewhere while its machine was down.
  if (!mustNotRunTwice(spec)) return spec.rimrock.backup ? "crash" : "always";
  const isReplacedAutomatically =
    set?.replaceAfterSeconds !== undefined || schedulingOf(spec).unreachableStrategy !== "disabled";
  return isReplacedAutomatically ? "never" : "crash";
}

export function mustNotRunTwice(spec: RunSpec): boolean {
  return (
    isAtMostOne(spec) ||
    spec.rimrock.set !== undefined ||
    exclusiveVolumesOf(spec).length > 0 ||
    waitsForUnreachable(spec, mostInstancesOf(spec))
  );
}

export function restartPolicyOf(spec: RunSpec, { restarts = 0 }: InstanceRow): RestartPolicy {
  const { restart, maxRestarts } = spec.rimrock;
  const { backoff, backoffFactor, maxLaunchDelay } = schedulingOf(spec).backoff;
  return {
    mode: offlineModeOf(spec),
    // An agent of an earlier release reads only `mode`, and must not repeat a task that succeeded.
    ...(restart === "on-failure" && { mode: "never", failure_mode: offlineModeOf(spec) }),
    ...(maxRestarts !== undefined && { max_restarts: Math.max(0, maxRestarts - restarts) }),
    // The next launch of such a service goes to the same agent, which stops the stand-in first.
    allows_stand_in: !mustNotRunTwice(spec) || reserves(spec) || sharedVolumesOf(spec).length > 0,
    backoff_seconds: backoff,
    backoff_factor: backoffFactor,
    max_delay_seconds: maxLaunchDelay,
    ...(spec.rimrock.set && { variables: [{ key: "RIMROCK_MEMBER_START", value: "again" }] }),
  };
}

/** Whether the task's instance should run, and its next launch has not started. */
export function awaitsSuccessor({ instances, targets }: State, taskId: string): boolean {
  const { instanceId = "", incarnation = 0 } = parseTaskId(taskId) ?? {};
  const instance = instances.get(instanceId);
  if (instance?.goal !== "RUNNING" || instance.exit) return false;
  if (targets.get(instance.serviceId)?.backoff?.isCrashLoop) return false;
  if (instance.incarnation !== incarnation + 1) return instance.incarnation === incarnation;
  return instance.launch?.tasks.every(({ startedMs }) => startedMs === undefined) === true;
}
