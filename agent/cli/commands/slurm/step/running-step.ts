/** A step from the start of its tasks to its exit code. */

import { existsSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { errnoOf } from "../../../../system/files.ts";
import { KILL_WAIT_SECONDS } from "../job-scripts.ts";
import { CARRIERS } from "../signals.ts";
import { timeText } from "../values.ts";
import { type Input, openInput } from "./input.ts";
import type { Command, Connect, Exit, Order, Report, Stream } from "./messages.ts";
import { type Step, sharedFileOf, styleOf } from "./orders.ts";
import { Outputs, say } from "./output.ts";
import { PmiServer } from "./pmi.ts";
import type { Ending } from "./request.ts";

/** The time that the job's wrapper gets to record that the whole job is stopping. */
const STOPPING_MS = 200;
const SIGNALED = 256;
const TIMER_MS_MAX = 2 ** 31 - 1;
const SIGNAL_TEXTS: Readonly<Record<string, string>> = {
  SIGABRT: "Aborted",
  SIGBUS: "Bus error",
  SIGFPE: "Floating point exception",
  SIGILL: "Illegal instruction",
  SIGINT: "Interrupt",
  SIGKILL: "Killed",
  SIGSEGV: "Segmentation fault",
  SIGTERM: "Terminated",
  SIGUSR1: "User defined signal 1",
  SIGUSR2: "User defined signal 2",
};

export class RunningStep {
  readonly #step: Step;
  readonly #orders: readonly Order[];
  readonly #ending: Ending;
  readonly #outputs: Outputs;
  readonly #files: Readonly<Record<Stream, number>>;
  readonly #input: Input | undefined;
  readonly #readers: readonly number[];
  readonly #pmi: PmiServer;
  /** By rank, the index of its node in the step. */
  readonly #nodeOf: number[] = [];
  #nodes: readonly ((command: Command) => void)[] = [];
  #worst = 0;
  #hasEndedTask = false;
  #isTerminating = false;
  /** The exit code of a step that was aborted. */
  #failure: number | undefined;

  /** Opens the step's files. */
  constructor(step: Step, orders: readonly Order[], ending: Ending) {
    [this.#step, this.#orders, this.#ending] = [step, orders, ending];
    for (const [node, { tasks }] of orders.entries())
      for (const { rank } of tasks) this.#nodeOf[rank] = node;
    const tasks = orders.flatMap((order) => order.tasks);
    this.#readers = tasks.flatMap((it) => (it.files.stdin || it.inherits ? [] : it.rank));
    if (this.#readers.length > 0)
      this.#input = openInput(sharedFileOf(step, "input"), this.#readers);
    this.#outputs = new Outputs(styleOf(step));
    const open = (option: "output" | "error"): number | undefined => {
      const path = sharedFileOf(step, option);
      return path === undefined ? undefined : this.#outputs.open(path);
    };
    const { given } = step.line;
    const stdout = open("output") ?? 1;
    // Without --error, --output is for both streams, even if it only chooses a task.
    const stderr = given.has("output") && !given.has("error") ? stdout : open("error");
    this.#files = { stdout, stderr: stderr ?? 2 };
    this.#pmi = new PmiServer(this.#nodeOf, {
      reply: (rank, line) => this.#tell({ type: "PMI", rank, line }),
      abort: (why, code) => this.#abort(why, code),
    });
  }

  /** `connections`: one for each order. Returns the exit code. */
  async run(connections: readonly Connect[]): Promise<number> {
    this.#passSignals();
    await new Promise<void>((resolve) => {
      let left = connections.length;
      this.#nodes = connections.map((connect) =>
        connect((report) => {
          if (report.type !== "DONE") this.#handle(report);
          else if (--left === 0) resolve();
        }),
      );
      for (const [at, order] of this.#orders.entries())
        this.#nodes[at]?.({ type: "START", ...order });
      for (const rank of this.#readers) this.#feed(rank);
      after(this.#ending.limitSeconds, () => this.#timeOut());
    });
    this.#write(() => this.#outputs.flush());
    return this.#failure ?? this.#worst % SIGNALED;
  }

  #handle(report: Exclude<Report, { type: "DONE" }>): void {
    if (report.type === "OUTPUT")
      this.#write(() => this.#outputs.add(this.#files[report.stream], report, report.data));
    else if (report.type === "PMI") this.#pmi.handle(report.rank, report.line);
    else if (report.type === "FAILED") this.#abort(report.why);
    else if (report.type === "EXIT") this.#exited(report);
    else if (report.isOpen) this.#feed(report.rank);
    else this.#input?.leave(report.rank);
  }

  #feed(rank: number): void {
    this.#input?.read(rank).then(
      (data) => this.#tell({ type: "INPUT", rank, data }),
      (error) => this.#abort(`cannot read the input: ${errnoOf(error)}`),
    );
  }

  #write(write: () => void): void {
    try {
      write();
    } catch (error) {
      // Like other programs, a step ends quietly when its reader has seen enough.
      if (errnoOf(error) === "EPIPE") this.#abort(undefined, 128 + constants.signals.SIGPIPE);
      else this.#abort(`cannot write the output: ${errnoOf(error)}`);
    }
  }

  #exited(exit: Exit): void {
    const { rank, code, signal } = exit;
    const { killsOnFailure, waitSeconds } = this.#ending;
    this.#input?.leave(rank);
    if (this.#failure !== undefined) return;
    const how = signal ? (SIGNAL_TEXTS[signal] ?? signal) : `Exited with exit code ${code}`;
    const node = this.#orders[this.#nodeOf[rank] ?? 0]?.node;
    if (code !== 0) say(`srun: error: ${node}: task ${rank}: ${how}`);
    // As in Slurm, any signal is worse than any exit code.
    this.#worst = Math.max(this.#worst, signal ? code + SIGNALED : code);
    this.#pmi.ended(exit);
    if (code !== 0 && killsOnFailure) this.#terminate();
    if (this.#hasEndedTask) return;
    this.#hasEndedTask = true;
    after(waitSeconds, () => {
      say(`srun: First task exited ${waitSeconds}s ago`);
      this.#signal("SIGKILL");
    });
  }

  #abort(why: string | undefined, code = 1): void {
    if (this.#failure !== undefined) return;
    this.#failure = code;
    if (why !== undefined) say(`srun: error: ${why}`);
    this.#signal("SIGKILL");
  }

  #timeOut(): void {
    const { job, number } = this.#step;
    const where = `${job.id}.${number} ON ${this.#orders[0]?.node}`;
    say(
      `slurmstepd: error: *** STEP ${where} CANCELLED AT ${timeText(Date.now())} DUE TO TIME LIMIT ***`,
    );
    this.#terminate();
  }

  #terminate(): void {
    if (this.#isTerminating) return;
    this.#isTerminating = true;
    this.#signal("SIGTERM");
    after(KILL_WAIT_SECONDS, () => this.#signal("SIGKILL"));
  }

  #passSignals(): void {
    const pass = (from: string, to: string): unknown =>
      process.on(`SIG${from}`, () => this.#signal(`SIG${to}` as NodeJS.Signals));
    for (const [name, carrier] of Object.entries(CARRIERS.steps)) pass(carrier, name);
    pass("HUP", "HUP");
    if (this.#step.line.given.has("pty")) {
      // The task gets these from the terminal.
      for (const name of ["SIGINT", "SIGQUIT"]) process.on(name, () => undefined);
    } else {
      for (const name of ["INT", "QUIT", "CONT"]) pass(name, name);
      // The kernel discards SIGTSTP for a task, which has a session of its own.
      pass("TSTP", "STOP");
      process.on("SIGTSTP", () => setImmediate(() => process.kill(process.pid, "SIGSTOP")));
    }
    const has = (name: string): boolean => existsSync(join(this.#step.caller.folder, name));
    process.on("SIGTERM", () =>
      setTimeout(() => {
        // If the agent is stopping the job, the tasks have the signal already.
        if (!has("stopping") || has("requeue")) this.#signal("SIGTERM");
      }, STOPPING_MS),
    );
  }

  #signal(name: NodeJS.Signals): void {
    for (const send of this.#nodes) send({ type: "SIGNAL", name });
  }

  #tell(command: Command & { readonly rank: number }): void {
    this.#nodes[this.#nodeOf[command.rank] ?? 0]?.(command);
  }
}

/** A timer cannot wait for more than 24 days at once. */
function after(seconds: number | undefined, act: () => void): void {
  if (seconds === undefined) return;
  const ms = Math.min(seconds * 1_000, TIMER_MS_MAX);
  setTimeout(ms < TIMER_MS_MAX ? act : () => after(seconds - ms / 1_000, act), ms);
}
