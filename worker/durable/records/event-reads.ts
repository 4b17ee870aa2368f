/** Reads the log for one caller. */

import type { ErrorAnswer } from "../../api/answer.ts";
import { sightOf } from "../../api/authorizer.ts";
import { eventErrors } from "../../api/event-errors.ts";
import type { Identity } from "../../api/identity.ts";
import { eventSeen } from "../../api/rights/seen-records.ts";
import type { MasterState } from "../../core/state/state.ts";
import { type EventFilter, matcherOf, typesOf } from "../../protocol/records/event-filter.ts";
import { cursorText, type GivenCursor } from "../../protocol/records/events.ts";
import { type EventLog, eventIn, type LogLine } from "../store/event-log.ts";

/** The event as JSON, if the caller wants it and may see it. */
export type Chooser = (line: LogLine) => string | undefined;

export function chooserOf(caller: Identity, filter: EventFilter): Chooser {
  const types = typesOf(filter);
  const matches = matcherOf(filter);
  const { role, framework, agent, task } = filter;
  const isByType = (role ?? framework ?? agent ?? task ?? sightOf(caller)) === undefined;
  return (line) => {
    if (types?.has(line.type) === false) return undefined;
    if (isByType && !/^(?:audit|hook|token)\./.test(line.type)) return line.text;
    const seen = eventSeen(caller, eventIn(line));
    return seen && matches(seen) ? JSON.stringify(seen) : undefined;
  };
}

/** Events are in the realm `readonly`, but the audit among them is in `readwrite`. */
export function readerOf({ settings }: MasterState, caller: Identity): Identity {
  const isStranger = caller.proof === undefined && !settings.openRealms.includes("readwrite");
  return isStranger ? { ...caller, kind: "viewer" } : caller;
}

/** Undefined if the log has every event after the cursor. */
export function gapError(
  log: EventLog,
  { number, life = log.cursor.life }: GivenCursor,
): ErrorAnswer | undefined {
  const oldest = cursorText({ ...log.cursor, number: log.firstOfLife - 1 });
  if (life !== log.cursor.life || number > log.last) return eventErrors.OTHER_LIFE(oldest);
  return number + 1 < log.firstOfLife ? eventErrors.EVENTS_MISSED(number, oldest) : undefined;
}
