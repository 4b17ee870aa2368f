/**
 * The tasks that a scheduler believes alive, and the calls that it owes the master about them.
 *
 * Pure and in memory: a scheduler fills it from its own records when it starts, reports what
 * happens, and sends what `due` returns, at once and again at `nextDueMs`.
 */

import { TASKS_PER_RECONCILE } from "../protocol/limits.ts";
import { isAway, isTerminal } from "../protocol/task-state.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import { type BackOffOptions, backOffMs } from "../std/back-off.ts";
import { least } from "../std/least.ts";
import { TimerQueue } from "../std/timer-queue.ts";
import { Ledger } from "./ledger.ts";

export const RECONCILE_BACK_OFF = { initialMs: 5_000, maxMs: 60_000 } as const;
const KILL_REPEAT_MS = 30_000;
const AT_ONCE = 0;

export class TaskLedger {
  readonly #backOff: BackOffOptions;
  readonly #tasks = new Ledger();
  readonly #kills = new Map<string, mesos.KillPolicy | undefined>();
  readonly #killTimes = new TimerQueue<string>();
  /** Unwanted tasks that are out of reach. They are killed again when they return. */
  readonly #away = new Set<string>();
  #isConnected = false;
  #asking = { attempt: 0, dueMs: AT_ONCE };

  constructor(backOff: BackOffOptions = RECONCILE_BACK_OFF) {
    this.#backOff = backOff;
  }

  /** True if the stream is up, and every task that was asked about has been answered. */
  get isReconciled(): boolean {
    return this.#isConnected && this.#tasks.isAnswered;
  }

  has(taskId: string): boolean {
    return this.#tasks.has(taskId);
  }

  /** Call this before the launch is sent: from then on, the task may exist. */
  add(taskId: string, agentId: string | undefined): void {
    this.#tasks.add(taskId, agentId);
  }

  forget(taskId: string): void {
    this.#tasks.update(taskId, { isTerminal: true });
    this.#kills.delete(taskId);
    this.#killTimes.delete(taskId);
    this.#away.delete(taskId);
  }

  update({ task_id: { value: taskId }, state, agent_id }: mesos.TaskStatus): void {
    if (isTerminal(state)) {
      this.forget(taskId);
      return;
    }
    this.#tasks.update(taskId, { isTerminal: false, agentId: agent_id?.value });
    if (!this.#kills.has(taskId)) return;
    if (isAway(state)) {
      this.#away.add(taskId);
      this.#killTimes.delete(taskId);
    } else if (this.#away.delete(taskId)) this.#killTimes.set(taskId, AT_ONCE);
  }

  /** Kills the task, and again every 30 s until it has ended. A second call changes nothing. */
  kill(taskId: string, policy?: mesos.KillPolicy): void {
    if (this.#kills.has(taskId)) return;
    this.#kills.set(taskId, policy);
    this.#killTimes.set(taskId, AT_ONCE);
  }

  /** Asks about one task until the master answers. */
  ask(taskId: string): void {
    this.#tasks.ask(taskId);
    this.#asking = { attempt: 0, dueMs: AT_ONCE };
  }

  /** A new stream is up: asks about every task, and repeats every kill. */
  subscribed(): void {
    this.resumed();
    this.#tasks.askAll();
    this.#asking = { attempt: 0, dueMs: AT_ONCE };
    for (const taskId of this.#kills.keys()) this.#killTimes.set(taskId, AT_ONCE);
  }

  /** The subscription stands and has lost nothing, so there is nothing to ask. */
  resumed(): void {
    this.#isConnected = true;
  }

  disconnected(): void {
    this.#isConnected = false;
  }

  nextDueMs(): number | undefined {
    if (!this.#isConnected) return undefined;
    return least([this.isReconciled ? undefined : this.#asking.dueMs, this.#killTimes.nextDueMs()]);
  }

  /** The calls to send now. `random` is in [0, 1), for the jitter. */
  due(nowMs: number, random: number): readonly scheduler.Call[] {
    if (!this.#isConnected) return [];
    const calls: scheduler.Call[] = [];
    const { attempt, dueMs } = this.#asking;
    if (!this.isReconciled && dueMs <= nowMs) {
      calls.push(...this.questions());
      this.#asking = {
        attempt: attempt + 1,
        dueMs: nowMs + backOffMs(this.#backOff, attempt, random),
      };
    }
    for (;;) {
      const value = this.#killTimes.takeDue(nowMs);
      if (value === undefined) return calls;
      this.#killTimes.set(value, nowMs + KILL_REPEAT_MS);
      const agent_id = this.#tasks.agentOf(value);
      const kill = { task_id: { value }, agent_id, kill_policy: this.#kills.get(value) };
      calls.push({ type: "KILL", kill });
    }
  }

  /** The RECONCILE calls for all tasks that await an answer, whether due or not. */
  questions(): readonly scheduler.Call[] {
    const calls: scheduler.Call[] = [];
    const tasks = this.#tasks.unanswered().map(({ id, agent_id }) => ({ task_id: id, agent_id }));
    for (let from = 0; from < tasks.length; from += TASKS_PER_RECONCILE) {
      const reconcile = { tasks: tasks.slice(from, from + TASKS_PER_RECONCILE) };
      calls.push({ type: "RECONCILE", reconcile });
    }
    return calls;
  }
}
