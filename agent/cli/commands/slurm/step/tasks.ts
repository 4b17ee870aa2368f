/** Runs a step's tasks on this node. */

import { type ChildProcess, spawn } from "node:child_process";
import { accessSync, closeSync, constants, mkdirSync, openSync, statSync } from "node:fs";
import { Socket } from "node:net";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { SLURM_AGENT } from "../../../../../worker/protocol/agents/slurm-job.ts";
import { shellLine } from "../../../../../worker/std/shell-words.ts";
import { exitCodeOf } from "../../../../gang-launcher/listener.ts";
import { errnoOf, ignoreErrors, readIfReadable } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import { onThisNode, SHELL_NAME } from "../environment.ts";
import type { Caller, Variables } from "./caller.ts";
import { Groups } from "./groups.ts";
import type { Command, Order, Report, Stream, TaskOrder } from "./messages.ts";
import { VERSION } from "./messages.ts";
import { Outputs, say } from "./output.ts";
import { makePipes, type Pipe } from "./pipes.ts";
import { watchForPmix } from "./pmi.ts";

const STREAMS = ["stdout", "stderr"] as const;
/** A process that has left its task's group may keep the output open. */
const LINGER_MS = 200;
/** Slurm's exit codes for a program that cannot be started are the error numbers. */
const NOT_FOUND = { code: 2, text: "No such file or directory" };
const NOT_ALLOWED = { code: 13, text: "Permission denied" };

interface Task {
  readonly child: ChildProcess;
  readonly input: Socket | undefined;
}

export class NodeTasks {
  readonly #caller: Caller;
  readonly #report: (report: Report) => void;
  readonly #tasks = new Map<number, Task>();
  readonly #groups = new Groups();
  readonly #open = new Set<Socket>();
  /** Later commands wait until the tasks have started. */
  #started: Promise<void> = Promise.resolve();
  #memoryKills = 0;

  constructor(caller: Caller, report: (report: Report) => void) {
    this.#caller = caller;
    this.#report = report;
  }

  handle(command: Command): void {
    if (command.type !== "START") return void this.#started.then(() => this.#apply(command));
    this.#started = this.#start(command).catch((error: Error) => {
      this.signal("SIGKILL");
      this.#report({ type: "FAILED", why: `${command.node}: ${error.message}` });
      this.#report({ type: "DONE" });
    });
  }

  /** As in Slurm, it reaches the children of the tasks too. */
  signal(name: NodeJS.Signals): void {
    this.#groups.signal(name);
  }

  #apply(command: Exclude<Command, { type: "START" }>): void {
    if (command.type === "SIGNAL") return void this.signal(command.name);
    const { rank } = command;
    const { child, input } = this.#tasks.get(rank) ?? {};
    const taken = (error?: unknown): void => this.#report({ type: "TAKEN", rank, isOpen: !error });
    if (command.type === "PMI") pmiOf(child)?.write(`${command.line}\n`, "latin1");
    else if (command.data === "") input?.destroy();
    else if (input === undefined) taken(true);
    else input.write(command.data, "latin1", taken);
  }

  async #start(order: Order): Promise<void> {
    if (order.version !== VERSION) fail("its agent has another release than the first node's");
    const { directory, tasks } = order;
    if (!ignoreErrors(() => statSync(`${directory}/.`)))
      fail(`cannot enter the directory ${directory}`);
    const onPmix = (): void => {
      const mpirun = shellLine(["mpirun", ...(tasks[0]?.argv ?? [])]);
      const why = `this MPI program needs PMIx, which srun lacks; start it with: ${mpirun}`;
      this.#report({ type: "FAILED", why });
    };
    const variables = {
      ...onThisNode(order.variables, this.#caller),
      ...(order.servesPmi && (await watchForPmix(onPmix))),
    };
    if (variables.TMPDIR && !isUsableFolder(variables.TMPDIR)) variables.TMPDIR = "/tmp";
    this.#memoryKills = countMemoryKills(variables);
    const outputs = new Outputs(order.style);
    const pipes = await makePipes(tasks.reduce((sum, task) => sum + pipesOf(task), 0));
    this.#groups.guard(({ message }) => this.#report({ type: "FAILED", why: message }));
    const exits = tasks.map((task) => this.#run({ ...order, variables }, task, { outputs, pipes }));
    void Promise.all(exits).then(() => this.#finish(order, outputs));
  }

  /** Resolves when the task has exited. */
  #run(order: Order, task: TaskOrder, ends: { outputs: Outputs; pipes: Pipe[] }): Promise<void> {
    const { rank, files, inherits } = task;
    const [name = "", ...words] = task.argv;
    const program = findProgram(name, order);
    if (typeof program !== "string") {
      const line = `slurmstepd: error: execve(): ${name}: ${program.text}\n`;
      this.#receiver(order, task, { stream: "stderr", ...ends })(Buffer.from(line));
      this.#report({ type: "EXIT", rank, code: program.code, signal: null });
      return Promise.resolve();
    }
    const nextPipe = (): Pipe => ends.pipes.pop() ?? fail("too few pipes");
    const feed = files.stdin === undefined && !inherits ? nextPipe() : undefined;
    const stdin = feed?.read ?? (files.stdin === undefined ? 0 : openToRead(files.stdin));
    const outs = STREAMS.map((stream, at) => {
      if (inherits === "terminal") return at + 1;
      const receive = this.#receiver(order, task, { stream, ...ends });
      const { read, write } = nextPipe();
      const socket = new Socket({ fd: read, writable: false });
      this.#open.add(socket.on("data", receive).on("close", () => this.#open.delete(socket)));
      return write;
    });
    const { argv, env } = commandOf(order, task, [program, ...words]);
    const child = spawn("/bin/sh", argv, {
      cwd: order.directory,
      env,
      stdio: [stdin, ...outs, ...(order.servesPmi ? (["pipe"] as const) : [])],
      detached: inherits !== "terminal",
    });
    for (const descriptor of [stdin, ...outs]) if (descriptor > 2) closeSync(descriptor);
    // The task need not read its input.
    const input = feed && new Socket({ fd: feed.write, readable: false }).on("error", () => {});
    this.#tasks.set(rank, { child, input });
    // A task with a terminal has no process group of its own.
    const target = child.pid && (inherits === "terminal" ? child.pid : -child.pid);
    if (target) this.#groups.add(target);
    const pmi = pmiOf(child)?.setEncoding("latin1");
    if (pmi)
      createInterface(pmi)
        .on("line", (line) => this.#report({ type: "PMI", rank, line }))
        .on("error", () => pmi.destroy());
    return new Promise((resolve) => {
      child.once("error", (error) => {
        this.#report({ type: "FAILED", why: `cannot start task ${rank}: ${errnoOf(error)}` });
        resolve();
      });
      child.once("exit", (code, signal) => {
        if (target) this.#groups.dropIfEmpty(target);
        if (signal === "SIGKILL" && countMemoryKills(order.variables) > this.#memoryKills) {
          const why = "ran out of memory (oom-kill); ask for more with the job's --mem";
          say(`slurmstepd: error: task ${rank} on ${order.node} ${why}`);
        }
        // The task's last output comes before the news of its end.
        setImmediate(() => {
          this.#report({ type: "EXIT", rank, code: exitCodeOf(code, signal), signal });
          resolve();
        });
      });
    });
  }

  #receiver(
    { node }: Order,
    { rank, files }: TaskOrder,
    { stream, outputs }: { readonly stream: Stream; readonly outputs: Outputs },
  ): (chunk: Buffer) => void {
    const path = files[stream];
    const file = path === undefined ? undefined : outputs.open(path);
    return (chunk) => {
      const data = chunk.toString("latin1");
      if (file === undefined) this.#report({ type: "OUTPUT", rank, stream, data });
      else this.#write(node, () => outputs.add(file, { rank, stream }, data));
    };
  }

  #write(node: string, write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#report({ type: "FAILED", why: `${node}: cannot write the output: ${errnoOf(error)}` });
    }
  }

  /** As in Slurm, what the tasks have left running ends with them. */
  async #finish({ node }: Order, outputs: Outputs): Promise<void> {
    this.signal("SIGKILL");
    const closed = Promise.all(
      [...this.#open].map((it) => new Promise((to) => it.on("close", to))),
    );
    // One more turn of the event loop reads all that the pipes hold, however slow the reader is.
    await Promise.race([closed, sleep(LINGER_MS).then(() => nextTurn())]);
    this.#write(node, () => outputs.flush());
    this.#report({ type: "DONE" });
  }
}

/** In the job's cgroup on this node, if it has one. */
function countMemoryKills({ RIMROCK_CONTAINER_ID: id = "?" }: Variables): number {
  const lines = (readIfReadable("/proc/self/cgroup") ?? "").split("\n");
  const [, v1, group = ""] =
    lines.map((it) => /^\d+:(memory)?:(.*)/.exec(it)).find((it) => it?.[2]?.includes(id)) ?? [];
  const path = v1
    ? `memory${group}/memory.oom_control`
    : `${group.split(id)[0]}${id}/memory.events`;
  return Number(/^oom_kill (\d+)/m.exec(readIfReadable(`/sys/fs/cgroup/${path}`) ?? "")?.[1] ?? 0);
}

function pipesOf({ files, inherits }: TaskOrder): number {
  return inherits === "terminal" ? 0 : files.stdin === undefined && !inherits ? 3 : 2;
}

function pmiOf(child: ChildProcess | undefined): Socket | undefined {
  const socket = child?.stdio?.[3];
  return socket instanceof Socket ? socket : undefined;
}

function openToRead(path: string): number {
  try {
    return openSync(path, "r");
  } catch (error) {
    return fail(`cannot read the file ${path} (${errnoOf(error)})`);
  }
}

function isUsableFolder(path: string): boolean {
  ignoreErrors(() => mkdirSync(path, { recursive: true, mode: 0o700 }));
  return isAllowed(path, constants.W_OK);
}

function isAllowed(path: string, mode: number): boolean {
  return ignoreErrors(() => accessSync(path, mode) ?? true) ?? false;
}

/** As in Slurm, the working directory is searched after the PATH. */
function findProgram(name: string, { path, directory }: Order): string | typeof NOT_FOUND {
  const folders = name.includes("/") ? ["."] : [...path.split(":"), "."];
  const candidates = folders.map((folder) =>
    name.startsWith("/") ? name : `${resolve(directory, folder)}/${name}`,
  );
  const files = candidates.filter((it) => ignoreErrors(() => statSync(it).isFile()));
  const found = files.find((it) => isAllowed(it, constants.X_OK));
  return found ?? (files.length > 0 ? NOT_ALLOWED : NOT_FOUND);
}

/** Only a shell can set limits. It drops exported functions, so env(1) adds them again. */
function commandOf(
  order: Order,
  task: TaskOrder,
  program: readonly string[],
): { readonly argv: readonly string[]; readonly env: Record<string, string> } {
  const rank = `${task.rank}`;
  const env: Record<string, string> = {
    ...order.variables,
    ...task.variables,
    ...(order.servesPmi && { PMI_FD: "3", PMI_RANK: rank, PMIX_RANK: rank }),
    PWD: order.directory,
  };
  const narrow = (name: string, indexes: readonly number[]): string | undefined => {
    const kept = env[name]?.split(",").filter((_, at) => indexes.includes(at));
    // A machine may have fewer CPUs than its agent offers.
    if (!env[name] || indexes.length === 0 || kept?.length !== indexes.length) return undefined;
    env[name] = kept.join();
    return env[name];
  };
  for (const name of ["CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES"]) narrow(name, task.gpus);
  const cpus = narrow(SLURM_AGENT.cpus, task.cpus);
  // env would take a program with `=` in its path for a variable.
  const guard = program[0]?.includes("=") ? ["/usr/bin/nice", "-n", "0"] : [];
  const functions = Object.entries(env).filter(([name]) => !SHELL_NAME.test(name));
  const script = `${order.setup}; export SLURM_TASK_PID=$$; exec /usr/bin/env -- "$@"`;
  const start = [...(cpus ? ["/usr/bin/taskset", "-c", cpus] : guard), ...program];
  return { argv: ["-c", script, "sh", ...functions.map((it) => it.join("=")), ...start], env };
}
