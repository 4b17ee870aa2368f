/**
 * The master's log. Level 0, the default, logs failed turns only. Level 1 adds a line for every
 * turn, and level 2 the turn's input as a reproduction: a line of JSON that can be replayed.
 * `redaction.ts` keeps secrets out of it.
 */

import type { StampedInput } from "../core/state/input.ts";
import { traceFields } from "../protocol/trace.ts";
import { decodeBase64, encodeBase64 } from "../protocol/wire/base64.ts";
import { type Runtime, stackOf } from "../runtime/runtime.ts";
import type { LogFields } from "../std/log-line.ts";
import type { TakenTurn, TurnFault } from "./life.ts";
import { redacted } from "./redaction.ts";

export function logTurn(runtime: Runtime, level: number, { stamped, outcome }: TakenTurn): void {
  if (level < 1) return;
  const { turn, input } = stamped;
  const call = "call" in input ? ` ${input.call.type}` : "";
  const counts = `${outcome.changes.length} changes, ${outcome.effects.length} effects`;
  const fields = turnFields(stamped);
  runtime.log(`turn ${turn}: ${input.type}${call}: ${counts}`, fields);
  if (level >= 2) runtime.log(formatReproduction(stamped), fields);
}

export function logFailedCommit(runtime: Runtime, error: unknown): void {
  runtime.logError(
    `the master could not save a batch of changes to its database; it discards them, ` +
      `reloads its saved state and closes all client streams: ${stackOf(error)}`,
  );
}

export function logFault(runtime: Runtime, { stamped, thrown }: TurnFault): void {
  const fields = turnFields(stamped);
  runtime.logError(
    `internal error while the master processed a request or timer; its changes were rolled back, ` +
      `and the next log line has the input for a bug report: ${stackOf(thrown)}`,
    fields,
  );
  runtime.logError(formatReproduction(stamped), fields);
}

function turnFields({ turn, principal }: StampedInput): LogFields {
  return { turn, principal: principal.value, ...traceFields(principal) };
}

/** JSON lacks 64-bit integers and bytes: they become `{"$bigint": "12"}` and `{"$bytes": "…"}`. */
function formatReproduction(stamped: StampedInput): string {
  return JSON.stringify(redacted(stamped), (_, value: unknown) => {
    if (typeof value === "bigint") return { $bigint: String(value) };
    if (value instanceof Uint8Array) return { $bytes: encodeBase64(value) };
    return value;
  });
}

/** Parses the output of `formatReproduction`, for tests and debugging. */
export function parseReproduction(line: string): StampedInput {
  return JSON.parse(line, (_, value: unknown) => {
    if (typeof value !== "object" || value === null) return value;
    if ("$bigint" in value) return BigInt(String(value.$bigint));
    if (!("$bytes" in value)) return value;
    const decoded = decodeBase64(String(value.$bytes));
    return decoded.ok ? decoded.value : new Uint8Array();
  });
}
