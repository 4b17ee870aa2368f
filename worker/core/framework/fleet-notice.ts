/**
 * Reports to the built-in frameworks whether fleets exist, since only then they send demand. A
 * subscription begins without fleets, so it corrects a lost message, and most clusters send none.
 * The services also learn the longest start time, for their deadlines.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import {
  FLEET_DEFAULTS,
  FLEET_START_NOTICE,
  FLEETS_NOTICE,
  type FleetsNotice,
} from "../../protocol/fleets/fleets.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import { isRegistered } from "../facts/agent.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { sendEvent, type Turn } from "../state/turn.ts";
import { sendPeopleTerms } from "./built-in.ts";

/** Call this after a fleet was added, changed or removed. */
export function reportFleets(turn: Turn): void {
  for (const framework of turn.state.tables.framework.values()) reportFleetsTo(turn, framework);
}

/** Offers cannot carry this: a cluster whose machines are all off makes none. */
export function reportFleetsTo(turn: Turn, framework: FrameworkRow): void {
  const builtIn = builtInOfPrincipal(framework.principal);
  if (builtIn === undefined) return;
  // The limits must be known before the first demand, which they reduce.
  if (builtIn === "runs") sendPeopleTerms(turn, framework);
  const starts = turn.state.tables.fleet
    .rows()
    .map(({ spec }) => spec.startSeconds ?? FLEET_DEFAULTS.startSeconds);
  if (builtIn === "services")
    sendNotice(turn, framework, FLEET_START_NOTICE, Math.max(0, ...starts));
  sendNotice(turn, framework, FLEETS_NOTICE, noticeOf(turn.state));
}

export function sendNotice(
  turn: Turn,
  framework: FrameworkRow,
  name: string,
  notice: unknown,
): void {
  const data = encodeUtf8(JSON.stringify(notice));
  const message = { agent_id: { value: "" }, executor_id: { value: name }, data };
  sendEvent(turn, framework, { type: "MESSAGE", message });
}

/**
 * Call this when a framework asks for offers. A service on every agent that gets none must know
 * whether the agents are full or off.
 */
export function refreshFleets(turn: Turn, framework: FrameworkRow): void {
  if (turn.state.tables.fleet.size > 0 && builtInOfPrincipal(framework.principal) === "services")
    reportFleetsTo(turn, framework);
}

function noticeOf({ tables }: MasterState): FleetsNotice {
  if (tables.fleet.size === 0) return "NONE";
  for (const agent of tables.agent.values())
    if (isRegistered(agent) && !isDrainedByFleet(agent)) return "SOME_ON";
  return "ALL_OFF";
}
