/** Webhooks, as the master stores them. The host keeps how far each has got. */
import type { Identity } from "../../api/identity.ts";
import { EXPIRY_WARNING_MS } from "../../protocol/records/expiry.ts";
import type { HookFilter, HookFormat } from "../../protocol/records/hooks.ts";
import type { Row } from "../../std/table.ts";

export interface HookRow extends Row {
  readonly name: string;
  readonly origin: string;
  /** The URL and the signing secret: see `hooks/target.ts`. */
  readonly sealed: string;
  /** The sealed copy decides what is sent. Absent for `json`. */
  readonly format?: HookFormat;
  readonly filter: HookFilter;
  readonly createdMs: number;
  /** Its rights limit what the hook sends. Absent after a revocation or an import. */
  readonly owner?: Pick<Identity, "value" | "kind" | "proof">;
  readonly disabled?: { readonly sinceMs: number; readonly reason: string };
  /** The warning that its owner's token expires has been given. */
  readonly isExpiring?: true;
}

/** An issuer's token does not count: its expiry ends a session, not the principal's access. */
export function hookExpiresMs({ owner }: HookRow): number | undefined {
  return owner?.proof?.type === "STORED" ? owner.proof.expiresMs : undefined;
}

/** First for the warning, and then for the expiry. */
export function hookDueMs(row: HookRow): number | undefined {
  const expiresMs = row.disabled ? undefined : hookExpiresMs(row);
  return expiresMs && Math.max(row.createdMs, expiresMs - (row.isExpiring ? 0 : EXPIRY_WARNING_MS));
}
