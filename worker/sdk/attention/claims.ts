/** The claims that need attention: they can never fit, quota blocks them, or they wait long. */

import { claimRef, claimSubject, type ListedClaim } from "../../protocol/records/claims.ts";
import { formatCount, formatSpan } from "../../std/readable.ts";
import type { Get } from "../get.ts";
import { idleText, spareLoads } from "../idle-services.ts";
import type { Concern } from "./concerns.ts";

export const LONG_WAIT_MS = 600_000;
/** Of each kind; the rest share one line. */
const NAMED_MAX = 3;

export async function surveyClaims(get: Get): Promise<readonly ListedClaim[]> {
  try {
    return (await get("GET /claims", {})).claims;
  } catch (error) {
    // An earlier release has no claims.
    if (error instanceof Error && "status" in error && error.status === 404) return [];
    throw error;
  }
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
  return [
    ...concernsOf(impossible, {
      severity: "failed",
      ofOne: () => "cannot be scheduled",
      ofRest: "cannot be scheduled",
    }),
    ...concernsOf(blocked, {
      severity: "waiting",
      ofOne: () => "is waiting for quota",
      ofRest: "cannot start because of quota",
    }),
    ...concernsOf(late, {
      severity: "waiting",
      ofOne: (claim) => `has been waiting for ${formatSpan(waitedMs(claim))}`,
      ofRest: `waited for more than ${formatSpan(LONG_WAIT_MS)}`,
    }),
  ];
}

interface Trouble {
  readonly severity: Concern["severity"];
  readonly ofRest: string;
  ofOne(claim: ListedClaim): string;
}

function concernsOf(claims: readonly ListedClaim[], trouble: Trouble): Concern[] {
  const { severity } = trouble;
  const named = claims.slice(0, NAMED_MAX).map(
    (claim): Concern => ({
      severity,
      what: `${claimSubject(claim)} ${trouble.ofOne(claim)}`,
      why: claim.reason,
      since: claim.since,
      next: "See why",
      command: ["claim", "show", claimRef(claim)],
      about: { kind: "role", id: claim.role },
    }),
  );
  const [next, ...rest] = claims.slice(NAMED_MAX);
  if (next === undefined) return named;
  return named.concat({
    severity,
    what: `${formatCount(rest.length + 1, "more queued item")} ${trouble.ofRest}`,
    why: `Including ${next.name}`,
    next: "Show the queue",
    command: ["claim", "list", "-o", "wide"],
    about: { kind: "role", id: next.role },
  });
}
