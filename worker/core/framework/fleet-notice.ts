/**
 * Reports to the built-in frameworks whether fleets exist, since only then they send demand. A
 * subscription begins without fleets, so it corrects a lost message, and most clusters send none.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { FLEETS_NOTICE } from "../../protocol/fleets.ts";
import type { OfferTerms } from "../../protocol/rimrock/sharing.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

/** Call this after the first fleet was added, and after the last one was removed. */
export function reportFleets(turn: Turn): void {
  for (const framework of turn.state.tables.framework.values()) reportFleetsTo(turn, framework);
}

/** Offers cannot carry this: a cluster whose machines are all off makes none. */
export function reportFleetsTo(turn: Turn, framework: FrameworkRow): void {
  if (builtInOfPrincipal(framework.principal) === undefined) return;
  const terms: OfferTerms = { has_fleets: turn.state.tables.fleet.size > 0 };
  const data = encodeUtf8(JSON.stringify(terms));
  const message = { agent_id: { value: "" }, executor_id: { value: FLEETS_NOTICE }, data };
  sendEvent(turn, framework, { type: "MESSAGE", message });
}
