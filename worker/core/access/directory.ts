/** What a change of the deployment's directory means for one cluster. */

import { revokeIssuerAuthors } from "../facts/authors.ts";
import { appendAudit, auditText } from "../state/audit-log.ts";
import type { Input } from "../state/input.ts";
import { reply, type Turn } from "../state/turn.ts";
import { revokeCredential } from "./credentials.ts";

/** The edge has authorized and stored the change. */
export function directoryChanged(
  turn: Turn,
  { callName, change, issuer }: Input & { readonly type: "DIRECTORY_CHANGED" },
): void {
  const { subject, field, before, after } = change;
  const values = {
    ...(before && { before: auditText(before) }),
    ...(after && { after: auditText(after) }),
  };
  appendAudit(turn, { call: callName, changes: [{ subject, field, ...values }] });
  if (issuer !== undefined) {
    revokeCredential(turn, issuer);
    if (after === undefined) revokeIssuerAuthors(turn.state, issuer.id);
    else turn.state.tables.authorLimit.delete(issuer.id);
  }
  reply(turn, { type: "DONE" });
}
