/**
 * A demand command runs only while the master confirms its author's rights. The master is asked
 * before the command first runs in a task, and then every minute.
 */

import { decodeExecRights, encodeExecRights } from "../../../../protocol/access/exec-rights.ts";
import type { Gauge } from "../../../../protocol/rimrock/checks.ts";
import { textHash } from "../../../../std/text-hash.ts";
import { parseTaskId } from "../../model/ids.ts";
import { putInstance } from "../lifecycle/instances.ts";
import type { DemandSource, InstanceRow, Task } from "../rows.ts";
import type { Turn } from "../turn.ts";

const ASK_EVERY_MS = 60_000;
/** A question or its answer may be lost. */
const REPEAT_MS = 5_000;

/** Returns `task` itself if there is nothing to do. */
export function askRights(
  turn: Turn,
  { site }: InstanceRow,
  task: Task,
  sources: readonly DemandSource[],
): Task {
  const { rights } = task;
  if (sources.length === 0) return rights ? { ...task, rights: undefined } : task;
  if (task.state !== "TASK_RUNNING" || site === undefined) return task;
  const digest = textHash(JSON.stringify(sources));
  if (rights?.digest === digest && turn.nowMs < rights.dueMs) return task;
  const data = encodeExecRights(sources.map(({ gauge, role }) => ({ name: gauge.name, role })));
  const message = { agent_id: { value: site.agentId }, executor_id: { value: task.id }, data };
  const authors = sources.map(({ author }) => author);
  turn.effects.push({ type: "CALL", call: { type: "MESSAGE", message }, authors });
  const answers = rights?.answers ?? [];
  return { ...task, rights: { digest, answers, dueMs: turn.nowMs + REPEAT_MS } };
}

export function allowedGauges({ rights }: Task, sources: readonly DemandSource[]): Gauge[] {
  return sources
    .map(({ gauge }) => gauge)
    .filter(({ name }) => rights?.answers.some((it) => it.name === name && !it.denial));
}

export function hearRights(turn: Turn, taskId: string, data: Uint8Array): void {
  const answers = decodeExecRights(data);
  const instance = turn.state.instances.get(parseTaskId(taskId)?.instanceId ?? "");
  const { launch } = instance ?? {};
  if (!answers || !instance || !launch) return;
  const dueMs = turn.nowMs + ASK_EVERY_MS;
  const tasks = launch.tasks.map((task) =>
    task.id === taskId && task.rights
      ? { ...task, rights: { ...task.rights, answers, dueMs } }
      : task,
  );
  putInstance(turn, { ...instance, launch: { ...launch, tasks } });
  turn.dirty.add(instance.serviceId);
}
