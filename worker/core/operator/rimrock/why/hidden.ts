/** WHY and WHAT_IF reckon with the whole cluster, but name only what their caller may see. */
import type { Identity } from "../../../../api/identity.ts";
import { sees } from "../../../../api/permission.ts";
import { isRoleSeen } from "../../../../api/rights/seen-roles.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { ANY_ROLE } from "../../../../resources/roles.ts";
import type { MasterState } from "../../../state/state.ts";
import { stateSeenBy } from "../../sight.ts";
import type { Finding } from "./finding.ts";

/** Stands for a hidden framework or role. */
export const HIDDEN_NAME = "(hidden)";

const HIDDEN_CLIENT = { framework_id: HIDDEN_NAME, framework_name: HIDDEN_NAME, role: HIDDEN_NAME };

/** The state in which to look up the names of a question. */
export function namesSeenBy(state: MasterState, caller: Identity): MasterState {
  return stateSeenBy(state, caller, sees("VIEW_FRAMEWORK", "VIEW_ROLE"));
}

/** The default role has no settings to hide. */
export function mayAskAbout(seen: MasterState, role: string = ANY_ROLE): boolean {
  return role === ANY_ROLE || isRoleSeen(seen.sees, role);
}

export function isClientSeen(seen: MasterState, client: rimrock.ClientName): boolean {
  return seen.tables.framework.has(client.framework_id) && mayAskAbout(seen, client.role);
}

export function findingSeen(seen: MasterState, finding: Finding): Finding {
  if (seen.sees === undefined) return finding;
  const masked = <T extends { readonly role: string }>(named: T): T =>
    mayAskAbout(seen, named.role) ? named : { ...named, role: HIDDEN_NAME };
  if (finding.reason === "RESERVED") return masked(finding);
  if (finding.reason === "QUOTA_HEADROOM")
    return { ...finding, guaranteed: finding.guaranteed.map(masked) };
  if (!("holder" in finding) || !finding.holder || isClientSeen(seen, finding.holder))
    return finding;
  if (finding.reason === "IN_USE" || finding.reason === "HELD_FOR_CLAIM")
    return { ...finding, holder: HIDDEN_CLIENT };
  return {
    reason: "OFFERED_TO_OTHER",
    holder: HIDDEN_CLIENT,
    since_seconds: finding.since_seconds,
  };
}
