/** `rimrock run --forward`: ports for the run's task, and local ports that lead to them. */

import type { RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { forwardPorts, parsePort } from "../../toolkit/tasks/forward-ports.ts";
import { isTaskGone } from "../../toolkit/tasks/forward-target.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { runningTask } from "../runs/output.ts";

export interface Forward {
  /** The user's definition, with the ports. */
  readonly definition: RunDefinition;
  /** Forwards to the task until `signal` aborts. Fails when the task stops. */
  serve(taskId: string, signal: AbortSignal): Promise<void>;
}

export function planForward(
  context: CommandContext,
  definition: RunDefinition,
  texts: readonly string[],
): Forward {
  if ("tasks" in definition || (definition.instances ?? 1) > 1)
    failUsage("--forward needs a single task; for one of several, use: rimrock port-forward TASK");
  const wishes = texts.map(parsePort);
  if (!wishes.every(({ port }) => /^\d+$/.test(port)))
    failUsage("--forward takes PORT or LOCAL:PORT with numbers, such as 8888");
  const isImage = definition.image !== undefined;
  const { networks = isImage ? [{ mode: "container/bridge" }] : undefined } = definition;
  // On its agent's network, a task can use only the ports that the cluster allocates.
  const isOnHost = (networks ?? []).every(({ mode }) => mode === "host");
  const ports = wishes.map(({ port }) => ({
    port: isOnHost ? 0 : +port,
    protocol: "tcp" as const,
  }));
  const selectors = wishes.map(({ port }, at) => (isOnHost ? `#${at}` : port));
  return {
    definition: { ...definition, networks, ports },
    serve: (word, signal) =>
      forwardPorts(context, { word, wishes, selectors, signal }, ({ ports, locals }) => {
        for (const [at, { number }] of ports.entries()) {
          const variable = `$PORT${at === 0 ? "" : at}`;
          const advice = isOnHost ? `; the command must listen on ${variable}` : "";
          warn(context, `forwarding from 127.0.0.1:${locals[at]} to port ${number}${advice}`);
        }
      }),
  };
}

/** Follows the run from attempt to attempt. Fails if a task runs, but cannot be forwarded to. */
export async function keepForwarding(
  context: CommandContext,
  runId: string,
  forward: Forward,
  signal: AbortSignal,
): Promise<void> {
  const next = (previous?: mesos.Task) => runningTask(context, runId, signal, { previous });
  for (let task = await next(); task !== undefined; task = await next(task)) {
    await forward.serve(task.task_id.value, signal).catch((error: unknown) => {
      if (!isTaskGone(error)) throw error;
    });
  }
}
