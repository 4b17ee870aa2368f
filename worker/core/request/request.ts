/** REQUEST replaces a framework's claims, budgets and settings for sharing, or changes nothing. */

import type { FrameworkId } from "../../protocol/ids.ts";
import type * as sharing from "../../protocol/rimrock/sharing.ts";
import { authorInRole } from "../facts/authors.ts";
import type { BudgetRow, ClaimRow } from "../state/claim-rows.ts";
import { countFor } from "../state/counters.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { refuse, reply, type Turn } from "../state/turn.ts";
import { sized } from "./size.ts";
import { type AskedClaim, validateRequests } from "./validate.ts";

/** Without `sent`, the call is ignored, as in Mesos. */
export function request(
  turn: Turn,
  framework: FrameworkRow,
  sent: sharing.Requests | undefined,
): void {
  const requests = sent && turn.authors ? permitted(turn, framework, sent) : sent;
  const claims = requests && validateRequests(turn.state, framework, requests);
  if (claims?.ok === false) {
    refuse(turn, { code: "REQUEST_INVALID", problem: claims.error });
    return;
  }
  reply(turn, { type: "ACCEPTED" });
  countFor(turn, framework.id, "calls", "REQUEST");
  if (requests === undefined || claims === undefined) return;
  replaceClaims(turn, framework.id, claims.value);
  replaceBudgets(turn.state, framework.id, requests.budgets ?? []);
  replaceSettings(turn.state, framework, requests);
}

/**
 * A built-in framework claims with the rights of each definition's author. Work that could not be
 * launched holds and preempts nothing, and does not fail the other authors' claims.
 */
function permitted(
  { state, authors = [] }: Turn,
  { roles }: FrameworkRow,
  requests: sharing.Requests,
): sharing.Requests {
  const claims = requests.claims?.filter(({ role }, at) => {
    const author = authors[at];
    return author !== undefined && roles.includes(role) && authorInRole(state, author, role).ok;
  });
  const backfill_roles = requests.backfill_roles?.filter((role) => roles.includes(role));
  return { ...requests, claims, backfill_roles };
}

/** Keeps the claims in these roles only. */
export function dropClaims(state: MasterState, id: FrameworkId, kept: readonly string[]): void {
  for (const claim of state.index.claimsOfFramework(id)) {
    if (!kept.includes(claim.role)) dropClaim(state, claim);
  }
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
  for (const claim of state.index.claimsOfFramework(frameworkId)) {
    if (roleOf.get(claim.id) !== claim.role) dropClaim(state, claim);
  }
  const lastPositions = new Map<string, number>();
  for (const claim of asked) {
    const known = state.tables.claim.get(claimKey(frameworkId, claim.id));
    const last = lastPositions.get(claim.role);
    const position = Math.max(known?.position ?? 0, (last ?? -1) + 1);
    lastPositions.set(claim.role, position);
    const row: ClaimRow = {
      seq: known?.seq ?? newSeq(state),
      frameworkId,
      ...sized(state, claim),
      position,
      createdMs: known?.createdMs ?? nowMs,
      ticket: known?.ticket ?? (last === undefined ? newSeq(state) : undefined),
      ...(known?.turn && { turn: known.turn }),
    };
    if (known === undefined || !isSame(known, row)) state.tables.claim.put(row);
    if (known !== undefined) countLaunched(state, row, known.count - row.count);
  }
}

/** Compares field by field, because a stored row may have them in another order. */
function isSame(a: ClaimRow, b: ClaimRow): boolean {
  const text = (row: ClaimRow): string =>
    JSON.stringify(
      Object.entries(row)
        .filter(([, value]) => value !== undefined)
        .sort(([x], [y]) => (x < y ? -1 : 1)),
    );
  return text(a) === text(b);
}

/** A lower count confirms that many of the served instances. */
function countLaunched({ tables }: MasterState, claim: ClaimRow, fewer: number): void {
  const plan = tables.plan.get(keyOf.claim(claim));
  if (plan === undefined || plan.served === 0 || fewer <= 0) return;
  const served = Math.max(0, plan.served - fewer);
  tables.plan.put({ ...plan, served, servedMs: served > 0 ? plan.servedMs : undefined });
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
