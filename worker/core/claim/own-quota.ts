/**
 * A limit protects other teams from a team, and not the team from its own priorities. So a claim
 * at its role's limit may preempt the role's other work, even where there is room.
 */

import { addQuantities, meteredIn, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { leavingIn } from "../preemption/units.ts";
import { type Choice, chooseVictims, type Shortage } from "../preemption/victims.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Candidate } from "./candidates.ts";

/** `chooseVictims` treats the quota as the only agent. */
const QUOTA = "quota";

/** What the limit leaves once the role's victims have gone. Undefined if `count` instances fit. */
export function quotaShort(
  state: MasterState,
  claim: ClaimRow,
  count: number,
): Quantities | undefined {
  const top = topRole(claim.role);
  const limits = Object.entries(state.tables.role.get(top)?.quota?.limits ?? {});
  if (limits.length === 0) return undefined;
  const leaving = [...leavingIn(state)].filter(({ role }) => topRole(role) === top);
  const freed = meteredIn(leaving.flatMap(({ resources }) => resources));
  const left = limits
    .filter(([kind]) => quantityOf(claim.resources, kind) > 0)
    .map(([kind, limit]) => {
      const used = state.allocation.roleUse().usedBy(top, kind);
      return [kind, limit - used + quantityOf(freed, kind)] as const;
    });
  const isShort = left.some(([kind, it]) => it < count * quantityOf(claim.resources, kind));
  return isShort ? Object.fromEntries(left) : undefined;
}

/** Chooses room and quota together. `own` are the candidates of the claim's top-level role. */
export function chooseWithinQuota(
  claim: ClaimRow,
  shortage: Shortage<Candidate>,
  {
    left,
    own,
    choose,
  }: {
    readonly left: Quantities;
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
  const more = chooseVictims({
    ...shortage,
    shape: Object.fromEntries(Object.keys(left).map((it) => [it, quantityOf(claim.resources, it)])),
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
