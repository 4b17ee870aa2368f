/**
 * Sends a service's offline mode to the tasks that were launched with another, or by an earlier
 * release. A message may be lost, so it is repeated until an update confirms its number.
 */

import { encodeJson } from "../../../../protocol/wire/json.ts";
import { encodeUtf8 } from "../../../../protocol/wire/utf8.ts";
import { hasCustomExecutor } from "../../model/pool.ts";
import { offlineModeOf, restartPolicyOf } from "../facts/offline-mode.ts";
import { putInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import type { Task } from "../rows.ts";
import { definitionOf, isInformed } from "../selectors.ts";
import type { Turn } from "../turn.ts";

const REPEAT_MS = 5_000;
const REPEAT_MAX_MS = 3_600_000;
/** An agent of an earlier release never answers. Once upgraded, it sends a status by itself. */
const UNANSWERED_MAX = 10;

export function setRestartPolicies(
  turn: Turn,
  { definition: { spec }, unsettled }: Replicas,
): void {
  const { state, nowMs } = turn;
  if (!isInformed(state)) return;
  const offline = offlineModeOf(spec);
  const isDue = (task: Task): boolean =>
    task.state === "TASK_RUNNING" &&
    (task.offline !== offline || (task.policyRequest?.dueMs ?? Infinity) <= nowMs);
  for (const instance of unsettled) {
    const { launch, site } = instance;
    if (!site || !launch?.tasks.some(isDue) || launch.stop) continue;
    const own = definitionOf(state, instance).spec;
    if (hasCustomExecutor(own) || own.rimrock.step) continue;
    const tasks = launch.tasks.map((task): Task => {
      if (!isDue(task)) return task;
      const repeated = task.offline === offline ? task.policyRequest : undefined;
      const last = Math.max(task.policyRequest?.number ?? 0, task.restart?.policy_number ?? 0);
      const { number, tries } = repeated ?? { number: last + 1, tries: 0 };
      const request = {
        task: { value: task.id },
        policy: { ...restartPolicyOf(spec, instance), number },
      };
      const data = encodeUtf8(encodeJson("rimrock.checks.SetRestartPolicy", request));
      const message = { agent_id: { value: site.agentId }, executor_id: request.task, data };
      turn.effects.push({ type: "CALL", call: { type: "MESSAGE", message } });
      const isLast = task.restart === undefined && tries + 1 >= UNANSWERED_MAX;
      const dueMs = isLast ? undefined : nowMs + Math.min(REPEAT_MS * 2 ** tries, REPEAT_MAX_MS);
      return { ...task, offline, policyRequest: { number, tries: tries + 1, dueMs } };
    });
    putInstance(turn, { ...instance, launch: { ...launch, tasks } });
  }
}

export function* policyTimesOf({ unsettled }: Replicas): Iterable<number> {
  for (const { launch } of unsettled)
    for (const { policyRequest } of launch?.tasks ?? [])
      if (policyRequest?.dueMs !== undefined) yield policyRequest.dueMs;
}

/** Nothing else would wake a service whose tasks an earlier release launched. */
export function findTasksWithoutPolicy({ state, dirty }: Turn): void {
  for (const { serviceId, launch } of state.instances.values())
    if (launch?.tasks.some(({ offline }) => offline === undefined)) dirty.add(serviceId);
}
