/**
 * Compares the people of one role, so that one with large tasks can catch up (`catch-up.ts`). The
 * runs framework decides whose turn it is, but only holds can make room for a large task.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { addQuantities, quantitiesOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { groupBy, groupsOf } from "../../std/groups.ts";
import { dominantShare } from "../facts/role.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

/** Lasts while no task starts or ends. */
export class Colleagues {
  readonly #state: MasterState;
  /** The tasks of runs, by role. */
  #tasks: ReadonlyMap<string, readonly TaskRow[]> | undefined;

  constructor(state: MasterState) {
    this.#state = state;
  }

  /**
   * Returns a test of whether the claim's person, even with `extra`, uses less than a colleague.
   */
  lagOf(claim: ClaimRow): (extra: Quantities) => boolean {
    const { tables, index, allocation, claims } = this.#state;
    const { principal } = tables.framework.get(claim.frameworkId) ?? {};
    if (builtInOfPrincipal(principal) !== "runs") return () => false;
    this.#tasks ??= groupBy(
      index.tasksOfFramework(claim.frameworkId).filter(holdsResources),
      ({ role }) => role,
    );
    const tasks = this.#tasks.get(claim.role) ?? [];
    claims.work -= tasks.length >> 2;
    const isOwn = ({ author, user }: TaskRow): boolean =>
      author === claim.author && user === claim.user;
    const others = groupsOf(
      tasks.filter((it) => !isOwn(it)),
      (it) => `${it.author}\n${it.user}`,
    );
    if (others.length === 0) return () => false;
    const useOf = (own: readonly TaskRow[]) =>
      quantitiesOf(own.flatMap((it) => allocation.counted(it).resources));
    const shareOf = (use: Quantities): number => dominantShare(use, allocation.total).share;
    const [own, most] = [useOf(tasks.filter(isOwn)), Math.max(...others.map(useOf).map(shareOf))];
    return (extra) => shareOf(addQuantities(own, extra)) < most;
  }
}
