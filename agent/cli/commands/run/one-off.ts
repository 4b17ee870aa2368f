/** `rimrock run --service`. See protocol/services/one-off.ts for how it works. */

import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import { ONE_OFF_WAIT_MS } from "../../../../worker/protocol/services/one-off.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { isSameJson } from "../../../../worker/std/plain-json.ts";
import { attachedNameOf } from "../../../host/containers/attached-tasks.ts";
import {
  type AnyFlagValues,
  type CommandContext,
  CommandExit,
  type Flags,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { valuesOf } from "../../toolkit/command-line/parse.ts";
import { EXIT_NO_STATUS } from "../../toolkit/exit-code.ts";
import { serviceIdOf } from "../../toolkit/lookup/service-names.ts";
import { pairs } from "../../toolkit/tasks/run-command.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { ExecSession, terminalOf } from "../exec.ts";

const TEXTS = ["service", "entrypoint", "user", "workdir", "image"] as const;
const POLL_MS = { initial: 100, max: 1_000 };

type Values = AnyFlagValues &
  Record<(typeof TEXTS)[number], string | undefined> &
  Record<"interactive" | "tty", boolean> & { readonly env: readonly string[] };

export async function runOneOff(
  context: CommandContext,
  values: Values,
  flags: Flags,
): Promise<number> {
  const { service = "", entrypoint, user, workdir, image, interactive } = values;
  const usual = orFail(valuesOf(flags, new Map()));
  const own: readonly string[] = [...TEXTS, "interactive", "tty", "env"];
  const other = Object.keys(flags).find(
    (it) => !own.includes(it) && !isSameJson(values[it], usual[it]),
  );
  if (other || context.json)
    failUsage(`--service conflicts with --${other ?? "json"}; use only one`);
  const { size, variables } = terminalOf(context, values);
  if (!interactive && context.keyboard.isRedirected)
    warn(context, "standard input is not passed to the command; add -i to pass it");
  const { words, afterDashes } = context.operands;
  const { task_name: name, misfit } = await context.operator.services.run(
    await serviceIdOf(context.operator, service),
    {
      command: afterDashes || words.length === 0 ? words : ["sh", "-c", ...words],
      entrypoint: entrypoint === undefined ? undefined : wordsOf(entrypoint),
      env: { ...variables, ...Object.fromEntries(orFail(pairs("env", values.env), failUsage)) },
      ...{ user, workdir, image, terminal: size },
    },
  );
  if (misfit) warn(context, printable(`waiting for room: ${misfit.why}`));
  const follow = new TaskWatch(context, name);
  const { id, agent, framework } = await follow.until(async (task) => task);
  const container = { value: attachedNameOf(framework.id, id) };
  const call = {
    type: "ATTACH_CONTAINER_OUTPUT",
    attach_container_output: { container_id: container },
  } as const;
  let refusal = "";
  const open = (signal: AbortSignal) =>
    follow.until(async (task) => {
      if (isTerminal(task.state))
        noStatus(`the command did not start: ${task.status?.message}${refusal}`);
      // The agent is not ready for a client until it has the image.
      return await context.operator.openAgentStream(agent.id, call, signal).catch((error) => {
        if (!SchedulerError.is(error) || signal.aborted) throw error;
        if (error.code !== "NOT_FOUND" && error.status !== 500) refusal = ` (${errorText(error)})`;
        return undefined;
      });
    }, signal);
  const exitCode = async (signal: AbortSignal) => {
    const { state, status } = await follow.until(
      async (it) => (isTerminal(it.state) ? it : undefined),
      signal,
    );
    if (state === "TASK_FINISHED") return 0;
    return status?.exit_code || noStatus(`the command was stopped: ${status?.message ?? state}`);
  };
  const request = { agentId: agent.id, container, isInteractive: interactive, size };
  return await new ExecSession(context, { ...request, command: { open, exitCode } }).run();
}

class TaskWatch {
  readonly #context: CommandContext;
  readonly #name: string;

  constructor(context: CommandContext, name: string) {
    this.#context = context;
    this.#name = name;
  }

  async until<T>(
    found: (task: TaskRecord) => Promise<T | undefined>,
    signal = new AbortController().signal,
  ): Promise<T> {
    const { records, clock } = this.#context.operator;
    const startMs = clock.now();
    for (let ms = POLL_MS.initial; ; ms = Math.min(1.2 * ms, POLL_MS.max)) {
      const [task] = (await records.search("tasks", { name: this.#name }, { signal })).tasks;
      const result = task && (await found(task));
      if (result !== undefined) return result;
      if (!task && clock.now() - startMs > ONE_OFF_WAIT_MS + 5 * POLL_MS.max)
        noStatus(
          `no agent had room for the task within ${ONE_OFF_WAIT_MS / 1_000} s; see: rimrock status`,
        );
      await sleep(clock, ms, signal);
    }
  }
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
