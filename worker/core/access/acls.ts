/** The cluster's access lists: they bind every call, and the streams that are open. */

import { isAuthorized, limitedBy } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import { type Acls, NO_ACLS } from "../../api/rights/acls.ts";
import { EVENT_LISTS } from "../../api/rights/table.ts";
import { defined } from "../../std/assert.ts";
import { aclsOf } from "../facts/isolation.ts";
import { builtInOfStream } from "../framework/built-in.ts";
import { cutStream } from "../framework/connection.ts";
import type { Principal } from "../state/input.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";

export function withAcls({ tables }: MasterState, caller: Principal): Principal {
  const acls = aclsOf(tables, caller);
  return acls === undefined ? caller : { ...caller, acls };
}

/**
 * Ends the streams of frameworks that may no longer use their roles. It also ends the operator
 * streams whose readers now see more or less, because those need a new snapshot.
 */
export function replaceAcls(turn: Turn, acls: Acls): void {
  const { acl, stream, subscriber, framework } = turn.state.tables;
  if (acls.permissive && Object.keys(acls.lists).length === 0) acl.delete("acl");
  else acl.put({ ...acls, seq: acl.get("acl")?.seq ?? newSeq(turn.state) });
  for (const { id, frameworkId, proof } of stream.rows()) {
    // The lists bind the authors of a built-in framework, at each launch.
    if (builtInOfStream(id)) continue;
    const { principal, roles } = defined(framework.get(frameworkId), "a stream has its framework");
    const isAllowed = isAuthorized(
      { value: principal, acls },
      { type: "REGISTER_FRAMEWORK", roles },
    );
    if (!isAllowed && proof?.type !== "ROOT") cutStream(turn, id);
  }
  for (const { id, principal } of subscriber.rows()) {
    if (eventFilterOf(principal) !== eventFilterOf({ ...principal, acls })) cutStream(turn, id);
  }
}

function eventFilterOf(reader: Identity): string {
  const { permissive, lists } = limitedBy(reader, EVENT_LISTS)?.acls ?? NO_ACLS;
  return JSON.stringify([permissive, EVENT_LISTS.map((list) => lists[list] ?? [])]);
}
