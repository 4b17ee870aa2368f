/** Says who goes before a claim or a framework, and why, without revealing a hidden role's use. */

import { builtInNamed } from "../../api/built-ins.ts";
import type { Sight } from "../../api/rights/actions.ts";
import { seesFramework } from "../../api/rights/seen-records.ts";
import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import type { WaitsFor } from "../../protocol/records/claims.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { unreachable } from "../../std/assert.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { isPolicyName, policies } from "../allocator/policies/index.ts";
import type { Policy } from "../allocator/policy.ts";
import { isWithinGuarantee } from "../claim/queue.ts";
import { outranks } from "../facts/role.ts";
import { takersOf } from "../share/take-back.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey } from "../state/tables.ts";
import { frameworkRef } from "./framework.ts";

export const GOES_FIRST = "goes first";

/** A client that goes first: by its claim's place in the queue, or because it is offered first. */
export type Rival =
  | { readonly type: "CLAIM"; readonly client: ClaimRow }
  | { readonly type: "OFFER"; readonly client: Client };

export function decidesByOf({ tables }: MasterState): Policy["decidesBy"] {
  const name = tables.cluster.get("cluster")?.policy ?? "";
  return isPolicyName(name) ? policies[name].decidesBy : undefined;
}

/** Undefined if one of the two has neither tasks nor a wish for offers. */
export function waitsFor(
  state: MasterState,
  sees: Sight | undefined,
  { own, rival }: { readonly own: Client | ClaimRow; readonly rival: Rival },
): WaitsFor | undefined {
  const branches = allocationOf(state).useOrder().branchesOf(own, rival.client);
  if (branches === undefined) return undefined;
  const [ours, theirs] = branches;
  const row = theirs.client && state.tables.framework.get(theirs.client.frameworkId);
  const framework = row && frameworkRef(row);
  // The share of a parent role includes the work of other tenants.
  const isSeen =
    branches.every(({ role }) => role === ANY_ROLE || isRoleSeen(sees, role)) &&
    (!sees || !framework || seesFramework(sees, framework));
  if (!isSeen) return { cause: "HIDDEN" };
  const names = { role: theirs.role, framework: framework?.name };
  const isGuaranteed = "count" in own && isWithinGuarantee(state, own);
  if (rival.type === "CLAIM" && isWithinGuarantee(state, rival.client) && !isGuaranteed)
    return { cause: "GUARANTEE", ...names };
  const decidesBy = decidesByOf(state);
  const isByPriority = rival.type === "CLAIM" || decidesBy === "PRIORITY";
  if (isByPriority && outranks(state, rival.client.role, own.role))
    return { cause: "PRIORITY", ...names };
  if (decidesBy !== "SHARE" && decidesBy !== "PRIORITY") return { cause: "POLICY", ...names };
  const facts = { ...names, share: theirs.share, own_share: ours.share };
  if (theirs.share < ours.share) return { cause: "SMALLER_SHARE", ...facts };
  const isTaker =
    "count" in own && takersOf(state, own).map(clientKey).includes(clientKey(rival.client));
  if (rival.type === "OFFER" && !isTaker) return { cause: "SMALLER_SHARE_AFTER_START", ...facts };
  return { cause: "TURN", ...facts };
}

/** A team with nothing in the queue may be offered freed room first, but may not want it. */
export function precedesText({ tables }: MasterState, waits: WaitsFor | undefined): string {
  if (!waits || waits.cause === "HIDDEN" || waits.framework !== undefined) return GOES_FIRST;
  for (const { role } of tables.claim.values())
    if (`${role}/`.startsWith(`${waits.role}/`)) return GOES_FIRST;
  return "may start new work first";
}

export function waitsForText(waits: WaitsFor, precedes: string = GOES_FIRST): string {
  if (waits.cause === "HIDDEN") return "Other work goes first.";
  const { role, framework } = waits;
  const kind = framework && builtInNamed(framework);
  const own = kind ? `The queue of this team's ${kind}` : `Framework '${framework}' of this team`;
  const who = framework === undefined ? `Team '${role}'` : own;
  switch (waits.cause) {
    case "GUARANTEE":
      return `${who} ${precedes}, because its work is within a quota guarantee.`;
    case "PRIORITY":
      return `${who} ${precedes}, because it has a higher priority.`;
    case "POLICY":
      return `${who} can go first under the allocation policy.`;
    case "SMALLER_SHARE":
      return `${who} ${precedes}, because it uses less for its weight.`;
    case "SMALLER_SHARE_AFTER_START":
      return `${who} ${precedes}, because it would use less for its weight once this work starts.`;
    case "TURN":
      return `${who} ${precedes}, because it is the turn of its waiting work.`;
    default:
      return unreachable(waits);
  }
}
