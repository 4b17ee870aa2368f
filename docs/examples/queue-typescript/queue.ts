/**
 * Runs shell commands as tasks, and retries the tasks that fail or are lost.
 *
 * Whatever breaks, including this program, every line succeeds or uses up its attempts. No line
 * runs on two machines at once, or again after it succeeded. The exception is a machine that is
 * lost with its results: powered off, marked gone, or unreachable for `LOST_AFTER_MS`.
 */
import {
  isTerminal,
  longLived,
  type mesos,
  type NewTask,
  Scheduler,
  SchedulerError,
  type SchedulerOptions,
  takeResources,
} from "rimrock/sdk";

const TASK_SIZE = { cpus: 1, mem: 128 };
const LOST_AFTER_MS = 15 * 60_000;

/** One attempt at one line. The store keeps it with its task. */
export interface Attempt {
  readonly line: number;
  readonly command: string;
  readonly attempt: number;
}

export interface Result extends Attempt {
  readonly outcome: "succeeded" | "failed" | "will retry";
  readonly state: mesos.TaskState;
  readonly message: string;
}

export interface QueueOptions extends Omit<SchedulerOptions<Attempt>, "framework"> {
  /** Empty lines are skipped. */
  readonly lines: readonly string[];
  readonly maxAttempts: number;
  readonly onResult?: (result: Result) => void;
  readonly onDisconnected?: (error: Error) => void;
}

export class WorkQueue {
  readonly #options: QueueOptions;
  readonly #scheduler: Scheduler<Attempt>;
  readonly #waiting: Attempt[] = [];
  /** The tasks that may be running, by ID. */
  readonly #running = new Map<string, Attempt>();
  readonly #unreachableSinceMs = new Map<string, number>();
  readonly #results: Result[] = [];

  constructor(options: QueueOptions) {
    this.#options = options;
    // Tasks survive a restart of their agent, and a week without this program.
    const framework = longLived({ name: "work-queue", user: "", checkpoint: true });
    this.#scheduler = new Scheduler({ ...options, framework });
  }

  /** Continues the work in the store, if any. Returns the last result of every line. */
  async run(): Promise<Result[]> {
    await this.#restore();
    // The SDK acknowledges each update, reconnects, and then asks for the state of running tasks.
    for await (const event of this.#scheduler.subscribe()) {
      if (event.type === "OFFERS") await this.#onOffers(event.offers);
      if (event.type === "UPDATE") await this.#onUpdate(event.taskId, event.status);
      if (event.type === "HEARTBEAT") await this.#giveUpOnLostMachines();
      if (event.type === "DISCONNECTED") this.#options.onDisconnected?.(event.error);
      if (this.#waiting.length + this.#running.size === 0) await this.#scheduler.teardown();
    }
    return this.#results.sort((a, b) => a.line - b.line);
  }

  async #restore(): Promise<void> {
    const stored = new Map((await this.#scheduler.storedTasks()).map((it) => [it.taskId, it]));
    for (const [index, command] of this.#options.lines.entries()) {
      if (command.trim() === "") continue;
      let item = { line: index + 1, command, attempt: 1 };
      while (stored.has(idOf(next(item)))) item = next(item);
      const task = stored.get(idOf(item));
      if (task === undefined) this.#waiting.push(item);
      else if (task.metadata?.command !== command) throw changed(item);
      else if (task.endState === undefined) this.#running.set(task.taskId, item);
      else this.#record(item, task.endState, "reported before a restart");
    }
  }

  async #onOffers(offers: readonly mesos.Offer[]): Promise<void> {
    for (const offer of offers) {
      const tasks = this.#fill(offer);
      try {
        if (tasks.length > 0) await this.#scheduler.launch(offer, tasks);
        else await this.#scheduler.decline(offer);
      } catch (error) {
        // The launch may have arrived or not. An update will tell.
        if (!(SchedulerError.is(error) && error.retryable)) throw error;
      }
    }
    if (this.#waiting.length === 0) await this.#scheduler.suppress();
  }

  /** Returns a task for each waiting item that fits, and records it as running. */
  #fill(offer: mesos.Offer): NewTask<Attempt>[] {
    const tasks: NewTask<Attempt>[] = [];
    let share = takeResources(offer.resources ?? [], TASK_SIZE);
    while (share.ok) {
      const item = this.#waiting.shift();
      if (item === undefined) break;
      const id = idOf(item);
      this.#running.set(id, item);
      const command = { value: item.command };
      tasks.push({ name: id, task_id: id, resources: share.taken, command, metadata: item });
      share = takeResources(share.rest, TASK_SIZE);
    }
    return tasks;
  }

  async #onUpdate(id: string, { state, message = "" }: mesos.TaskStatus): Promise<void> {
    if (isTerminal(state) || state === "TASK_UNKNOWN") {
      await this.#end(id, state, message);
    } else if (state !== "TASK_UNREACHABLE") {
      this.#unreachableSinceMs.delete(id);
      // A lost machine has returned with a task that was replaced.
      if (!this.#running.has(id)) await this.#scheduler.kill(id);
    } else if (!this.#unreachableSinceMs.has(id)) {
      // The task may still be running, so it is too early to replace it.
      this.#unreachableSinceMs.set(id, this.#scheduler.clock.now());
    }
  }

  async #giveUpOnLostMachines(): Promise<void> {
    for (const [id, sinceMs] of this.#unreachableSinceMs) {
      if (this.#scheduler.clock.now() - sinceMs < LOST_AFTER_MS) continue;
      await this.#end(id, "TASK_UNREACHABLE", "its machine did not return");
    }
  }

  async #end(id: string, state: mesos.TaskState, message: string): Promise<void> {
    this.#unreachableSinceMs.delete(id);
    const item = this.#running.get(id);
    if (item === undefined) return;
    this.#running.delete(id);
    if (this.#record(item, state, message) === "will retry") await this.#scheduler.revive();
  }

  #record(item: Attempt, state: mesos.TaskState, message: string): Result["outcome"] {
    const failure = item.attempt < this.#options.maxAttempts ? "will retry" : "failed";
    const outcome = state === "TASK_FINISHED" ? "succeeded" : failure;
    const result: Result = { ...item, outcome, state, message };
    if (outcome === "will retry") this.#waiting.push(next(item));
    else this.#results.push(result);
    this.#options.onResult?.(result);
    return outcome;
  }
}

/** Each attempt has its own ID, so a late update cannot be mistaken for the next attempt's. */
function idOf({ line, attempt }: Attempt): string {
  return `line-${line}-attempt-${attempt}`;
}

function next(item: Attempt): Attempt {
  return { ...item, attempt: item.attempt + 1 };
}

function changed({ line }: Attempt): Error {
  return new Error(`line ${line} has changed since it was started: undo that, or delete the state`);
}
