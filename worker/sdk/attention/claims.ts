/** The claims that need attention: they can never fit, quota blocks them, or they wait long. */

import {
  type ClaimList,
  claimRef,
  claimSubject,
  type ListedClaim,
} from "../../protocol/records/claims.ts";
import { firstLine, teamLabel } from "../../std/first-line.ts";
import { formatCount, formatSpan } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { idleText, spareLoads } from "../idle-services.ts";
import { type Concern, concern } from "./concerns.ts";

export const LONG_WAIT_MS = 600_000;
/** Of each kind; the rest share one line. */
const NAMED_MAX = 3;

export async function surveyClaims(get: Get): Promise<ClaimList | undefined> {
  try {
    return await get("GET /claims", {});
  } catch (error) {
    // An earlier release has no claims.
    if (error instanceof Error && "status" in error && error.status === 404) return undefined;
    throw error;
  }
}

export function shareConcerns(queue: ClaimList | undefined): Concern[] {
  return (queue?.below_share ?? []).map(({ role: id, since, message: why }) =>
    concern("role.below_share", { id: teamLabel(id) }, { why, since, about: { kind: "role", id } }),
  );
}

export interface IdleCpus {
  /** "run ID" or "job NAME". */
  readonly waiting: string;
  readonly message: string;
}

/** It is a hint and not a concern, for work that lacks nothing but CPUs. */
export async function surveyIdleCpus(
  get: Get,
  claims: readonly ListedClaim[],
): Promise<IdleCpus | undefined> {
  const batch = claims.filter(
    ({ id, together, status }) =>
      /^(?:run|job):/.test(id) && !together && (status === "PENDING" || status === "HOLDING"),
  );
  const cpusOf = ({ resources }: ListedClaim): number => resources.cpus ?? Infinity;
  const [smallest] = batch.sort((a, b) => cpusOf(a) - cpusOf(b));
  const message = smallest && idleText(await spareLoads(get, smallest.resources), cpusOf(smallest));
  return smallest && message ? { waiting: smallest.name, message } : undefined;
}

/** Leaves out the claims of services and jobs that `known` already reports. */
export function claimConcerns(
  claims: readonly ListedClaim[],
  { known, nowMs }: { readonly known: readonly Concern[]; readonly nowMs: number },
): Concern[] {
  const reported = new Set(known.map(({ about }) => "id" in about && `${about.kind} ${about.id}`));
  const news = claims.filter(({ name }) => !reported.has(name));
  const waitedMs = ({ since }: ListedClaim): number => nowMs - Date.parse(since);
  const neverFits = (it: ListedClaim): boolean => it.too_large ?? it.status === "IMPOSSIBLE";
  const impossible = news.filter(neverFits);
  const waiting = news.filter((it) => !neverFits(it));
  const blocked = waiting.filter((it) => it.blocked_by);
  const late = waiting.filter((it) => !it.blocked_by && waitedMs(it) >= LONG_WAIT_MS);
  const named = (
    kind: "impossible" | "quota" | "late",
    claims: readonly ListedClaim[],
  ): Concern[] =>
    claims.slice(0, NAMED_MAX).map((claim) => {
      const { reason, since, role } = claim;
      const why = firstLine(reason);
      const facts = {
        work: claimSubject(claim),
        ref: /^(?:service|job|run) (\S+)$/.exec(claim.name)?.[1] ?? claimRef(claim),
        time: formatSpan(waitedMs(claim)),
      };
      return concern(`claim.${kind}`, facts, { why, since, about: { kind: "role", id: role } });
    });
  return [
    ...named("impossible", impossible),
    ...restOf("claims.impossible", impossible),
    ...named("quota", blocked),
    ...restOf("claims.waiting", blocked, "cannot start because of quota"),
    ...named("late", late),
    ...restOf("claims.waiting", late, `waited for more than ${formatSpan(LONG_WAIT_MS)}`),
  ];
}

function restOf(
  kind: "claims.impossible" | "claims.waiting",
  claims: readonly ListedClaim[],
  wait = "",
): Concern[] {
  const next = claims[NAMED_MAX];
  if (next === undefined) return [];
  const items = formatCount(claims.length - NAMED_MAX, "more queued item");
  const about = { kind: "role", id: next.role } as const;
  return [
    concern(kind, { items, wait, team: next.role }, { why: `Including ${next.name}`, about }),
  ];
}
