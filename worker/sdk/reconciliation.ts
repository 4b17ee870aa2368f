/**
 * Reconciles a framework's live tasks and operations on every new stream, and retries with back-off
 * until each is answered. The answers are ordinary events.
 */

import { TASKS_PER_RECONCILE } from "../protocol/limits.ts";
import { isTerminal } from "../protocol/task-state.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as wire from "../protocol/v1/scheduler.ts";
import { type BackOffOptions, backOffMs } from "../std/back-off.ts";
import { pause } from "./back-off.ts";
import type { Connection } from "./connection.ts";
import { SchedulerError } from "./error.ts";
import { Ledger } from "./ledger.ts";

interface ReconciliationOptions {
  readonly connection: Connection;
  readonly backOff: BackOffOptions;
  readonly random: () => number;
}

type Question = Pick<wire.Call, "type" | "reconcile" | "reconcile_operations">;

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
  readonly #tasks = new Ledger();
  readonly #operations = new Ledger();
  /** Aborted when a new round starts. */
  #round = new AbortController();
  #isAsking = false;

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
    if (takesOver) this.#ask({ type: "RECONCILE", reconcile: {} }, round.signal);
    this.#tasks.askAll();
    this.#operations.askAll();
    this.#askUntilAnswered();
  }

  stop(): void {
    this.#round.abort();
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

  taskUpdated({ task_id, state, agent_id }: mesos.TaskStatus): void {
    this.#tasks.update(task_id.value, { isTerminal: isTerminal(state), agentId: agent_id?.value });
  }

  operationUpdated({ operation_id, state, agent_id }: mesos.OperationStatus): void {
    const status = { isTerminal: IS_OPERATION_TERMINAL[state], agentId: agent_id?.value };
    if (operation_id !== undefined) this.#operations.update(operation_id.value, status);
  }

  async #askUntilAnswered(): Promise<void> {
    const { backOff, random } = this.#options;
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
      await pause(backOffMs(backOff, attempt, random()), signal);
    }
  }

  #questions(): readonly Question[] {
    const questions: Question[] = [];
    const tasks = this.#tasks.unanswered().map(({ id, agent_id }) => ({ task_id: id, agent_id }));
    for (let from = 0; from < tasks.length; from += TASKS_PER_RECONCILE) {
      const reconcile = { tasks: tasks.slice(from, from + TASKS_PER_RECONCILE) };
      questions.push({ type: "RECONCILE", reconcile });
    }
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

function tasksOf(operations: readonly mesos.OfferOperation[]): readonly mesos.TaskInfo[] {
  return operations.flatMap(({ launch, launch_group }) => [
    ...(launch?.task_infos ?? []),
    ...(launch_group?.task_group.tasks ?? []),
  ]);
}
