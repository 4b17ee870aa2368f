/** `rimrock service run`. See protocol/services/one-off.ts for how it works. */

import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import { ONE_OFF_WAIT_MS } from "../../../../worker/protocol/services/one-off.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { attachedNameOf } from "../../../host/containers/attached-tasks.ts";
import {
  type CommandContext,
  CommandExit,
  defineCommand,
  type Flags,
  type FlagValues,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { EXIT_NO_STATUS } from "../../toolkit/exit-code.ts";
import { pairs, taskFlags } from "../../toolkit/tasks/run-command.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { ExecSession, terminalOf } from "../exec.ts";
import { serviceIdOf } from "./operands.ts";

const POLL_MS = { initial: 100, max: 1_000 };
const RAN = ["TASK_RUNNING", "TASK_FINISHED"];

const flags = {
  interactive: { kind: "switch", short: "i", help: "pass standard input to the command" },
  tty: { kind: "switch", short: "t", help: "allocate a terminal; use -it for a shell" },
  env: taskFlags.env,
  entrypoint: { kind: "text", placeholder: "COMMAND", help: "replace the entrypoint and command" },
  user: { ...taskFlags.user, help: "user to run as (default: the service's)" },
  workdir: { kind: "text", short: "w", placeholder: "DIR", help: "working directory" },
  image: {
    ...taskFlags.image,
    help: "use this image, for example for a tool that the service lacks",
  },
} as const satisfies Flags;

export const run = defineCommand({
  name: "service run",
  summary: "Run a one-off command in a new container of a service",
  description: `As with "docker compose run --rm", the container has the service's image, entrypoint, variables,
secrets, files, shared volumes and network, but not its ports, checks or name. It works while the
service is stopped. It ends with this command, and its output is not kept in the logs.
"rimrock run --service SERVICE" is an alias.

Exits with the command's exit code: 128 + N if signal N killed it, 125 if the code is unknown.`,
  flags,
  operands: { kind: "words", placeholder: "SERVICE [-- COMMAND [ARGUMENT...]]" },
  examples: [
    "rimrock service run web -- ./manage.py migrate",
    "rimrock service run -it --entrypoint sh /shop/db",
  ],
  run: runOneOff,
});

async function runOneOff(
  values: FlagValues<typeof flags>,
  context: CommandContext,
): Promise<number> {
  const { entrypoint, user, workdir, image, interactive } = values;
  const { words, argv = [] } = context.operands;
  const [service = "", ...command] = words;
  if (words.length === argv.length) failUsage("specify a service; see: rimrock service list");
  if (context.json) failUsage("--json is not supported: the output is the command's own");
  const { size, variables } = terminalOf(context, values);
  if (!interactive && context.keyboard.isRedirected)
    warn(context, "standard input is not passed to the command; add -i to pass it");
  const {
    task_name: name,
    claim_id,
    misfit,
  } = await context.operator.services.run(await serviceIdOf(context, service, { changes: true }), {
    command,
    entrypoint: entrypoint === undefined ? undefined : wordsOf(entrypoint),
    env: { ...variables, ...Object.fromEntries(orFail(pairs("env", values.env), failUsage)) },
    ...{ user, workdir, image, terminal: size },
  });
  if (misfit) warn(context, printable(`waiting for room: ${misfit.why}`));
  const until = watchOf(context, name, claim_id);
  const { id, agent, framework } = await until(async (task) => task);
  const container = { value: attachedNameOf(framework.id, id) };
  const call = {
    type: "ATTACH_CONTAINER_OUTPUT",
    attach_container_output: { container_id: container },
  } as const;
  let [refusal, mayHaveRun] = ["", false];
  const open = (signal: AbortSignal) =>
    until(async (task) => {
      // An attach starts the command, even if its response is lost.
      mayHaveRun ||= RAN.includes(task.state) || task.status?.exit_code !== undefined;
      const outcome = mayHaveRun ? "may have run in part, without its output" : "did not start";
      if (isTerminal(task.state))
        noStatus(`the command ${outcome}: ${task.status?.message}${refusal}`);
      // The agent is not ready for a client until it has the image.
      return await context.operator.openAgentStream(agent.id, call, signal).catch((error) => {
        if (!SchedulerError.is(error) || signal.aborted) throw error;
        mayHaveRun ||= !error.hadNoEffect && (error.status === undefined || error.status > 500);
        if (error.code !== "NOT_FOUND" && error.status !== 500) refusal = ` (${errorText(error)})`;
        return undefined;
      });
    }, signal);
  const exitCode = async (signal: AbortSignal) => {
    const { state, status } = await until(
      async (it) => (isTerminal(it.state) ? it : undefined),
      signal,
    );
    if (state === "TASK_FINISHED") return 0;
    return status?.exit_code || noStatus(`the command was stopped: ${status?.message ?? state}`);
  };
  const request = { agentId: agent.id, container, isInteractive: interactive, size };
  return await new ExecSession(context, { ...request, command: { open, exitCode } }).run();
}

/** Returns a function that polls the task until `found` gives a result. */
function watchOf({ operator }: CommandContext, name: string, claimId?: string) {
  const { records, allocation, clock } = operator;
  // The task waits longer if other tasks are being preempted for it.
  const isWaiting = async (): Promise<boolean> =>
    claimId !== undefined && (await allocation.claims({ id: claimId })).claims.length > 0;
  return async <T>(
    found: (task: TaskRecord) => Promise<T | undefined>,
    signal = new AbortController().signal,
  ): Promise<T> => {
    const sinceMs = clock.now();
    let endMs = sinceMs + ONE_OFF_WAIT_MS;
    for (let ms = POLL_MS.initial; ; ms = Math.min(1.2 * ms, POLL_MS.max)) {
      const [task] = (await records.search("tasks", { name }, { signal })).tasks;
      const result = task && (await found(task));
      if (result !== undefined) return result;
      if (!task && clock.now() > endMs && (await isWaiting())) endMs = clock.now();
      if (!task && clock.now() > endMs + 5 * POLL_MS.max)
        noStatus(
          `no agent had room for the task within ${Math.round((endMs - sinceMs) / 1_000)} s; see: rimrock status`,
        );
      await sleep(clock, ms, signal);
    }
  };
}

function noStatus(message: string): never {
  throw new CommandExit(printable(message), EXIT_NO_STATUS);
}

/** Splits at spaces outside quotes, as Compose does. */
function wordsOf(text: string): readonly string[] {
  const quoted = /\\(.)|'([^']*)'|"((?:\\.|[^"\\])*)"/gs;
  const word = new RegExp(`(?:${quoted.source}|[^\\s\\\\'"])+`, "gs");
  if (text.replace(word, "").trim()) failUsage(`--entrypoint has an unclosed quote: ${text}`);
  return (text.match(word) ?? []).map((it) =>
    it.replace(
      quoted,
      (_, escaped, single, double) => escaped ?? single ?? double.replace(/\\(.)/gs, "$1"),
    ),
  );
}
