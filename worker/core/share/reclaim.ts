/**
 * What a claim may take back because its role is below its fair share
 * (docs/internals/claims.md#reclaiming). The fair share works like a lent guarantee.
 *
 * 1. The claim's role stays within its fair share, at every level below the parent that it shares
 *    with its victims.
 * 2. Each victim lies above the fair share at every such level, and a service only if the services
 *    do.
 * 3. No victim's loss puts its role behind the claim's role.
 */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import { addQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import type { Change } from "../../std/table.ts";
import { arrivingBeside, awaitedBeside, collectedBeside, isOwed } from "../facts/claim.ts";
import { countedSizeOf, wantsGpus } from "../facts/gpus.ts";
import { noticeOf } from "../facts/role.ts";
import { type Holder, holdsResources } from "../facts/task.ts";
import type { ClaimRow, PlanRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { type Branch, FairShares, feasibleClaims, partsOf } from "./fair-shares.ts";

type Claiming = Pick<ClaimRow, "role" | "resources" | "together" | "count" | "reclaims"> &
  Partial<Pick<ClaimRow, "frameworkId" | "id">> & {
    /** What colleagues have collected does not count against the claim (`collectedBeside`). */
    readonly ignoresHolds?: true;
  };

export interface Bounds {
  readonly excess: Map<string, Quantities>;
  /** Like `excess`, but only if the claim can keep to it. */
  readonly preferred: Map<string, Quantities>;
  readonly spare: Map<string, number>;
  /** How many instances the claim gains. */
  readonly count: number;
}

/** What the changes of these tables can outdate. */
const INPUTS = new Set([
  "task",
  "executor",
  "kept",
  "claim",
  "framework",
  "agent",
  "role",
  "pastUse",
]);
/** A turn has one array of Changes, so an entry lasts for one turn at most. */
const known = new WeakMap<
  readonly Change[],
  { readonly fairShares: FairShares; readonly backlogs: object; read: number }
>();

export function fairSharesOf({ tables, allocation, changes, claims }: MasterState): FairShares {
  const [last, { backlogs }] = [known.get(changes), claims];
  if (last?.backlogs === backlogs && !changes.slice(last.read).some(isInput)) {
    last.read = changes.length;
    return last.fairShares;
  }
  // Without claims the planner does not run, so nothing would let these lapse.
  const withdrawn = (tables.claim.size > 0 ? backlogs : [])
    .map(({ claim }) => claim)
    .filter((claim) => !tables.claim.has(keyOf.claim(claim)));
  const fairShares = new FairShares({
    total: allocation.total,
    use: allocation.roleUse().byRole(),
    claims: [...feasibleClaims(tables), ...withdrawn],
    roles: tables.role,
    pastUse: tables.pastUse,
  });
  known.set(changes, { fairShares, backlogs, read: changes.length });
  return fairShares;
}

function isInput({ table, before, after }: Change): boolean {
  if (table !== "plan") return INPUTS.has(table);
  // The table name determines the row type.
  const [old, now] = [before as PlanRow | undefined, after as PlanRow | undefined];
  return old?.obstacle?.type !== now?.obstacle?.type || !old?.declines !== !now?.declines;
}

/** Undefined unless the claim's role has been below its fair share for as long as it must wait. */
export function reclaimOf(
  state: MasterState,
  claim: Claiming,
  terms?: Pick<Claiming, "ignoresHolds">,
): Reclaim | undefined {
  const { belowDue } = state.tables;
  return claim.reclaims || (belowDue.size > 0 && belowDue.get(claim.role)?.isReclaiming)
    ? gapOf(state, terms ? { ...claim, ...terms } : claim)
    : undefined;
}

/**
 * Undefined unless an instance fits into the fair share, and preemptible work is above another's.
 */
export function gapOf(state: MasterState, claim: Claiming): Reclaim | undefined {
  const fairShares = fairSharesOf(state);
  const parents = [fairShares.root, ...fairShares.branchesOf(claim.role)];
  const chosen = chosenDepthOf(state, claim);
  const levels = [...parents.entries()].sort(
    ([a], [b]) => Number(b === chosen) - Number(a === chosen),
  );
  for (const [common, { children }] of levels) {
    if (children.size < 2) continue;
    const reclaim = new Reclaim(state, claim, common);
    if (reclaim.instances >= (claim.together ? claim.count : 1) && reclaim.hasRival())
      return reclaim;
  }
  return undefined;
}

/** A claim stays with the rivals among which it has found victims, until it has their room. */
function chosenDepthOf(state: MasterState, { frameworkId, id }: Claiming): number | undefined {
  if (frameworkId === undefined || id === undefined) return undefined;
  const { claims, index } = state;
  const [key, trial] = [claimKey(frameworkId, id), claims.reclaimTrial];
  if (trial?.key === key) return trial.depth;
  const isUnderWay = index.hasVictims(key) || isOwed(state, key);
  return isUnderWay ? claims.precedences.get(key)?.reclaimsAt : undefined;
}

/** Whether an instance fits into the role's fair share, even if no task could be reclaimed. */
export function fitsFairShare(state: MasterState, claim: Claiming): boolean {
  return instancesInFairShare(state, claim) >= (claim.together ? claim.count : 1);
}

export function instancesInFairShare(state: MasterState, claim: Claiming): number {
  return new Reclaim(state, claim, 0).instances;
}

export class Reclaim {
  /** How many instances fit into the role's fair share. */
  readonly instances: number;
  /** How many levels of the role tree the claim shares with its victims. */
  readonly common: number;
  readonly #state: MasterState;
  readonly #claim: Claiming;
  readonly #fairShares: FairShares;
  readonly #own: readonly Branch[];
  /**
   * `common` for `FairShares.of`, or 0 while another team is taking back the excess of this one.
   */
  readonly #dividedAt: number;
  readonly #size: Quantities;
  /** The claim's role is measured in these kinds. GPU work is measured in GPUs alone. */
  readonly #kinds: readonly string[];
  readonly #dominants = new Map<Branch | undefined, string>();

  constructor(state: MasterState, claim: Claiming, common: number) {
    this.#state = state;
    this.#claim = claim;
    this.#fairShares = fairSharesOf(state);
    this.#own = this.#fairShares.branchesOf(claim.role);
    this.common = common;
    const parent = this.#own[common - 1];
    const isContested = parent && state.tables.belowDue.rows().some((it) => !isIn(parent, it.role));
    this.#dividedAt = isContested ? 0 : common;
    const { [GPU_SHARE]: _, ...size } = countedSizeOf(state, claim);
    this.#size = size;
    this.#kinds = wantsGpus(claim) ? ["gpus"] : Object.keys(size);
    const { frameworkId, id, ignoresHolds } = claim;
    const collected =
      frameworkId && id && !ignoresHolds ? collectedBeside(state, claimKey(frameworkId, id)) : {};
    const gaps = this.#levelsOf(this.#own).flatMap((branches) =>
      this.#kinds.map(
        (kind) =>
          (this.#gapOf(branches, kind) - quantityOf(collected, kind)) /
          quantityOf(this.#size, kind),
      ),
    );
    // A role that the tree lacks has no claim yet.
    const isKnown = this.#own.length === partsOf(claim.role).length;
    this.instances = isKnown ? Math.floor(Math.min(...gaps)) || 0 : 0;
  }

  /** Whether the role is a rival at this level, and has the same priority. */
  isRival(role: string): boolean {
    const theirs = this.#fairShares.branchesOf(role);
    const at = this.common;
    const isSibling =
      theirs[at] !== this.#own[at] && (at === 0 || theirs[at - 1] === this.#own[at - 1]);
    return isSibling && this.#priorityOf(theirs[at]) === this.#priorityOf(this.#own[at]);
  }

  /** Whether the claim's role uses a smaller part of its fair share than `role`. */
  isBehind(role: string): boolean {
    const theirs = this.#fairShares.branchesOf(role).slice(0, this.common + 1);
    const { use = {}, wanted } = theirs[this.common] ?? {};
    return this.#kinds.some((kind) => {
      const ratio = quantityOf(use, kind) / Math.max(1, this.#protectedOf(theirs, kind));
      // Without a claim, a role's fair share equals its use until that reaches its weighted part.
      return ratio > (wanted?.has(kind) ? this.#ratioAfter(0, kind) : 1);
    });
  }

  /** Whether the next task of `role`, which has one of these sizes, would exceed its fair share. */
  exceedsFairShare(role: string, sizes: readonly Quantities[]): boolean {
    const theirs = this.#fairShares.branchesOf(role).slice(0, this.common + 1);
    const { use = {}, wanted } = theirs[this.common] ?? {};
    return this.#kinds.some((kind) => {
      const left = this.#protectedOf(theirs, kind) - quantityOf(use, kind);
      // Without a claim, a role's fair share grows with its use, up to its weighted part.
      if (!wanted?.has(kind)) return left < 0;
      return left <= 0 || (sizes.length > 0 && sizes.every((it) => quantityOf(it, kind) > left));
    });
  }

  /** Victims that are being stopped still count, so that the claim keeps its size meanwhile. */
  hasRival(): boolean {
    const parent = this.#own[this.common - 1] ?? this.#fairShares.root;
    const above = this.#own.slice(0, this.common);
    const hasVictims = (branches: readonly Branch[], { path, children, use }: Branch): boolean =>
      Object.keys(this.#size).some(
        (kind) => quantityOf(use, kind) > this.#protectedOf(branches, kind),
      ) &&
      (children.size === 0
        ? noticeOf(this.#state.tables.role, path.slice(0, -2)) !== undefined
        : [...children.values()].some((it) => hasVictims([...branches, it], it)));
    const own = this.#own[this.common];
    return [...parent.children.values()].some(
      (it) =>
        it !== own &&
        this.#priorityOf(it) === this.#priorityOf(own) &&
        hasVictims([...above, it], it),
    );
  }

  /**
   * States rules 2 and 3 for `chooseVictims`: adds the role's bounds to `excess` and `spare`, and
   * returns what a unit of that role, which uses `used`, takes from them.
   */
  bound(
    unit: { readonly role: string; readonly used: Quantities; readonly isEndless: boolean },
    { excess, preferred, spare, count }: Bounds,
  ): { readonly consumes: Map<string, Quantities>; readonly disrupts: Map<string, number> } {
    const levels = this.#levelsOf(this.#fairShares.branchesOf(unit.role));
    const [top = [], subrole] = levels;
    const keyOf = (what: string, branches: readonly Branch[]) => `${what} ${branches.at(-1)?.path}`;
    const gpus = quantityOf(unit.used, "gpus");
    const isForGpus = gpus > 0 && this.#hasRightOnlyToGpus(count);
    const used = isForGpus ? { gpus } : unit.used;
    const consumes = new Map<string, Quantities>();
    const limit = (what: string, branches: readonly Branch[], use: () => Quantities): void => {
      const key = keyOf(what, branches);
      if (!excess.has(key)) excess.set(key, this.#excessOf(branches, use()));
      consumes.set(key, used);
    };
    for (const branches of levels) limit("due", branches, () => this.#stayingIn(branches));
    if (unit.isEndless) limit("services", top, () => top.at(-1)?.lasting ?? {});
    if (subrole && top.at(-1)?.children.size !== 1) {
      const key = keyOf("part", subrole);
      if (!preferred.has(key)) preferred.set(key, this.#excessWithinTeam(subrole, count));
      consumes.set(key, used);
    }
    const dominant = this.#dominants.get(top.at(-1)) ?? this.#dominantIn(top);
    this.#dominants.set(top.at(-1), dominant);
    const kind = isForGpus ? "gpus" : dominant;
    const floor = keyOf(`floor of ${kind}`, top);
    if (!spare.has(floor)) {
      // Between a task's end and its successor's launch, the role only seems to be further behind.
      const isOwn = (role: string): boolean => isIn(this.#own[this.common], role);
      const arriving = arrivingBeside(this.#state, this.#claim, isOwn);
      const least =
        this.#ratioAfter(count, kind, arriving) *
        this.#fairShares.of(top, kind, this.#dividedAt).most;
      spare.set(floor, quantityOf(this.#stayingIn(top), kind) - Math.floor(least));
    }
    return { consumes, disrupts: new Map([[floor, quantityOf(unit.used, kind)]]) };
  }

  /**
   * A role's CPUs are no reason to stop its GPU work while GPUs are what the claim lacks. Nor are
   * they if the claim's role would exceed its own share of them, since the victim could retaliate.
   */
  #hasRightOnlyToGpus(count: number): boolean {
    if (this.#idleGpus() < count * quantityOf(this.#size, "gpus")) return true;
    const own = this.#own.slice(0, this.common + 1);
    return Object.entries(this.#size).some(([kind, each]) => this.#gapOf(own, kind) < count * each);
  }

  /** A subrole that fell below its part of what its team keeps would reclaim from its sibling. */
  #excessWithinTeam(branches: readonly Branch[], count: number): Quantities {
    const siblings = [...(branches.at(-2)?.children.values() ?? [])];
    if (new Set(siblings.map((it) => this.#priorityOf(it))).size > 1) return {};
    const [own, team] = [this.#stayingIn(branches), this.#stayingIn(branches.slice(0, -1))];
    return Object.fromEntries(
      Object.entries(this.#size).map(([kind, each]) => {
        const kept = quantityOf(team, kind) - count * each;
        const { plain } = this.#fairShares.of(branches, kind, this.common + 1, kept);
        return [kind, quantityOf(own, kind) - plain];
      }),
    );
  }

  /** For each level below the common parent, the branches from the top down to it. */
  #levelsOf(branches: readonly Branch[]): readonly (readonly Branch[])[] {
    return branches.map((_, at) => branches.slice(0, at + 1)).slice(this.common);
  }

  /** Past use does not protect a rival's subroles, or together they would keep more than it may. */
  #protectedOf(branches: readonly Branch[], kind: string): number {
    const { most, plain } = this.#fairShares.of(branches, kind, this.#dividedAt);
    return branches.length > this.common + 1 ? plain : most;
  }

  #priorityOf(branch: Branch | undefined): number {
    return this.#state.tables.role.get(branch?.path ?? "")?.priority ?? 0;
  }

  /** What is being freed for the role's other claims counts as used. */
  #gapOf(branches: readonly Branch[], kind: string): number {
    const branch = branches.at(-1);
    const awaited = awaitedBeside(this.#state, this.#claim, (role) => isIn(branch, role));
    const { least } = this.#fairShares.of(branches, kind, this.#dividedAt);
    return least - quantityOf(branch?.use ?? {}, kind) - quantityOf(awaited, kind);
  }

  /** Once all preemptions are over, and without the work that yields to every claim anyway. */
  #stayingIn(branches: readonly Branch[]): Quantities {
    const { index, tables } = this.#state;
    const branch = branches.at(-1);
    const awaited = awaitedBeside(
      this.#state,
      this.#claim,
      (role, key) => isIn(branch, role) && isOwed(this.#state, key),
    );
    const staying: Record<string, number> = { ...addQuantities(branch?.use ?? {}, awaited) };
    for (const key of new Set([...index.victimKeys, ...index.spareKeys])) {
      const task = tables.task.get(key);
      if (!task || !holdsResources(task) || !isIn(branch, task.role)) continue;
      for (const [kind, amount] of Object.entries(this.#usedBy(task)))
        staying[kind] = quantityOf(staying, kind) - amount;
    }
    return staying;
  }

  #usedBy(holder: Holder): Quantities {
    const { resources } = this.#state.allocation.counted(holder);
    return quantitiesOf(resources.filter(({ revocable }) => !revocable));
  }

  #excessOf(branches: readonly Branch[], use: Quantities): Quantities {
    return Object.fromEntries(
      Object.keys(this.#size).map((kind) => [
        kind,
        quantityOf(use, kind) - this.#protectedOf(branches, kind),
      ]),
    );
  }

  /**
   * Of the kinds that the claim needs, the one in which the branch stays above its fair share the
   * longest, while the subrole that is furthest above its own loses tasks.
   */
  #dominantIn(branches: readonly Branch[]): string {
    const kinds = Object.keys(this.#size);
    const useOf = (of: readonly Branch[], kind: string) => quantityOf(of.at(-1)?.use ?? {}, kind);
    const excessOf = (of: readonly Branch[], kind: string, loser = of): number =>
      (useOf(of, kind) - this.#protectedOf(of, kind)) / Math.max(1, useOf(loser, kind));
    const [first] = Array.from(branches.at(-1)?.children.values() ?? [], (it) => [...branches, it])
      .map((loser) => ({ loser, excess: Math.max(...kinds.map((it) => excessOf(loser, it))) }))
      .sort((a, b) => b.excess - a.excess);
    const lastsFor = (kind: string): number => excessOf(branches, kind, first?.loser);
    return kinds.reduce((a, b) => (lastsFor(b) > lastsFor(a) ? b : a));
  }

  #idleGpus(): number {
    let idle = quantityOf(this.#state.allocation.total, "gpus");
    for (const { use } of this.#fairShares.root.children.values()) idle -= quantityOf(use, "gpus");
    return idle;
  }

  /**
   * The part of its fair share that the claim's branch uses once so many instances have started.
   * The kind that is taken from the victim counts too, or the victim could take it back on the same
   * ground.
   */
  #ratioAfter(count: number, taken: string, arriving: Quantities = {}): number {
    const own = this.#own.slice(0, this.common + 1);
    const ratios = [...this.#kinds, taken].map((kind) => {
      const more = quantityOf(arriving, kind) + count * quantityOf(this.#size, kind);
      const use = quantityOf(own.at(-1)?.use ?? {}, kind) + more;
      return use / Math.max(1, this.#fairShares.of(own, kind, this.#dividedAt).least);
    });
    return Math.min(1, Math.max(...ratios));
  }
}

function isIn(branch: Branch | undefined, role: string): boolean {
  return branch !== undefined && `${role}/./`.startsWith(`${branch.path}/`);
}
