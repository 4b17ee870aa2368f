/** Whose rights a webhook has, and how the master switches one off. */
import { isAuthorized } from "../../api/authorizer.ts";
import { hasExpired, type Identity } from "../../api/identity.ts";
import { isWhollyOpen } from "../../api/realms.ts";
import { credentialOf } from "../facts/credential.ts";
import { appendAudit } from "../state/audit-log.ts";
import type { HookRow } from "../state/hook-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { withAcls } from "./acls.ts";

const EXPIRED = "its owner's token expired";

/**
 * Undefined if the owner could not add the hook now. The expiry of an issuer's token does not
 * count: it ends a session, not the principal's access.
 */
export function ownerOf(
  state: MasterState,
  { owner }: HookRow,
  nowMs: number,
): Identity | undefined {
  if (owner === undefined) return undefined;
  if (owner.proof === undefined && !isWhollyOpen(state.settings.openRealms)) return undefined;
  if (owner.proof?.type === "STORED") {
    const credential = credentialOf(state, owner.proof);
    if (credential?.kind !== owner.kind || hasExpired(credential, nowMs)) return undefined;
  }
  const bound = withAcls(state, owner);
  return isAuthorized(bound, { type: "MANAGE_HOOKS" }) ? bound : undefined;
}

export function giveUpHook(
  turn: Turn,
  { name, reason }: { readonly name: string; readonly reason: string },
): void {
  const row = turn.state.tables.hook.get(name);
  if (row === undefined) return;
  // A delivery may notice the expiry before the timer, whose time is rounded up to a second.
  const isExpired = hasExpired(credentialOf(turn.state, row.owner?.proof), turn.nowMs);
  switchOff(turn, row, isExpired ? EXPIRED : reason);
}

export function hookDue(turn: Turn, row: HookRow): void {
  if (hasExpired(row.owner?.proof, turn.nowMs)) switchOff(turn, row, EXPIRED);
  else turn.state.tables.hook.put({ ...row, isExpiring: true });
}

export function disownHooks(turn: Turn, credentialId: string): void {
  for (const { owner, ...row } of turn.state.tables.hook.rows()) {
    if (owner?.proof?.id !== credentialId) continue;
    if (row.disabled) turn.state.tables.hook.put(row);
    else switchOff(turn, row, "the credential that created the webhook was revoked or changed");
  }
}

function switchOff(turn: Turn, row: HookRow, reason: string): void {
  turn.state.tables.hook.put({ ...row, disabled: { sinceMs: turn.nowMs, reason } });
  appendAudit(turn, {
    call: "DISABLE_HOOK",
    changes: [{ subject: `hook ${row.name}`, field: "disabled", after: reason }],
  });
}
