/**
 * What the SDK's operations share. An operation takes several requests, or decides whether data is
 * lost. It takes an `Operator` and these callbacks, returns values and throws `SchedulerError`, and
 * knows no flags, terminal or exit codes, so that the CLI, the UI and programs can all run it.
 */

import { SchedulerError } from "./error.ts";
import type { Operator } from "./operator.ts";

/** A question that an operation asks before it goes on. */
export interface OperationQuestion {
  readonly text: string;
  /** Agreeing gives other services empty or older volumes. */
  readonly affectsOthers: boolean;
  /** What else agreeing may lose, and how to avoid that. It too needs an explicit answer. */
  readonly risk?: string | undefined;
}

/** How a caller follows and controls an operation, such as a move or a restore. */
export interface OperationCallbacks {
  /** Ends the operation. A move or restore keeps the old volumes, unless the new are attached. */
  readonly signal?: AbortSignal | undefined;
  /** Receives a line for each step. */
  onProgress?(line: string): void;
  /** Receives what the user should know, such as which backups were skipped. */
  onWarning?(warning: string): void;
  /** Returns whether to go on. Default: yes, unless the question affects others or has a risk. */
  confirm?(question: OperationQuestion): boolean | Promise<boolean>;
}

export interface Context extends OperationCallbacks {
  readonly operator: Operator;
}

/** An operation cannot go on, although no request has failed. The message has its own advice. */
export class OperationError extends SchedulerError {
  constructor(message: string) {
    super("REFUSED", message);
  }
}

export function fail(message: string): never {
  throw new OperationError(message);
}

/** Whether an operation has refused to go on, as opposed to a request that failed. */
export function isRefusal(error: unknown): error is SchedulerError {
  return SchedulerError.is(error, "REFUSED") && error.status === undefined;
}

/** The caller gave an operation an invalid option. A command reports it as wrong usage. */
export class OptionError extends SchedulerError {}

export function failOption(message: string): never {
  throw new OptionError("INVALID_CALL", message);
}

export function failIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new SchedulerError("ABORTED", "interrupted", { cause: signal.reason });
}

export async function confirmOrFail(context: Context, question: OperationQuestion): Promise<void> {
  if (!context.confirm && question.affectsOthers)
    fail("other services would get empty or older volumes; to accept that, pass 'confirm'");
  if (!context.confirm && question.risk) fail(`${question.risk}, or pass 'confirm'`);
  if (context.confirm && !(await context.confirm(question)))
    throw new SchedulerError("ABORTED", "canceled; nothing was changed");
}

export function reasonOf(cause: unknown): string {
  if (SchedulerError.is(cause) && cause.serverMessage) return cause.serverMessage.trim();
  return cause instanceof Error ? cause.message : String(cause);
}
