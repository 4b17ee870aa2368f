/**
 * `rimrock run -i` and `-t`. The run's task only holds the resources, and the user's command runs
 * inside it as in `rimrock exec`.
 *
 * A second session, the lease, keeps a FIFO open that the task reads. At the end it passes on the
 * command's exit code, so that the run gets it too. If the CLI dies, the agent ends its sessions,
 * the FIFO closes, and the task exits.
 */

import { randomUUID } from "node:crypto";
import type { RunDefinition } from "../../../../worker/protocol/runs.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { commandInfo, nameOf } from "../../../../worker/sdk/run-task.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { EXIT_NO_STATUS } from "../../toolkit/exit-code.ts";
import { dataPart, ExecSession, placeOf, terminalOf } from "../exec.ts";

export interface SessionFlags {
  readonly interactive?: boolean | undefined;
  readonly tty?: boolean | undefined;
}

/** How long a task waits for a CLI that may have died while the run was pending. */
const ATTACH_SECONDS = 60;
const RELEASE_MS = 10_000;
/** Either side may come first. */
const MAKE_FIFO = 'f="$MESOS_SANDBOX/.rimrock-session"; mkfifo "$f" 2>/dev/null';
const LEASE = `${MAKE_FIFO}; exec >"$f"; read c; echo "$c"`;
const HOLD = [
  MAKE_FIFO,
  '[ -p "$f" ] || { echo "an interactive run needs mkfifo" >&2; exit 127; }',
  `(sleep ${ATTACH_SECONDS} && : >"$f") & read c <"$f"`,
  `exit "\${c:-${EXIT_NO_STATUS}}"`,
].join("; ");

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
  if ("tasks" in definition || (definition.instances ?? 1) > 1 || definition.gang)
    failUsage(`${flag} needs a single task; to enter one of several, use: rimrock exec -it TASK`);
  if (definition.retries) failUsage(`${flag} conflicts with --retries: input cannot be repeated`);
  if (context.json) failUsage(`${flag} conflicts with --json; use only one`);
  const { size, variables } = terminalOf(context, flags);
  const { command, workdir } = definition;
  const own = commandInfo({ command, workdir, env: variables }, undefined);
  const request = { command: own, isInteractive: flags.interactive === true, size };
  return {
    definition: {
      ...definition,
      name: nameOf(definition),
      // The shell ignores these arguments, which show in `runs show`.
      command: ["sh", "-c", HOLD, "interactive:", ...[command].flat()],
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
