/**
 * The logger: a small shell that starts a container's supervisor, and whose two children, the
 * *copiers*, copy the output from two pipes to the log files. It outlives the agent.
 *
 * 1. A command must not hold the files itself: `> /dev/stdout` opens its output again, which
 *    truncates a file. Node's pipes are sockets, which cannot be opened that way.
 * 2. A logger serves one container after another, because forking Node costs more than the rest of
 *    a launch. Each gets new pipes, so none can read or write the output of the next.
 * 3. It is used again only if the last container read all of its script, and has left no writer.
 * 4. Once the agent's sockets are closed, it exits after its container's last output.
 * 5. It may run in a template of mounts (`template.ts`), and is then used only for that template.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, constants, fchmodSync, openSync, readlinkSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import { errnoOf, ignoreErrors, readIfReadable } from "../../system/files.ts";
import type { LaunchError } from "../containerizer.ts";
import { identityOf, isAlive, signalName } from "./ends.ts";
import { quotedAll, SYSTEM_PATH } from "./host-tools.ts";
import { MACHINE_DESCRIPTOR } from "./instructions.ts";
import type { SandboxOutput } from "./output.ts";
import { bootId } from "./process-table.ts";
import type { ProcessIdentity } from "./records.ts";
import loggerScript from "./scripts/logger.sh";
import { ShellSocket } from "./shell-socket.ts";
import {
  CONTROL_DESCRIPTOR,
  FIRST_DESCRIPTOR,
  Supervisor,
  type SupervisorStart,
  supervisorArgv,
} from "./supervisor.ts";
import { TEMPLATE_DESCRIPTORS, type Template, Templates } from "./template.ts";

export const LOGGER_NAME = "rimrock-logger";

const SCRIPT = scriptText(loggerScript, { SYSTEM_PATH });

/** A process that has escaped its container may hold a pipe for ever. */
const DRAIN_TIMEOUT_MS = 2_000;
/** A container that runs longer keeps its logger for good, which saves the agent three sockets. */
const REUSE_MS = 10_000;
/** Beyond those that are always kept, an idle logger exits after this long. */
const IDLE_MS = 5_000;
const ORPHAN_POLL_MS = 250;

type Start = Omit<SupervisorStart, "streams">;

export interface Logged {
  readonly supervisor: Supervisor;
  /** The text of `<id>.logger`: the boot id and the logger's /proc/<pid>/stat. */
  readonly logger: string;
  /** Resolves when all output is in the files. */
  readonly drained: Promise<unknown>;
  /** The supervisor's mounts are a copy of its mounts. */
  readonly template: Template | undefined;
}

export class Loggers {
  #kept: number;
  /** The most recently used one is last. */
  readonly #idle = new Map<Logger, NodeJS.Timeout>();
  readonly #templates: Templates;

  /** `kept`: how many stay while the agent is idle. With 0, none is used twice. */
  constructor(kept: number, runtimeDirectory: string) {
    this.#kept = kept;
    this.#templates = new Templates(runtimeDirectory);
  }

  /** `files`: open for appending. The caller closes them. */
  start(start: Start, files: SandboxOutput): Promise<Result<Logged, LaunchError>> {
    return this.#templates.use(start.kind.template, (it) => this.#start(start, files, it));
  }

  async #start(
    start: Start,
    files: SandboxOutput,
    template: Template | undefined,
  ): Promise<Result<Logged, LaunchError>> {
    for (const logger of this.#idle.keys())
      if (logger.template?.isRetired) this.#take(logger).close();
    const idle = [...this.#idle.keys()].findLast((logger) => logger.template === template);
    let logger = idle && this.#take(idle);
    try {
      logger ??= await Logger.spawn(start.tools.sh, template);
      return ok(await logger.start(start, files, (done) => this.#keep(done)));
    } catch (cause) {
      logger?.close();
      // It may have been killed while it was idle.
      if (idle !== undefined) return await this.#start(start, files, template);
      return err({ code: "SPAWN_FAILED", path: start.tools.sh, errno: errnoOf(cause) });
    }
  }

  close(): void {
    this.#kept = 0;
    this.#templates.close();
    for (const logger of this.#idle.keys()) this.#take(logger).close();
  }

  #keep(logger: Logger): void {
    const expire = (): void => {
      // The oldest goes, because it may be in a template that is no longer in demand.
      const [oldest = logger] = this.#idle.keys();
      if (this.#idle.size > this.#kept) this.#take(oldest).close();
    };
    if (this.#kept === 0 || logger.template?.isRetired) logger.close();
    else this.#idle.set(logger, setTimeout(expire, IDLE_MS).unref());
  }

  #take(logger: Logger): Logger {
    clearTimeout(this.#idle.get(logger));
    this.#idle.delete(logger);
    return logger;
  }
}

class Logger {
  readonly template: Template | undefined;
  readonly #record: string;
  readonly #shell: ShellSocket;
  readonly #copiers: readonly [ShellSocket, ShellSocket];
  readonly #control: ShellSocket;
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  static async spawn(sh: string, template: Template | undefined): Promise<Logger> {
    const stdio = Array.from({ length: CONTROL_DESCRIPTOR + 1 }, (_, descriptor) =>
      [3, 4, 5, CONTROL_DESCRIPTOR].includes(descriptor)
        ? "pipe"
        : (template?.descriptors[TEMPLATE_DESCRIPTORS.indexOf(descriptor)] ?? "ignore"),
    );
    const options = { cwd: "/", detached: true, env: { LC_ALL: "C" }, stdio };
    // Node cannot read from the socket that it gives a child as stdin.
    const script = `exec "$0" -s ${LOGGER_NAME} <&5 5<&- 6<&- 7<&-`;
    const [file = sh, ...argv] = [...(template?.enter ?? []), sh, "-c", script, sh];
    const child = spawn(file, argv, options);
    if (child.pid === undefined) throw await new Promise((failed) => child.once("error", failed));
    return new Logger(child, template);
  }

  private constructor(child: ChildProcess, template: Template | undefined) {
    this.template = template;
    this.#child = child;
    this.#exited = new Promise((resolve) => child.once("exit", resolve));
    this.#record = `${bootId()} ${readIfReadable(`/proc/${child.pid}/stat`)}`;
    this.#shell = new ShellSocket(child, 5);
    this.#copiers = [new ShellSocket(child, 3), new ShellSocket(child, 4)];
    this.#control = new ShellSocket(child, CONTROL_DESCRIPTOR);
    this.#shell.write(SCRIPT);
  }

  /** Throws if the shells cannot fork, or the agent has no descriptor left. */
  async start(
    start: Start,
    files: SandboxOutput,
    onIdle: (logger: Logger) => void,
  ): Promise<Logged> {
    // Only a launch keeps the agent process alive, and not a container.
    this.#child.ref();
    const pid = await this.#fork(start, files).finally(() => this.#child.unref());
    const identity = ignoreErrors(() => identityOf(pid));
    const ended = this.#shell
      .line()
      .then((status) => (status === undefined ? orphanEnded(identity) : exitText(status)));
    const supervisor = new Supervisor(pid, ended, this.#control);
    const copied = Promise.all(this.#copiers.map((copier) => copier.line()));
    const retire = (): void => {
      for (const socket of [...this.#copiers, this.#control]) socket.close();
    };
    const timer = supervisor.taken.then(() => setTimeout(retire, REUSE_MS).unref());
    const drained = Promise.all([copied, supervisor.taken, timer, ended]).then(
      async ([lines, hasReadAll, retirement]) => {
        clearTimeout(retirement);
        if (hasReadAll && lines.every(Boolean) && this.#control.isOpen) return onIdle(this);
        this.close();
        await this.#exited;
      },
    );
    return { supervisor, logger: this.#record, drained, template: this.template };
  }

  close(): void {
    for (const socket of [this.#shell, ...this.#copiers, this.#control]) socket.close();
  }

  /** Returns the supervisor's PID. By then, it has opened all that the agent holds for it. */
  async #fork(start: Start, files: SandboxOutput): Promise<number> {
    const pipes: number[] = [];
    const paths: string[] = [];
    try {
      this.#copiers[0].write(`${logPathOf(files.stdout)}\n`);
      this.#copiers[1].write(`${logPathOf(files.stderr)}\n`);
      for (const copier of this.#copiers) {
        const path = `/proc/${await pidFrom(copier)}/fd/4`;
        const pipe = openSync(path, constants.O_WRONLY);
        paths.push(path);
        pipes.push(pipe);
        // The command may become any user. Only who can inspect a holder can reach a pipe.
        fchmodSync(pipe, 0o666);
        copier.write("opened\n");
      }
      const hostRoot = this.template === undefined ? "/" : `/proc/${process.pid}/root`;
      const redirections = [
        ...paths.map((path, at) => `${at + 1}>${path}`),
        ...(start.descriptors ?? []).map((it, at) => `${FIRST_DESCRIPTOR + at}<${pathOf(it)}`),
        ...(start.kind.seesMachine ? [`${MACHINE_DESCRIPTOR}<${hostRoot}`] : []),
      ];
      const run = `exec ${redirections.join(" ")} && supervise ${quotedAll(supervisorArgv(start))}`;
      this.#shell.write(`(${run}); echo "status $?" >&0\n`);
      return await pidFrom(this.#shell);
    } finally {
      for (const pipe of pipes) closeSync(pipe);
    }
  }
}

/** Where a shell can open one of the agent's descriptors. */
function pathOf(descriptor: number): string {
  return `/proc/${process.pid}/fd/${descriptor}`;
}

/**
 * The kernel hides the descriptors of a Node with file capabilities from its own user. That user
 * also runs the tasks, so a symlink in the log's path would gain them nothing.
 */
function logPathOf(descriptor: number): string {
  const user = process.geteuid?.();
  const isHidden = user !== 0 && statSync("/proc/self/fd").uid !== user;
  return isHidden ? readlinkSync(pathOf(descriptor)) : pathOf(descriptor);
}

async function pidFrom(socket: ShellSocket): Promise<number> {
  const pid = Number(await socket.line());
  // A shell exits if it cannot fork.
  if (!pid) throw Object.assign(new Error("the logger has exited"), { code: "EAGAIN" });
  return pid;
}

/** `line`: "status 137". */
function exitText(line: string): string {
  return signalName(Number(line.split(" ")[1]) - 128) ?? line;
}

/** For a supervisor whose logger was killed. */
async function orphanEnded(supervisor: ProcessIdentity | undefined): Promise<string> {
  while (supervisor && ignoreErrors(() => isAlive(supervisor)) !== false)
    await sleep(ORPHAN_POLL_MS, undefined, { ref: false });
  return "killed";
}

/**
 * For a container whose processes are gone: resolves when their output is in the files. It takes
 * `Logged.drained`, or the logger that an earlier agent process started.
 */
export async function loggerDrained(
  logger: Promise<unknown> | ProcessIdentity | undefined,
): Promise<void> {
  if (logger instanceof Promise)
    return await new Promise((resolve) => {
      const timer = setTimeout(resolve, DRAIN_TIMEOUT_MS);
      void logger.then(() => resolve(clearTimeout(timer)));
    });
  const deadlineMs = performance.now() + DRAIN_TIMEOUT_MS;
  for (let pauseMs = 1; performance.now() < deadlineMs; pauseMs = Math.min(2 * pauseMs, 50)) {
    if (logger === undefined || !isAlive(logger)) return;
    await sleep(pauseMs);
  }
}
