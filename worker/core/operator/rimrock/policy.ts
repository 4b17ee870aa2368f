/** The calls that set the allocation policy, and the limit for each person in a role. */

import { builtInOfPrincipal } from "../../../api/built-ins.ts";
import type { CallError } from "../../../api/master-errors.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import type { Quantities } from "../../../resources/resource.ts";
import { checkRole } from "../../../resources/roles.ts";
import { defined } from "../../../std/assert.ts";
import { nearest } from "../../../std/nearest.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { isPolicyName, policies } from "../../allocator/policies/index.ts";
import { sendPeopleTerms } from "../../framework/built-in.ts";
import { rescindOffer } from "../../offer/offer.ts";
import { liftFilters } from "../../offer/refuse.ts";
import { readResources } from "../../request/validate.ts";
import type { ClusterRow } from "../../state/rows.ts";
import { authorized, carryOut, type Turn } from "../../state/turn.ts";
import { putRole } from "../weights.ts";

const YEAR_SECONDS = 365 * 86_400;
/** A shorter memory would change the order between any two offers. */
const HALF_LIFE_SECONDS_MIN = 60;

type Setting = Pick<ClusterRow, "policy" | "sharing">;

export function setPolicy(turn: Turn, { set_policy: call }: rimrock.Call): void {
  carryOut(turn, checkPolicy(call ?? { policy: "" }), (setting) => {
    const { cluster, offer } = turn.state.tables;
    const row = defined(cluster.get("cluster"), "RESTARTED came before every other input");
    if (row.policy === setting.policy && isSameJson(row.sharing, setting.sharing)) return;
    cluster.put({ ...row, ...setting });
    // The new policy makes the offers again in the same turn.
    for (const outstanding of [...offer.values()]) rescindOffer(turn, outstanding);
    if (row.sharing?.halfLifeMs !== setting.sharing?.halfLifeMs) reportToRuns(turn);
  });
}

function checkPolicy(call: rimrock.SetPolicy): Result<Setting, CallError> {
  const { policy, reclaim_after_seconds, min_run_time_seconds, half_life_seconds } = call;
  const known = Object.keys(policies);
  if (!isPolicyName(policy))
    return err({ code: "POLICY_UNKNOWN", policy, known, meant: nearest(policy, known) });
  const invalid = (field: string, problem: string): Result<never, CallError> =>
    err({ code: "POLICY_SETTING_INVALID", field, problem });
  for (const [field, seconds, least] of [
    ["reclaim_after_seconds", reclaim_after_seconds, 0],
    ["min_run_time_seconds", min_run_time_seconds, 0],
    ["half_life_seconds", half_life_seconds, HALF_LIFE_SECONDS_MIN],
  ] as const) {
    if (seconds !== undefined && !(seconds >= least && seconds <= YEAR_SECONDS))
      return invalid(field, `is ${seconds}; use ${least} seconds to one year, or omit it`);
  }
  if (min_run_time_seconds !== undefined && reclaim_after_seconds === undefined)
    return invalid("min_run_time_seconds", "applies only together with reclaim_after_seconds");
  if (reclaim_after_seconds === undefined && half_life_seconds === undefined)
    return ok({ policy, sharing: undefined });
  const msOf = (seconds?: number) => (seconds === undefined ? undefined : thousandthsOf(seconds));
  const sharing = {
    reclaimAfterMs: msOf(reclaim_after_seconds),
    minRunMs: msOf(min_run_time_seconds),
    halfLifeMs: msOf(half_life_seconds),
  };
  return ok({ policy, sharing });
}

export function setPersonLimit(turn: Turn, { set_person_limit: call }: rimrock.Call): void {
  const { role = "", limits = {} } = call ?? {};
  carryOut(turn, checkPersonLimit(turn, role, limits), (personLimit) => {
    putRole(turn.state, role, { personLimit });
    reportToRuns(turn);
  });
}

function checkPersonLimit(
  turn: Turn,
  role: string,
  limits: Readonly<Record<string, number>>,
): Result<Quantities | undefined, CallError> {
  const problem = checkRole(role);
  if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
  const names = Object.keys(limits);
  // A claim omits what it has none of, but a limit of 0 forbids it.
  const raised = Object.fromEntries(
    names.map((it) => [it, limits[it] === 0 ? 1 : (limits[it] ?? 0)]),
  );
  const read = names.length > 0 ? readResources(raised) : ok(undefined);
  if (!read.ok) return err({ code: "PERSON_LIMIT_INVALID", role, problem: read.error });
  const amounts = names.sort().map((name) => [name, thousandthsOf(limits[name] ?? 0)]);
  const limit = names.length > 0 ? Object.fromEntries(amounts) : undefined;
  return authorized(turn, { type: "UPDATE_QUOTA", roles: [role] }, limit);
}

/** `abs` normalizes -0, which would not survive being stored. */
function thousandthsOf(amount: number): number {
  return Math.abs(Math.round(amount * 1_000));
}

function reportToRuns(turn: Turn): void {
  for (const framework of turn.state.tables.framework.values()) {
    if (builtInOfPrincipal(framework.principal) !== "runs") continue;
    sendPeopleTerms(turn, framework);
    liftFilters(turn, framework.id, framework.roles);
  }
}
