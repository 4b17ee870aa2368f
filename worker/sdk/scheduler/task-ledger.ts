/**
 * The tasks that a scheduler believes alive, and the calls that it owes the master about them.
 *
 * Pure and in memory: a scheduler fills it from its own records when it starts, reports what
 * happens, and sends what `due` returns, at once and again at `nextDueMs`.
 */

import { TASKS_PER_RECONCILE } from "../../protocol/limits.ts";
import { isAway, isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { type BackOffOptions, backOffMs } from "../../std/back-off.ts";
import { least } from "../../std/least.ts";
import { TimerQueue } from "../../std/timer-queue.ts";
import { Ledger } from "./ledger.ts";

export const RECONCILE_BACK_OFF = { initialMs: 5_000, maxMs: 60_000 } as const;
const KILL_REPEAT_MS = 30_000;
const AT_ONCE = 0;

/**
 * Tracks a scheduler's active tasks, and works out which RECONCILE and KILL calls to send or
 * repeat.
 *
 * It keeps its state in memory and sends nothing. Add your tasks at startup, report status updates
 * and connection changes to it, and send the calls that `due` returns, now and at `nextDueMs`.
 */
export class TaskLedger {
  readonly #backOff: BackOffOptions;
  readonly #tasks = new Ledger();
  readonly #kills = new Map<string, mesos.KillPolicy | undefined>();
  readonly #killTimes = new TimerQueue<string>();
  /** Unwanted tasks that are out of reach. They are killed again when they return. */
  readonly #away = new Set<string>();
  #isConnected = false;
  #asking = { attempt: 0, dueMs: AT_ONCE };

  /** `backOff` sets the delays between repeated RECONCILE calls. */
  constructor(backOff: BackOffOptions = RECONCILE_BACK_OFF) {
    this.#backOff = backOff;
  }

  /**
   * True if connected, and the master has reported the state of every task that was asked about.
   */
  get isReconciled(): boolean {
    return this.#isConnected && this.#tasks.isAnswered;
  }

  /** Whether the task is tracked as active. */
  has(taskId: string): boolean {
    return this.#tasks.has(taskId);
  }

  /**
   * Starts tracking a task. Call it before you send the launch, because the task may then exist.
   */
  add(taskId: string, agentId: string | undefined): void {
    this.#tasks.add(taskId, agentId);
  }

  /** Stops tracking a task, and stops repeating its KILL. */
  forget(taskId: string): void {
    this.#tasks.update(taskId, { isTerminal: true });
    this.#kills.delete(taskId);
    this.#killTimes.delete(taskId);
    this.#away.delete(taskId);
  }

  /** Records a status update. A task in a terminal state is no longer tracked. */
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

  /** Schedules a KILL now and every 30 s until the task exits. Calling it again has no effect. */
  kill(taskId: string, policy?: mesos.KillPolicy): void {
    if (this.#kills.has(taskId)) return;
    this.#kills.set(taskId, policy);
    this.#killTimes.set(taskId, AT_ONCE);
  }

  /** Schedules RECONCILE calls for one task until the master reports its state. */
  ask(taskId: string): void {
    this.#tasks.ask(taskId);
    this.#asking = { attempt: 0, dueMs: AT_ONCE };
  }

  /** Call after each new subscription: reconciles every task, and repeats every pending KILL. */
  subscribed(): void {
    this.resumed();
    this.#tasks.askAll();
    this.#asking = { attempt: 0, dueMs: AT_ONCE };
    for (const taskId of this.#kills.keys()) this.#killTimes.set(taskId, AT_ONCE);
  }

  /** Marks the ledger as connected without reconciling. Use it only if no update was missed. */
  resumed(): void {
    this.#isConnected = true;
  }

  /** Call when the connection is lost. `due` returns nothing until it is restored. */
  disconnected(): void {
    this.#isConnected = false;
  }

  /** The time at which to call `due` next, or undefined if nothing is scheduled. */
  nextDueMs(): number | undefined {
    if (!this.#isConnected) return undefined;
    return least([this.isReconciled ? undefined : this.#asking.dueMs, this.#killTimes.nextDueMs()]);
  }

  /**
   * Returns the calls to send now. `random` is a number from 0 up to 1, for the jitter of retries.
   */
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

  /** Returns RECONCILE calls for all tasks whose state is still unreported, even if not yet due. */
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
