/** Renders runs as the API's tasks. */

import { withoutCheckResults } from "../../worker/protocol/task-checks.ts";
import { isConfidentialTask, shownTaskInfo } from "../../worker/protocol/tasks/confidential.ts";
import {
  containerWithoutSecrets,
  healthCheckWithoutSecrets,
} from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { decodeBase64 } from "../../worker/protocol/wire/base64.ts";
import { assert } from "../../worker/std/assert.ts";
import type { PendingUpdate, RunRow } from "./rows.ts";
import { decodeStored } from "./stored.ts";

/** The task for a registration, with its newest status. */
export function taskOf(run: RunRow): mesos.Task {
  return taskWith(run, decodeStored("mesos.v1.TaskInfo", run.info));
}

function taskWith(run: RunRow, whole: mesos.TaskInfo): mesos.Task {
  const info = shownTaskInfo(whole);
  const status =
    run.status === undefined ? undefined : decodeStored("mesos.v1.TaskStatus", run.status);
  const { name, task_id, agent_id, health_check } = info;
  return {
    name,
    task_id,
    framework_id: { value: run.frameworkId },
    agent_id,
    state: status?.state ?? "TASK_STAGING",
    statuses: status && [status],
    status_update_state: status?.state,
    status_update_uuid: status?.uuid,
    // A command task's executor is internal to the agent.
    executor_id: run.parentId && { value: run.executorId },
    resources: info.resources,
    labels: info.labels,
    discovery: info.discovery,
    container: info.container && containerWithoutSecrets(info.container),
    limits: info.limits,
    user: info.command?.user,
    kill_policy: info.kill_policy,
    health_check: health_check && healthCheckWithoutSecrets(health_check),
  };
}

/** The task for the agent's API, with all statuses. `pending`: its oldest unacknowledged update. */
export function taskWithHistory(run: RunRow, pending?: PendingUpdate): mesos.Task {
  const info = decodeStored("mesos.v1.TaskInfo", run.info);
  const task = taskWith(run, info);
  const earlier = (run.earlierStatuses ?? []).map((status) =>
    decodeStored("mesos.v1.TaskStatus", status),
  );
  const statuses = [...earlier, ...(task.statuses ?? [])].map((status) =>
    // The output of `docker inspect` has the environment.
    withoutCheckResults(isConfidentialTask(info) ? { ...status, data: undefined } : status),
  );
  return {
    ...task,
    ...(statuses.length > 0 && { statuses }),
    ...(pending !== undefined && {
      status_update_state: pending.state,
      status_update_uuid: uuidOf(pending),
    }),
  };
}

function uuidOf({ uuid }: PendingUpdate): Uint8Array {
  const bytes = decodeBase64(uuid);
  assert(bytes.ok, "a stored uuid is base64");
  return bytes.value;
}
