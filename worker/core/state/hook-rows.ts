/** Webhooks, as the master stores them. The host keeps how far each has got. */
import type { Identity } from "../../api/identity.ts";
import type { HookFilter, HookFormat } from "../../protocol/records/hooks.ts";
import type { Row } from "../../std/table.ts";

export interface HookRow extends Row {
  readonly name: string;
  readonly origin: string;
  /** The URL and the signing secret: see `hooks/target.ts`. */
  readonly sealed: string;
  /** The sealed copy decides what is sent. Absent for `json`. */
  readonly format?: HookFormat | undefined;
  readonly filter: HookFilter;
  readonly createdMs: number;
  /** Its rights limit what the hook sends. Absent after a revocation or an import. */
  readonly owner?: Pick<Identity, "value" | "kind" | "proof">;
  readonly disabled?: { readonly sinceMs: number; readonly reason: string };
}
