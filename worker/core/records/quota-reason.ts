/** Says which quota keeps a claim waiting, and what to do about it. */

import { teamName } from "../../std/first-line.ts";
import { formatAmount, formatResource } from "../../std/readable.ts";
import { shellLine } from "../../std/shell-words.ts";
import type { HoldShortage } from "../claim/shortage.ts";
import type { ClaimObstacle, KeptBack } from "../state/claim-rows.ts";

/** The claim's own role, and which other roles the reader may see. */
export interface Reader {
  readonly role: string;
  seesRole(role: string): boolean;
}

const SEE_QUOTAS = "(see: rimrock team list)";

/** The first line of `quotaReason` and of `shortageReason`. */
export function quotaLine(
  cause: HoldShortage | Extract<ClaimObstacle, { readonly kind: string }>,
  reader: Reader,
): string {
  const { role, kind, wanted } = cause;
  const needs = `Needs ${formatResource(kind, wanted / 1_000)}`;
  if (cause.type !== "QUOTA_LIMIT") {
    if (cause.kept.amount === 0)
      return `${needs}, but services and earlier work leave too little; wait, or add agents.`;
    const keeper = cause.kept.largest.find((it) => reader.seesRole(it.role));
    const whom = keeper ? teamName(keeper.role) : "other teams";
    return `${needs}, but too much is guaranteed to ${whom}; lower that guarantee, or add agents.`;
  }
  const isHidden = isHiddenParent(role, reader);
  const quota = `the quota of ${teamName(role)}`;
  const limit = formatAmount(kind, cause.limit / 1_000);
  return !isHidden && wanted > cause.limit
    ? `${needs}, more than ${quota} (${limit}); ask for less, or raise the quota.`
    : `${needs}, but ${quota}${isHidden ? "" : ` (${limit})`} is in use; stop other work, or raise the quota.`;
}

export function quotaReason(
  obstacle: Extract<ClaimObstacle, { readonly kind: string }>,
  reader: Reader,
): string {
  const { role, kind, wanted, taken } = obstacle;
  const amount = amountOf(kind);
  const size = `Needs ${formatResource(kind, wanted / 1_000)}`;
  const needs = `${size}, but the team '${role}'`;
  const users = `services, reservations and earlier waiting work take ${amount(taken)}`;
  if (obstacle.type === "QUOTA_HEADROOM") {
    const { total, kept } = obstacle;
    const left = Math.max(0, total - taken - kept.amount);
    // Apart, the two amounts would show how much of its guarantee a hidden role uses.
    const isMerged = taken > 0 && unnamedPart(kept, reader) > 0;
    const causes = isMerged
      ? [`quota guarantees and other work take ${amount(taken + kept.amount)}`]
      : [...keptBack(kept, kind, reader), ...(taken > 0 ? [users] : [])];
    return (
      `${needs} may use ${left > 0 ? `only ${amount(left)}` : "none"} of the cluster's ` +
      `${amount(total)}: ${causes.join(", and ")}. ${advice(guaranteeSteps(kept, reader))}`
    );
  }
  if (isHiddenParent(role, reader)) return hiddenLimitReason(size, role);
  const limit = `${needs} has a quota limit of ${amount(obstacle.limit)}`;
  return wanted > obstacle.limit
    ? `${limit}. Request fewer resources, or raise the limit.`
    : `${limit}, of which ${users}. Stop some of that work, or raise the limit ${SEE_QUOTAS}.`;
}

export function shortageReason(shortage: HoldShortage, reader: Reader): string {
  const { role, kind, wanted, held } = shortage;
  const amount = amountOf(kind);
  const needs = `Needs ${formatResource(kind, wanted / 1_000)}${held > 0 ? ` and holds ${amount(held)}` : ""}`;
  if (shortage.type === "QUOTA_LIMIT" && isHiddenParent(role, reader))
    return hiddenLimitReason(needs, role);
  if (shortage.type === "QUOTA_LIMIT")
    return (
      `${needs}, but the team '${role}' has a quota limit of ${amount(shortage.limit)}, of which ` +
      `its other work takes ${amount(shortage.taken)}. Wait for that work to finish, or raise ` +
      `the limit ${SEE_QUOTAS}.`
    );
  const steps = ["wait for other tasks to finish", ...guaranteeSteps(shortage.kept, reader)];
  return `${needs}, but ${keptBack(shortage.kept, kind, reader).join(", and ")}. ${advice(steps)}`;
}

function isHiddenParent(role: string, reader: Reader): boolean {
  return role !== reader.role && !reader.seesRole(role);
}

/** A parent role's figures include the work of other tenants. */
function hiddenLimitReason(needs: string, role: string): string {
  return `${needs}, but the quota limit of the team '${role}' leaves too little. Request fewer resources, or ask an operator to raise the limit.`;
}

/** Hidden roles are summed up, so not even their number shows. */
function keptBack(kept: KeptBack, kind: string, reader: Reader): string[] {
  const amount = amountOf(kind);
  const seen = kept.largest.filter(({ role }) => reader.seesRole(role));
  const rest = unnamedPart(kept, reader);
  return [
    ...seen.map(
      (it) => `the quota guarantee of the team '${it.role}' keeps back ${amount(it.amount)}`,
    ),
    ...(rest > 0 ? [`quota guarantees of other teams keep back ${amount(rest)}`] : []),
  ];
}

function unnamedPart({ amount, largest }: KeptBack, reader: Reader): number {
  return largest.reduce((left, it) => left - (reader.seesRole(it.role) ? it.amount : 0), amount);
}

function guaranteeSteps({ amount, isLent }: KeptBack, { role }: Reader): string[] {
  const command = shellLine(["rimrock", "team", "set", role, "--preemptible", "30s"]);
  return [
    ...(isLent ? [`borrow what is lent by making the team preemptible (${command})`] : []),
    amount > 0 ? `lower the guarantee ${SEE_QUOTAS}` : "stop some of that work",
    "or add agents",
  ];
}

function advice(steps: readonly string[]): string {
  return `${steps.join(", ").replace(/^./, (first) => first.toUpperCase())}.`;
}

function amountOf(kind: string): (thousandths: number) => string {
  return (thousandths) => formatAmount(kind, thousandths / 1_000);
}
