/** Named sets: exactly one instance for each number below the count. */

import type { Fleet } from "./fleet.ts";
import { createInstance, retire } from "./instances.ts";
import { resume } from "./scale.ts";
import type { Turn } from "./turn.ts";

export function keepMembers(turn: Turn, { target, definition, all, active, leaving }: Fleet): void {
  // A wiped member holds its number until its task has ended.
  const byNumber = new Map(all.map((instance) => [instance.member, instance]));
  for (let member = 0; member < target.count; member++) {
    const known = byNumber.get(member);
    if (known?.goal === "STOPPED") resume(turn, known);
    if (known === undefined) createInstance(turn, definition, { member });
  }
  // The last member leaves first, and alone.
  const surplus = active.filter(({ member = -1 }) => member >= target.count);
  surplus.sort((a, b) => (b.member ?? 0) - (a.member ?? 0));
  for (const instance of leaving.length > 0 ? [] : surplus) {
    retire(turn, instance);
    if (instance.launch !== undefined) return;
  }
}

/** Each member's address, by its number. */
export function memberSites({ target, active }: Fleet) {
  const sites = new Map(active.map(({ member, site }) => [member, site]));
  return Array.from({ length: target.count }, (_, member) => sites.get(member) ?? {});
}
