import { randomUUID } from "node:crypto";
import { constants } from "node:os";
import { shortId } from "../../../worker/protocol/ids.ts";
import { IGNORE_IMAGE_USER } from "../../../worker/protocol/runs/interactive-run.ts";
import type * as agent from "../../../worker/protocol/v1/agent.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { pause } from "../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { Inbox } from "../../../worker/sdk/scheduler/inbox.ts";
import { dataPart } from "../../../worker/sdk/task-io/process-input.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  type Keyboard,
  orFail,
  type WindowSize,
} from "../toolkit/command.ts";
import { EXIT_INTERRUPTED, EXIT_NO_STATUS } from "../toolkit/exit-code.ts";
import { TASK_HELP } from "../toolkit/lookup/task-aliases.ts";
import { lookUpTask } from "../toolkit/lookup/task-lookup.ts";
import { pairs } from "../toolkit/tasks/run-command.ts";
import { type Place, placeOf } from "../toolkit/tasks/task-place.ts";
import { warn } from "../toolkit/terminal/print.ts";

export const exec = defineCommand({
  name: "exec",
  summary: "Run a command inside a running task's container",
  description: `The command shares the task's sandbox (working directory), resource limits and namespaces. Use
-it for an interactive shell. The command is stopped when "rimrock exec" exits or the task
stops.

Exits with the command's exit code: 128 + N if signal N killed it, 125 if the code is unknown.

${TASK_HELP}`,
  flags: {
    interactive: { kind: "switch", short: "i", help: "pass standard input to the command" },
    tty: { kind: "switch", short: "t", help: "allocate a terminal (TTY)" },
    env: {
      kind: "texts",
      placeholder: "NAME=VALUE",
      help: "set an additional environment variable",
    },
    user: { kind: "text", placeholder: "NAME", help: "user to run as (default: the task's user)" },
  },
  operands: { kind: "targetArgv", placeholder: "TASK -- COMMAND [ARGUMENT...]" },
  examples: [
    "rimrock exec web -- cat /proc/self/limits",
    "rimrock exec -it web -- bash",
    "rimrock exec -i web -- tar x < config.tar",
  ],
  run: async ({ interactive, tty, env, user }, context) => {
    const { operands, keyboard } = context;
    const { size, variables: given } = terminalOf(context, { interactive, tty });
    if (!interactive && keyboard.isRedirected)
      warn(context, "standard input is not passed to the command; add -i to pass it");
    const place = placeOf(await lookUpTask(context, operands.words[0] ?? ""));
    const all = [...Object.entries(given), ...orFail(pairs("env", env))];
    if (user === "root") all.push([IGNORE_IMAGE_USER, "1"]);
    const variables = all.map(([name, value]) => ({ name, value }));
    const argv = operands.argv ?? [];
    return await new ExecSession(context, {
      ...place,
      isInteractive: interactive,
      size,
      command: {
        shell: false,
        value: argv[0] ?? "",
        arguments: [...argv],
        ...(user !== undefined && { user }),
        ...(variables.length > 0 && { environment: { variables } }),
      },
    }).run();
  },
});

/** The size and the variables that -t gives a command. Fails if -it has no terminal to read. */
export function terminalOf(
  { keyboard, environment: { TERM } }: CommandContext,
  flags: { readonly interactive?: boolean; readonly tty?: boolean },
): { readonly size?: WindowSize; readonly variables: Readonly<Record<string, string>> } {
  if (!flags.tty) return { variables: {} };
  if (flags.interactive && !keyboard.isTerminal) {
    fail(
      "-it requires a terminal, but standard input is not one; use -i without -t for a file or pipe",
    );
  }
  return {
    size: keyboard.size() ?? { rows: 24, columns: 80 },
    variables: TERM === undefined ? {} : { TERM },
  };
}

interface ExecRequest extends Place {
  /** A command to run inside the container, or the container's own. */
  readonly command: mesos.CommandInfo | OwnCommand;
  readonly isInteractive: boolean;
  /** The terminal's size; undefined for no terminal. */
  readonly size: WindowSize | undefined;
}

interface OwnCommand {
  open(signal: AbortSignal): Promise<AsyncGenerator<agent.ProcessIO, void>>;
  exitCode(signal: AbortSignal): Promise<number>;
}

/** How long to wait for the output to end once the command refuses input. */
const OUTPUT_ENDS_MS = 3_000;

export class ExecSession {
  readonly #context: CommandContext;
  readonly #request: ExecRequest;
  readonly #id: mesos.ContainerID;
  readonly #leave = new AbortController();
  /** Stops sending input when the output ends. */
  readonly #outputEnded = new AbortController();
  #interrupts = 0;
  /** Why sending the input failed. */
  #inputError: unknown;

  constructor(context: CommandContext, request: ExecRequest) {
    this.#context = context;
    this.#request = request;
    const { command, container } = request;
    this.#id = "open" in command ? container : { value: randomUUID(), parent: container };
  }

  /** The exit code. */
  async run(): Promise<number> {
    const { keyboard } = this.#context;
    const { isInteractive, size } = this.#request;
    const offInterrupt = this.#context.onInterrupt(() => this.#interrupt());
    let offRaw = (): void => {};
    try {
      const output = await this.#open();
      if (isInteractive && size !== undefined) offRaw = keyboard.raw();
      const typing = this.#type();
      for await (const io of output) this.#show(io);
      this.#outputEnded.abort();
      await typing;
      return await this.#exitCode();
    } catch (error) {
      if (this.#inputError !== undefined) throw this.#inputError;
      if (this.#leave.signal.aborted) return EXIT_INTERRUPTED;
      throw error;
    } finally {
      this.#outputEnded.abort();
      offRaw();
      offInterrupt();
    }
  }

  #open(): Promise<AsyncGenerator<agent.ProcessIO, void>> {
    const { agentId, command, size } = this.#request;
    if ("open" in command) return command.open(this.#leave.signal);
    const container: mesos.ContainerInfo = { type: "MESOS", tty_info: { window_size: size } };
    const call: agent.Call = {
      type: "LAUNCH_NESTED_CONTAINER_SESSION",
      launch_nested_container_session: {
        container_id: this.#id,
        command,
        ...(size !== undefined && { container }),
      },
    };
    return this.#context.operator.openAgentStream(agentId, call, this.#leave.signal);
  }

  /** Resolves when the output ends. A failure to send input does not end the session. */
  async #type(): Promise<void> {
    const { agentId, isInteractive, size } = this.#request;
    const { signal } = this.#outputEnded;
    const input = typedInput(this.#context.keyboard, {
      container: this.#id,
      isInteractive,
      hasTerminal: size !== undefined,
      signal,
    });
    try {
      await this.#context.operator.sendAgentInput(agentId, input, signal);
    } catch (error) {
      if (signal.aborted) return;
      // A command that has closed its input, or is just ending, takes no more of it.
      const isClosed = SchedulerError.is(error) && (error.status === 404 || error.status === 500);
      if (isClosed) return;
      // An agent that closes the connection during an upload may lose its own response, so wait for
      // the output to show whether the command has ended.
      await pause(OUTPUT_ENDS_MS, signal);
      if (signal.aborted) return;
      this.#inputError = error;
      this.#leave.abort(error);
    }
  }

  #show({ type, data }: agent.ProcessIO): void {
    if (type !== "DATA" || data?.data === undefined) return;
    const { terminal } = this.#context;
    if (data.type === "STDERR") terminal.err(data.data);
    else terminal.out(data.data);
  }

  /**
   * Without a terminal, the first Ctrl-C goes to the command and the second exits. In raw mode it
   * is input, so a signal means that the window was closed or this process should stop.
   */
  #interrupt(): void {
    this.#interrupts++;
    if (this.#interrupts > 1 || (this.#request.isInteractive && this.#request.size)) {
      this.#leave.abort();
      return;
    }
    const signal = constants.signals.SIGINT;
    const kill_container = { container_id: this.#id, signal };
    const call: agent.Call = { type: "KILL_CONTAINER", kill_container };
    this.#context.operator.askAgent(this.#request.agentId, call).catch(() => {
      // The command has not started yet, or has already ended. Only operators can signal a task.
      if ("open" in this.#request.command) this.#leave.abort();
    });
  }

  async #exitCode(): Promise<number> {
    const wait_container = { container_id: this.#id };
    const call: agent.Call = { type: "WAIT_CONTAINER", wait_container };
    const { agentId, command } = this.#request;
    if ("open" in command) return await command.exitCode(this.#leave.signal);
    const { wait_container: ended } = await this.#context.operator
      .askAgent(agentId, call)
      .catch((error: unknown): agent.Response => {
        if (!SchedulerError.is(error) || error.code !== "NOT_FOUND") throw error;
        const message = `agent ${shortId(agentId)} restarted or disconnected while the command was running`;
        return { wait_container: { message } };
      });
    if (ended?.exit_status !== undefined) {
      const signal = ended.exit_status & 127;
      return signal === 0 ? ended.exit_status >> 8 : 128 + signal;
    }
    const why = ended?.message ?? "the cause is unknown";
    warn(this.#context, `the command stopped without an exit code: ${why}`);
    return EXIT_NO_STATUS;
  }
}

interface TypedInputOptions {
  readonly container: mesos.ContainerID;
  /** False: the command reads the end of its input at once. */
  readonly isInteractive: boolean;
  /** If true, window size changes are sent too. */
  readonly hasTerminal: boolean;
  /** Aborts when the records are no longer read. */
  readonly signal: AbortSignal;
}

type Part = agent.CallAttachContainerInput;

/** Turns the user's input into the parts of ATTACH_CONTAINER_INPUT calls. */
async function* typedInput(
  keyboard: Keyboard,
  { container, isInteractive, hasTerminal, signal }: TypedInputOptions,
): AsyncGenerator<Part, void> {
  yield { type: "CONTAINER_ID", container_id: container };
  const parts = new Inbox<Part>(1);
  const offResize = hasTerminal ? keyboard.onResize(() => putSize(keyboard, parts)) : () => {};
  const end = (): void => parts.end();
  signal.addEventListener("abort", end, { once: true });
  if (isInteractive) void readKeys(keyboard, parts, { staysOpen: hasTerminal });
  else if (!hasTerminal) {
    parts.put(END_OF_INPUT);
    end();
  }
  try {
    while (!signal.aborted) {
      const part = await parts.take();
      if (part === undefined) return;
      yield part;
    }
  } finally {
    offResize();
    signal.removeEventListener("abort", end);
  }
}

const END_OF_INPUT = dataPart(new Uint8Array());

/** `staysOpen`: at a terminal the size of the window still matters after the last key. */
async function readKeys(
  keyboard: Keyboard,
  parts: Inbox<Part>,
  { staysOpen }: { readonly staysOpen: boolean },
): Promise<void> {
  try {
    for await (const bytes of keyboard.bytes()) {
      if (bytes.length > 0) parts.put(dataPart(bytes));
      await parts.room();
    }
  } catch {
    // Treat a read error as the end of the input.
  }
  parts.put(END_OF_INPUT);
  if (!staysOpen) parts.end();
}

function putSize(keyboard: Keyboard, parts: Inbox<Part>): void {
  const window_size = keyboard.size();
  if (window_size === undefined) return;
  const control = { type: "TTY_INFO", tty_info: { window_size } } as const;
  parts.put({ type: "PROCESS_IO", process_io: { type: "CONTROL", control } });
}
