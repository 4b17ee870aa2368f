/** The event that warns of a token's expiry. The audit log has all other changes of tokens. */

import { hasExpired } from "../../api/identity.ts";
import type { EventBody } from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import type { CredentialRow } from "../state/access-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { TableChange, TurnView } from "./turn-view.ts";

export function tokenEvents(
  { before, after }: TableChange<"credential">,
  { stamped }: TurnView,
): readonly EventBody[] {
  if (!after || before?.isExpiring || !needsWarning(after, stamped.nowMs)) return [];
  const { id, kind, principal, description, expiresMs = 0 } = after;
  const token = { id, kind, principal, description, expires: timeOf(expiresMs) };
  return [{ type: "token.expiring", token }];
}

export function countExpiringTokens({ tables }: MasterState, nowMs: number): number {
  return tables.credential.rows().filter((row) => needsWarning(row, nowMs)).length;
}

export function needsWarning(row: CredentialRow, nowMs: number): boolean {
  return row.isExpiring === true && !hasExpired(row, nowMs) && row.join?.usesLeft !== 0;
}
