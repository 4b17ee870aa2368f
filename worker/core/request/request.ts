/** REQUEST replaces a framework's claims, its other lists and its settings, or changes nothing. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { type Identity, isTenant } from "../../api/identity.ts";
import { RIGHTS_NOTICE } from "../../protocol/claim-limits.ts";
import type { FrameworkId } from "../../protocol/ids.ts";
import type * as sharing from "../../protocol/rimrock/sharing.ts";
import { authorInRole } from "../facts/authors.ts";
import { askedOf } from "../facts/claim.ts";
import { strictIsolation, userRefusal } from "../facts/isolation.ts";
import type { BudgetRow, ClaimRow } from "../state/claim-rows.ts";
import { countFor } from "../state/counters.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { refuse, reply, sendEvent, type Turn } from "../state/turn.ts";
import { dropDemand, replaceDemand } from "./demand.ts";
import { dropKeeping, isSameRow, replaceKeeping } from "./keeping.ts";
import { sized, stillNarrowed } from "./size.ts";
import { succeed, successorOf } from "./succession.ts";
import { type AskedClaim, validateRequests } from "./validate.ts";

/** Without `sent`, the call is ignored, as in Mesos. */
export function request(
  turn: Turn,
  framework: FrameworkRow,
  sent: sharing.Requests | undefined,
): void {
  const requests = sent && turn.authors ? permitted(turn, framework, sent) : sent;
  if (!turn.authors && sent?.every_agent?.length && !mayPassQueue(turn.state, turn.principal)) {
    const problem = "every_agent passes the queue, so it needs an operator's credentials";
    refuse(turn, { code: "REQUEST_INVALID", problem: `${problem}; use claims instead` });
    return;
  }
  const asked = requests && validateRequests(turn.state, framework, requests);
  if (asked?.ok === false) {
    refuse(turn, { code: "REQUEST_INVALID", problem: asked.error });
    return;
  }
  reply(turn, { type: "ACCEPTED" });
  countFor(turn, framework.id, "calls", "REQUEST");
  if (requests === undefined || asked === undefined) return;
  replaceClaims(turn, framework.id, asked.value.claims);
  replaceKeeping(turn, framework.id, asked.value);
  // The claims of other frameworks stand for their demand.
  if (turn.authors) replaceDemand(turn, framework.id, requests.demand ?? []);
  replaceBudgets(turn.state, framework.id, requests.budgets ?? []);
  replaceSettings(turn.state, framework, requests);
}

/**
 * A built-in framework claims with the rights of each definition's author. Work that could not be
 * launched holds and preempts nothing, and does not fail the other authors' claims.
 */
function permitted(
  { state, authors = [] }: Turn,
  { roles, principal }: FrameworkRow,
  requests: sharing.Requests,
): sharing.Requests {
  const rightsOf = ({ role }: sharing.Claim, at: number): Identity | undefined => {
    const author = roles.includes(role) ? authors[at] : undefined;
    const rights = author && authorInRole(state, author, role);
    return rights?.ok ? rights.value : undefined;
  };
  const claims = requests.claims?.filter((claim, at) => {
    const rights = rightsOf(claim, at);
    if (rights === undefined || !claim.user) return rights !== undefined;
    const caller = { ...rights, value: rights.value ?? principal };
    return userRefusal(state.tables, caller, claim.user) === undefined;
  });
  const every_agent = requests.every_agent?.filter((claim, at) => {
    const rights = rightsOf(claim, (requests.claims?.length ?? 0) + at);
    return rights !== undefined && mayPassQueue(state, rights);
  });
  const before = (requests.claims?.length ?? 0) + (requests.every_agent?.length ?? 0);
  const demand = requests.demand?.filter((claim, at) => rightsOf(claim, before + at));
  const keep = requests.keep?.filter(({ role }) => roles.includes(role));
  const backfill_roles = requests.backfill_roles?.filter((role) => roles.includes(role));
  return { ...requests, claims, every_agent, demand, keep, backfill_roles };
}

/** The master stores neither authors nor what `permitted` drops, so it needs the lists again. */
export function reportChangedRights(turn: Turn): void {
  const { changes, tables } = turn.state;
  if (!changes.some(({ table }) => table === "acl" || table === "authorLimit")) return;
  const data = new Uint8Array();
  const message = { agent_id: { value: "" }, executor_id: { value: RIGHTS_NOTICE }, data };
  for (const framework of tables.framework.values())
    if (builtInOfPrincipal(framework.principal))
      sendEvent(turn, framework, { type: "MESSAGE", message });
}

/** Without authentication everyone is an operator, unless isolation is strict. */
function mayPassQueue({ tables }: MasterState, caller: Identity): boolean {
  return !isTenant(caller) || (caller.kind === undefined && !strictIsolation(tables));
}

/** Drops the claims and the kept resources that are not in these roles. */
export function dropClaims(state: MasterState, id: FrameworkId, roles: readonly string[]): void {
  for (const claim of state.index.claimsOfFramework(id)) {
    if (!roles.includes(claim.role)) dropClaim(state, claim);
  }
  dropKeeping(state, id, roles);
  dropDemand(state, id, ({ role }) => !roles.includes(role));
}

export function dropRequests(state: MasterState, id: FrameworkId): void {
  dropClaims(state, id, []);
  replaceBudgets(state, id, []);
}

/** Delivered offers stay valid: a framework may drop a claim first and launch afterwards. */
function dropClaim({ tables, index }: MasterState, claim: ClaimRow): void {
  const key = keyOf.claim(claim);
  for (const hold of index.holdsOfClaim(key)) tables.hold.delete(keyOf.hold(hold));
  tables.plan.delete(key);
  tables.claim.delete(key);
}

/** Writes only the rows that change, so dropping the first of a long list costs one row. */
function replaceClaims(turn: Turn, frameworkId: FrameworkId, asked: readonly AskedClaim[]): void {
  const { state, nowMs } = turn;
  const roleOf = new Map(asked.map(({ id, role }) => [id, role]));
  const predecessors = new Map<AskedClaim, ClaimRow>();
  let added = asked.filter(
    ({ id }) => turn.authors && !state.tables.claim.has(claimKey(frameworkId, id)),
  );
  for (const claim of state.index.claimsOfFramework(frameworkId)) {
    if (roleOf.get(claim.id) === claim.role) continue;
    const successor = roleOf.has(claim.id) ? undefined : successorOf(state, claim, added);
    if (successor === undefined) dropClaim(state, claim);
    else {
      predecessors.set(successor, claim);
      added = added.filter((it) => it !== successor);
    }
  }
  const lastPositions = new Map<string, number>();
  for (const claim of asked) {
    const known = state.tables.claim.get(claimKey(frameworkId, claim.id));
    const last = lastPositions.get(claim.role);
    const position = Math.max(known?.position ?? 0, (last ?? -1) + 1);
    lastPositions.set(claim.role, position);
    const sent: ClaimRow = {
      seq: known?.seq ?? newSeq(state),
      ...stillNarrowed(state, { ...claim, frameworkId }, known),
      position,
      createdMs: known?.createdMs ?? nowMs,
      ticket: known?.ticket ?? (last === undefined ? newSeq(state) : undefined),
      ...(known?.turn && { turn: known.turn }),
    };
    const predecessor = predecessors.get(claim);
    const row = predecessor ? succeed(turn, predecessor, sent) : sized(state, sent, known);
    if (predecessor) dropClaim(state, predecessor);
    if (known === undefined || !isSameRow(known, row)) state.tables.claim.put(row);
    if (known !== undefined) countLaunched(state, row, known);
  }
}

/** A lower count confirms that many of the served instances. */
function countLaunched({ tables, claims }: MasterState, claim: ClaimRow, known: ClaimRow): void {
  // A claim that was cut to a guarantee grows once that is used, although it asks for fewer.
  const fewer = Math.max(known.count - claim.count, askedOf(known).count - askedOf(claim).count);
  const plan = tables.plan.get(keyOf.claim(claim));
  if (plan === undefined || plan.served === 0 || fewer <= 0) return;
  const served = Math.max(0, plan.served - fewer);
  tables.plan.put({ ...plan, served, servedMs: served > 0 ? plan.servedMs : undefined });
  claims.toRecount.add(keyOf.claim(claim));
}

function replaceBudgets(
  state: MasterState,
  frameworkId: FrameworkId,
  budgets: readonly sharing.Budget[],
): void {
  const { budget: table } = state.tables;
  const keys = new Set(budgets.map(({ key }) => key));
  for (const row of state.index.budgetsOfFramework(frameworkId)) {
    if (!keys.has(row.key)) table.delete(keyOf.budget(row));
  }
  for (const { key, keep } of budgets) {
    const known: BudgetRow | undefined = table.get(claimKey(frameworkId, key));
    if (known?.keep !== keep)
      table.put({ seq: known?.seq ?? newSeq(state), frameworkId, key, keep });
  }
}

function replaceSettings(
  { tables }: MasterState,
  framework: FrameworkRow,
  { backfill_roles = [], wants_notice = false }: sharing.Requests,
): void {
  const { backfillRoles = [], wantsNotice = false, ...rest } = framework;
  const roles = [...new Set(backfill_roles)].sort();
  if (wantsNotice === wants_notice && roles.join(" ") === backfillRoles.join(" ")) return;
  tables.framework.put({
    ...rest,
    ...(roles.length > 0 && { backfillRoles: roles }),
    ...(wants_notice && { wantsNotice: true }),
  });
}
