/** What the operations on volumes share. Each takes several requests, which the client drives. */

import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";

/** A question that a move or a restore asks before it goes on. */
export interface VolumeQuestion {
  readonly text: string;
  /** Agreeing gives other services empty or older volumes. */
  readonly affectsOthers: boolean;
  /** What else agreeing may lose, and how to avoid that. It too needs an explicit answer. */
  readonly risk?: string | undefined;
}

/** How a caller follows and controls a move, a backup or a restore. */
export interface VolumeCallbacks {
  /** Ends the operation. Unless the new volumes are attached already, the old ones stay in use. */
  readonly signal?: AbortSignal | undefined;
  /** Receives a line for each step. */
  onProgress?(line: string): void;
  /** Receives what the user should know, such as which backups were skipped. */
  onWarning?(warning: string): void;
  /** Returns whether to go on. Default: yes, unless the question affects others or has a risk. */
  confirm?(question: VolumeQuestion): boolean | Promise<boolean>;
}

export interface Context extends VolumeCallbacks {
  readonly operator: Operator;
}

export function fail(message: string): never {
  throw new SchedulerError("REFUSED", message);
}

export function failIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new SchedulerError("ABORTED", "interrupted", { cause: signal.reason });
}

export async function confirmOrFail(context: Context, question: VolumeQuestion): Promise<void> {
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

export function hostOf({ hostname, agent_id }: Volume): string {
  return hostname ?? agent_id;
}

export function described(volume: Volume): string {
  return `volume ${volume.name} of ${volume.service} on ${hostOf(volume)}`;
}
