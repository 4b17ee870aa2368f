/** `rimrock run -i` and `-t`. See protocol/runs/interactive-run.ts for how they work. */

import { randomUUID } from "node:crypto";
import { holderOf, LEASE } from "../../../../worker/protocol/runs/interactive-run.ts";
import type { RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { commandInfo, nameOf } from "../../../../worker/sdk/run-task.ts";
import { dataPart } from "../../../../worker/sdk/task-io/process-input.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { placeOf } from "../../toolkit/tasks/task-place.ts";
import { ExecSession, terminalOf } from "../exec.ts";

export interface SessionFlags {
  readonly interactive?: boolean;
  readonly tty?: boolean;
  /** Allows a gang with a launcher, whose first member then has the session. */
  readonly entersFirst?: boolean;
}

const RELEASE_MS = 10_000;

export interface Session {
  /** What to submit in place of the user's definition. */
  readonly definition: RunDefinition;
  /** Runs the user's command in the run's task, which then ends with the command's exit code. */
  attach(task: mesos.Task): Promise<void>;
}

export function planSession(
  context: CommandContext,
  definition: RunDefinition,
  flags: SessionFlags,
): Session {
  const flag = flags.interactive ? "--interactive" : "--tty";
  const hasSeveral = (definition.instances ?? 1) > 1 || definition.gang !== undefined;
  if ("tasks" in definition || (hasSeveral && !(flags.entersFirst && definition.gang?.launcher)))
    failUsage(`${flag} needs a single task; to enter one of several, use: rimrock exec -it TASK`);
  const again = definition.retries ? "retries" : definition.requeueExitCode && "requeue-exit-code";
  if (again) failUsage(`${flag} conflicts with --${again}: input cannot be repeated`);
  // The signal would reach the holder, and so end the task.
  if (definition.signal) failUsage(`${flag} conflicts with --signal; use only one`);
  if (context.json) failUsage(`${flag} conflicts with --json; use only one`);
  const { size, variables } = terminalOf(context, flags);
  const { command, workdir } = definition;
  const own = commandInfo({ command, workdir, env: variables }, undefined);
  const request = { command: own, isInteractive: flags.interactive === true, size };
  return {
    definition: {
      ...definition,
      name: nameOf(definition),
      command: holderOf(command),
      workdir: undefined,
      requeue: false,
    },
    attach: async (task) => {
      const place = placeOf(task);
      const release = await openLease(context, place);
      await release(await new ExecSession(context, { ...place, ...request }).run());
    },
  };
}

/** Returns a function that ends the task with an exit code. */
async function openLease(
  { operator }: CommandContext,
  { agentId, container }: ReturnType<typeof placeOf>,
): Promise<(code: number) => Promise<void>> {
  const container_id = { value: randomUUID(), parent: container };
  const launch_nested_container_session = { container_id, command: { shell: true, value: LEASE } };
  const call = {
    type: "LAUNCH_NESTED_CONTAINER_SESSION",
    launch_nested_container_session,
  } as const;
  const closing = new AbortController();
  const output = await operator.openAgentStream(agentId, call, closing.signal);
  // If the lease is lost, the task exits by itself, and the run's state says so.
  const ignore = (): void => {};
  const ended = (async () => {
    for await (const _heartbeat of output);
  })().catch(ignore);
  void ended.then(() => closing.abort());
  return async (code) => {
    async function* input() {
      yield { type: "CONTAINER_ID", container_id } as const;
      yield dataPart(Buffer.from(`${code}\n`));
    }
    const timer = setTimeout(() => closing.abort(), RELEASE_MS);
    await Promise.all([
      operator.sendAgentInput(agentId, input(), closing.signal).catch(ignore),
      ended,
    ]);
    clearTimeout(timer);
  };
}
