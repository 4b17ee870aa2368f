/** Finds a task's sandbox and output from its record alone, on its agent or in the bucket. */

import {
  type OutputStream,
  SKIPPED_HEADER,
  sandboxPath,
} from "../../protocol/files/task-output.ts";
import type { TaskRecord } from "../../protocol/records/records.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { CallOptions } from "../master-client.ts";
import type { Operator } from "../operator.ts";
import type { AgentPlace } from "./agent-files.ts";

/** The fields of a task record that identify where the task ran. */
export interface TaskIds
  extends Pick<
    TaskRecord,
    "id" | "agent" | "executor_id" | "container_id" | "parent_container_id"
  > {
  readonly framework: { readonly id: string };
}

/** The end of a task's output, as stored in the output bucket after the task exited. */
export interface KeptOutput {
  readonly source: "BUCKET";
  readonly data: Uint8Array;
  /** How many bytes of earlier output were not stored. */
  readonly skippedBytes: number;
}

/**
 * The result of `findOutput`: the stored output itself, or the location of the file on the agent,
 * which you can read with `Operator.readFile` or `followFile`.
 */
export type FoundOutput =
  KeptOutput | (AgentPlace & { readonly source: "SANDBOX"; readonly size: number });

/** The master takes much longer than this to notice that a machine has died. */
const AGENT_PATIENCE_MS = 3_000;

/** Returns the agent and path of a task's sandbox (its working directory). */
export function sandboxPlace(task: TaskIds): AgentPlace {
  const { container_id: container, parent_container_id: parent } = task;
  const ids = { framework: task.framework.id, executor: task.executor_id || task.id };
  return { agentId: task.agent.id, path: sandboxPath({ ...ids, container, parent }) };
}

/** Returns the agent and path of a task's stdout or stderr file. */
export function outputPlace(task: TaskIds, stream: OutputStream): AgentPlace {
  const { agentId, path } = sandboxPlace(task);
  return { agentId, path: `${path}/${stream}` };
}

/**
 * Returns the end of a task's output from the output bucket, or undefined if none is stored or the
 * caller may not read it. Throws a `SchedulerError` on other failures.
 */
export async function keptOutput(
  operator: Operator,
  { agent, framework, id: task, container_id: container }: TaskIds,
  stream: OutputStream,
  options: CallOptions = {},
): Promise<KeptOutput | undefined> {
  const ids = { agent: agent.id, framework: framework.id, task, container, stream };
  try {
    const { headers, data } = await operator.taskOutput(ids, options);
    return { source: "BUCKET", data, skippedBytes: Number(headers.get(SKIPPED_HEADER)) };
  } catch (error) {
    if (SchedulerError.is(error, "NOT_FOUND") || SchedulerError.is(error, "FORBIDDEN"))
      return undefined;
    throw error;
  }
}

/**
 * Finds a task's stdout or stderr: on its agent if possible, or else in the output bucket. If both
 * fail, throws the bucket's `SchedulerError`, or the agent's if the bucket has no copy.
 */
export async function findOutput(
  operator: Operator,
  task: TaskIds,
  stream: OutputStream,
  options: CallOptions = {},
): Promise<FoundOutput> {
  const found = new AbortController();
  const signal = AbortSignal.any([found.signal, options.signal ?? []].flat());
  const { agentId, path } = outputPlace(task, stream);
  const inSandbox = operator
    .readFile(agentId, { path, offset: 0, length: 0 }, { signal })
    .then(({ size }) => ({ source: "SANDBOX", agentId, path, size }) as const);
  const ifThere = inSandbox.catch(() => undefined);
  try {
    const prompt = await Promise.race([ifThere, sleep(operator.clock, AGENT_PATIENCE_MS, signal)]);
    return prompt ?? (await keptOutput(operator, task, stream, { signal })) ?? (await inSandbox);
  } catch (error) {
    const late = await ifThere;
    if (late === undefined) throw error;
    return late;
  } finally {
    found.abort();
  }
}

/** The cause of an error of `findOutput`, in sentences, if the task's machine is off or gone. */
export function lostWithMachine(error: unknown): string | undefined {
  if (!SchedulerError.is(error)) return undefined;
  const noCopy = "No storage bucket has a copy of the output.";
  if (error.serverCode === "AGENT_NOT_FOUND")
    return `The task's machine was removed from the cluster. ${noCopy}`;
  const isByFleet = error.serverCode === "AGENT_OFF" || error.serverCode === "AGENT_DELETED";
  return isByFleet ? `${error.serverMessage} ${noCopy}` : undefined;
}
