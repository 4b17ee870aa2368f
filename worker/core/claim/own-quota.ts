/**
 * A limit protects other teams from a team, and not the team from its own priorities. So a claim
 * at its role's limit may preempt the role's other work, even where there is room.
 */

import { addQuantities, meteredIn, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import type { Holder } from "../facts/task.ts";
import { leavingIn, unitsIn } from "../preemption/units.ts";
import type { Choice, Shortage } from "../preemption/victims.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Candidate } from "./candidates.ts";
import { chooseByTeam } from "./team-choice.ts";

/** `chooseVictims` treats the quota as the only agent. */
const QUOTA = "quota";

/** What is left of each limit on the claim's resources, once the role's victims have gone. */
function quotaLeft(state: MasterState, claim: ClaimRow): Quantities {
  const top = topRole(claim.role);
  const limits = Object.entries(state.tables.role.get(top)?.quota?.limits ?? {});
  if (limits.length === 0) return {};
  const leaving = [...leavingIn(state)].filter(({ role }) => topRole(role) === top);
  const [size, freed] = [countedSizeOf(state, claim), countedIn(state, leaving)];
  const left = limits
    .filter(([kind]) => quantityOf(size, kind) > 0)
    .map(([kind, limit]) => {
      const used = state.allocation.roleUse().usedBy(top, kind);
      return [kind, limit - used + quantityOf(freed, kind)] as const;
    });
  return Object.fromEntries(left);
}

function countedIn({ allocation }: MasterState, rows: readonly Holder[]): Quantities {
  return meteredIn(rows.flatMap((row) => allocation.counted(row).resources));
}

/** `quotaLeft`, unless `count` instances fit into that. */
export function quotaShort(
  state: MasterState,
  claim: ClaimRow,
  count: number,
): Quantities | undefined {
  const [left, size] = [quotaLeft(state, claim), countedSizeOf(state, claim)];
  const isShort = Object.entries(left).some(([kind, it]) => it < count * quantityOf(size, kind));
  return isShort ? left : undefined;
}

/** The victims that the limit does not need: only the claim's room can justify them. */
export function beyondQuota(
  state: MasterState,
  claim: ClaimRow,
  victims: readonly TaskRow[],
): readonly TaskRow[] {
  const others = victims.filter(({ preemption }) => !preemption?.isForQuota);
  if (others.length === victims.length) return victims;
  const size = countedSizeOf(state, claim);
  const count = claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0);
  let slack = Object.entries(quotaLeft(state, claim)).map(
    ([kind, left]) => [kind, left - count * quantityOf(size, kind)] as const,
  );
  // The oldest have the most work to lose.
  const forQuota = victims.filter((it) => it.preemption?.isForQuota).sort((a, b) => a.seq - b.seq);
  for (const members of unitsIn(forQuota)) {
    const used = countedIn(state, members);
    const after = slack.map(([kind, left]) => [kind, left - quantityOf(used, kind)] as const);
    if (after.some(([, left]) => left < 0)) continue;
    slack = after;
    others.push(...members);
  }
  return others;
}

/** Chooses room and quota together. `own` are the candidates of the claim's top-level role. */
export function chooseWithinQuota(
  state: MasterState,
  claim: ClaimRow,
  shortage: Shortage<Candidate>,
  {
    left,
    size,
    own,
    choose,
  }: {
    readonly left: Quantities;
    readonly size: Quantities;
    readonly own: readonly Candidate[];
    readonly choose: (shortage: Shortage<Candidate>) => Choice<Candidate> | undefined;
  },
): Choice<Candidate> | undefined {
  const top = topRole(claim.role);
  const usedBy = (unit: Candidate): Quantities => unit.consumes.get(top) ?? {};
  const isOwn = (unit: Candidate): boolean => topRole(unit.role) === top;
  // The role's own tasks free both.
  const room = choose({ ...shortage, units: shortage.units.filter(isOwn) }) ?? choose(shortage);
  if (room === undefined) return undefined;
  const taken = new Set(
    room.victims.map(({ members, executors, kept }) => kept ?? members[0] ?? executors[0]),
  );
  const freed = room.victims.reduce((sum, unit) => addQuantities(sum, usedBy(unit)), {});
  const spare = new Map(shortage.spare);
  for (const [key, count] of room.victims.flatMap(({ disrupts }) => [...disrupts]))
    if (spare.has(key)) spare.set(key, (spare.get(key) ?? 0) - count);
  const more = chooseByTeam(state, {
    ...shortage,
    shape: Object.fromEntries(Object.keys(left).map((it) => [it, quantityOf(size, it)])),
    perAgent: Infinity,
    room: new Map([
      [
        QUOTA,
        Object.fromEntries(
          Object.entries(left).map(([kind, it]) => [kind, it + quantityOf(freed, kind)]),
        ),
      ],
    ]),
    units: own
      .filter(({ members, executors, kept }) => !taken.has(kept ?? members[0] ?? executors[0]))
      .map((unit) => ({ ...unit, frees: new Map([[QUOTA, usedBy(unit)]]) })),
    spare,
  });
  return more && { places: room.places, victims: [...room.victims, ...more.victims] };
}
