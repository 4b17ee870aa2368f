/**
 * Lets the priorities of a team's subroles decide which of its tasks are preempted, but not whether
 * another team's are preempted instead.
 */

import { topRole } from "../../resources/roles.ts";
import { type Choice, chooseVictims, type Shortage } from "../preemption/victims.ts";
import type { MasterState } from "../state/state.ts";
import { type Candidate, ranksOf } from "./candidates.ts";

/** Chooses without those priorities, and then lets each team that has any exchange its victims. */
export function chooseByTeam(
  state: MasterState,
  shortage: Shortage<Candidate>,
): Choice<Candidate> | undefined {
  let choice = chooseVictims(shortage);
  if (choice === undefined) return undefined;
  const roles = new Set(shortage.units.map(({ role }) => role));
  const ranks = new Map(Array.from(roles, (role) => [role, ranksOf(state, role)[1]]));
  const count = countIn(choice);
  for (const team of new Set([...roles].filter((role) => ranks.get(role)).map(topRole))) {
    const isOwn = ({ role }: Candidate): boolean => topRole(role) === team;
    if (!choice.victims.some(isOwn)) continue;
    const units: RankedCandidate[] = [
      ...choice.victims.filter((it) => !isOwn(it)).map((it) => ranked(it, -Number.MAX_VALUE)),
      ...shortage.units
        .filter(isOwn)
        .map((it) => ranked(it, it.priority + (ranks.get(it.role) ?? 0))),
    ];
    const better = chooseVictims({ ...shortage, units, count, acceptsFewer: false });
    if (better) choice = { ...better, victims: better.victims.map(({ original }) => original) };
  }
  return choice;
}

/** How many instances the choice makes room for. */
export function countIn({ places }: Choice<Candidate>): number {
  return [...places.values()].reduce((sum, each) => sum + each, 0);
}

type RankedCandidate = Candidate & { readonly original: Candidate };

function ranked(original: Candidate, priority: number): RankedCandidate {
  return { ...original, priority, original };
}
