/**
 * Reconciles a framework's live tasks and operations on every new stream, and retries with back-off
 * until each is answered. The answers are ordinary events.
 */

import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as wire from "../../protocol/v1/scheduler.ts";
import { type BackOffOptions, backOffMs } from "../../std/back-off.ts";
import { type Clock, sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { Connection } from "./connection.ts";
import { Ledger } from "./ledger.ts";
import { TaskLedger } from "./task-ledger.ts";

interface ReconciliationOptions {
  readonly connection: Connection;
  readonly backOff: BackOffOptions;
  readonly clock: Clock;
  readonly random: () => number;
  /** Whether `takeEnd` reports the end of each round. */
  readonly findsEnd: boolean;
  /** Whether answers may be waiting unread. Asking again would only put more behind them. */
  isBehind(): boolean;
}

type Question = Pick<wire.Call, "type" | "reconcile" | "reconcile_operations">;

const ALL_TASKS: Question = { type: "RECONCILE", reconcile: {} };
/**
 * Nothing marks the last answer to ALL_TASKS. But the master answers in order, so a question about
 * a task that does not exist is answered after it.
 */
const PROBE_ID = "rimrock-end-of-reconciliation";

const IS_OPERATION_TERMINAL: { readonly [S in mesos.OperationState]: boolean } = {
  OPERATION_UNSUPPORTED: false,
  OPERATION_PENDING: false,
  OPERATION_RECOVERING: false,
  OPERATION_UNKNOWN: false,
  OPERATION_UNREACHABLE: false,
  OPERATION_FINISHED: true,
  OPERATION_FAILED: true,
  OPERATION_ERROR: true,
  OPERATION_DROPPED: true,
  OPERATION_GONE_BY_OPERATOR: true,
};

export class Reconciliation {
  readonly #options: ReconciliationOptions;
  readonly #tasks = new TaskLedger();
  readonly #operations = new Ledger();
  /** Aborted when a new round starts. */
  #round = new AbortController();
  #isAsking = false;
  #owesEnd = false;

  constructor(options: ReconciliationOptions) {
    this.#options = options;
    this.#round.abort();
  }

  /** Starts a round for a new stream. With `takesOver`, it also asks for unknown tasks. */
  start(takesOver: boolean, session: AbortSignal): void {
    this.stop();
    const round = new AbortController();
    this.#round = round;
    session.addEventListener("abort", () => round.abort(), { once: true, signal: round.signal });
    this.#isAsking = false;
    this.#owesEnd = this.#options.findsEnd;
    // The probe stays in the ledger, so a stream that loses the answers leaves it to the next one.
    if (takesOver) this.#tasks.add(PROBE_ID, undefined);
    this.#tasks.subscribed();
    this.#operations.askAll();
    this.#askUntilAnswered();
  }

  stop(): void {
    this.#round.abort();
    this.#tasks.disconnected();
  }

  /** Returns true once for each stream, when every question has its answer. */
  takeEnd(): boolean {
    if (!this.#owesEnd || !this.#tasks.isReconciled || !this.#operations.isAnswered) return false;
    this.#owesEnd = false;
    return true;
  }

  /** Records the tasks of an earlier run, for the next round. */
  restore(tasks: readonly { readonly taskId: string; readonly agentId?: string }[]): void {
    for (const { taskId, agentId } of tasks) this.#tasks.add(taskId, agentId);
  }

  /** Records an ACCEPT before it is sent: from then on, its tasks and operations may exist. */
  accepting(operations: readonly mesos.OfferOperation[]): void {
    for (const task of tasksOf(operations))
      this.#tasks.add(task.task_id.value, task.agent_id.value);
    for (const { id } of operations) if (id !== undefined) this.#operations.add(id.value);
  }

  /** Reconciles an ACCEPT whose outcome is unknown. */
  askFor(operations: readonly mesos.OfferOperation[]): void {
    this.accepting(operations);
    for (const task of tasksOf(operations)) this.#tasks.ask(task.task_id.value);
    for (const { id } of operations) if (id !== undefined) this.#operations.ask(id.value);
    this.#askUntilAnswered();
  }

  /** Returns false for the answer to the probe, which concerns nobody else. */
  taskUpdated(status: mesos.TaskStatus): boolean {
    const isProbe = status.task_id.value === PROBE_ID;
    if (isProbe) this.#tasks.forget(PROBE_ID);
    else this.#tasks.update(status);
    return !isProbe;
  }

  operationUpdated({ operation_id, state, agent_id }: mesos.OperationStatus): void {
    const status = { isTerminal: IS_OPERATION_TERMINAL[state], agentId: agent_id?.value };
    if (operation_id !== undefined) this.#operations.update(operation_id.value, status);
  }

  async #askUntilAnswered(): Promise<void> {
    const { backOff, clock, random } = this.#options;
    const { signal } = this.#round;
    if (this.#isAsking) return;
    this.#isAsking = true;
    for (let attempt = 0; !signal.aborted; attempt++) {
      const questions = this.#questions();
      if (questions.length === 0) {
        this.#isAsking = false;
        return;
      }
      for (const question of questions) await this.#ask(question, signal);
      do await sleep(clock, backOffMs(backOff, attempt, random()), signal);
      while (!signal.aborted && this.#options.isBehind());
    }
  }

  #questions(): readonly Question[] {
    const questions: Question[] = [...this.#tasks.questions()];
    if (this.#tasks.has(PROBE_ID)) questions.unshift(ALL_TASKS);
    const operations = this.#operations
      .unanswered()
      .map(({ id, agent_id }) => ({ operation_id: id, agent_id }));
    if (operations.length > 0) {
      questions.push({ type: "RECONCILE_OPERATIONS", reconcile_operations: { operations } });
    }
    return questions;
  }

  /** A question that cannot be sent is asked again, or the next stream starts another round. */
  async #ask(question: Question, signal: AbortSignal): Promise<void> {
    try {
      await this.#options.connection.repeated(question, { signal });
    } catch (error) {
      if (!SchedulerError.is(error)) throw error;
    }
  }
}

export function tasksOf(operations: readonly mesos.OfferOperation[]): readonly mesos.TaskInfo[] {
  return operations.flatMap(({ launch, launch_group }) => [
    ...(launch?.task_infos ?? []),
    ...(launch_group?.task_group.tasks ?? []),
  ]);
}
