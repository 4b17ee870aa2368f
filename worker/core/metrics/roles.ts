/** Per-role allocator metrics in units, not thousandths. A role includes its descendants. */

import type { Sight } from "../../api/rights/actions.ts";
import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { ANY_ROLE, ancestorsOf } from "../../resources/roles.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import { isRegistered } from "../facts/agent.ts";
import { holdsResources } from "../facts/task.ts";
import type { RoleRow, Rows } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { type Metrics, ScalarSums } from "./gauges.ts";

/**
 * Sums for the root and every role that has subscribers, allocations, reservations or settings. The
 * constructor captures the rows, and `addUp` sums them while turns go on.
 */
export class RoleSums {
  readonly #own = new Map<string, RoleAmounts>();
  /** Held resources by framework id. */
  readonly #frameworks = new Map<string, ScalarSums>();
  readonly total = new ScalarSums();
  readonly #filters: ReadonlyMap<string, number>;
  readonly #set: readonly RoleRow[];
  readonly #hiddenFrameworks = new Set<string>();
  readonly #sees: Sight | undefined;
  readonly #rows: { readonly [T in "executor" | "offer" | "task" | "agent"]: readonly Rows[T][] };

  constructor(state: MasterState, seen: MasterState) {
    this.#sees = seen.sees;
    const { framework, executor, offer, role, task, agent } = state.tables;
    this.#filters = state.filters.countByRole();
    this.#set = [...role.values()];
    for (const { name } of this.#set) this.#named(name);
    for (const { id, roles } of framework.values()) {
      if (!seen.tables.framework.has(id)) this.#hiddenFrameworks.add(id);
      this.#frameworks.set(id, new ScalarSums());
      for (const name of roles) this.#named(name).hasFrameworks = true;
    }
    this.#rows = {
      executor: executor.rows(),
      offer: offer.rows(),
      task: task.rows(),
      agent: agent.rows(),
    };
  }

  /** Call once, before reading any sum. */
  *addUp(): Generator<undefined, void> {
    const { executor, offer, agent, task } = this.#rows;
    yield* eachInSteps(executor, (row) => this.#hold(row));
    yield* eachInSteps(offer, (row) => {
      this.#hold(row);
      this.#named(row.role).offered.add(row.resources);
    });
    yield* eachInSteps(agent, (row) => {
      if (isRegistered(row)) this.#addCapacity(row.total);
    });
    yield* eachInSteps(task, (row) => {
      if (holdsResources(row)) this.#hold(row);
      else this.#named(row.role).hasFrameworks = true;
    });
  }

  /** The roles that the caller sees, and `ROOT`. */
  roles(): ReadonlyMap<string, RoleAmounts> {
    return new Map(
      [...withDescendants(this.#own)].filter(
        ([name]) => name === ROOT || isRoleSeen(this.#sees, name),
      ),
    );
  }

  /** The settings of the roles whose quota the caller sees. */
  quotas(): readonly RoleRow[] {
    return this.#set.filter(
      ({ name }) =>
        isRoleSeen(this.#sees, name) && this.#sees?.({ type: "GET_QUOTA", role: name }) !== false,
    );
  }

  /** Allocated or offered. */
  heldBy(frameworkId: string): ScalarSums {
    return this.#frameworks.get(frameworkId) ?? new ScalarSums();
  }

  metrics(): Metrics {
    const metrics: Record<string, number> = {};
    const roles = this.roles();
    for (const [name, role] of roles) {
      if (name !== ROOT) {
        metrics[`allocator/mesos/offer_filters/roles/${name}/active`] =
          this.#filters.get(name) ?? 0;
      }
      // Only a role with frameworks has a share.
      if (role.hasFrameworks) {
        metrics[`allocator/mesos/roles/${name}/shares/dominant`] = dominantShare(role, this.total);
      }
      const prefix = `allocator/mesos/quota/roles/${name}/resources`;
      for (const [kind, amount] of role.consumed.entries()) {
        metrics[`${prefix}/${kind}/consumed`] = amount / 1_000;
      }
    }
    for (const row of this.quotas()) Object.assign(metrics, quotaMetrics(row, roles.get(row.name)));
    return { ...metrics, ...this.#ownMetrics(roles) };
  }

  /** Rimrock's own metrics, for the largest shares only, to limit the number of names. */
  #ownMetrics(roles: ReadonlyMap<string, RoleAmounts>): Metrics {
    const metrics: Record<string, number> = {};
    const byRole = [...roles]
      .filter(([name]) => name !== ROOT)
      .map(([name, role]) => ({ name, role, share: dominantShare(role, this.total) }));
    for (const { name, role } of largest(byRole)) {
      for (const [kind, amount] of role.offered.entries()) {
        metrics[`rimrock/roles/${name}/offered/${kind}`] = amount / 1_000;
      }
    }
    const shown = [...this.#frameworks].filter(([id]) => !this.#hiddenFrameworks.has(id));
    const byFramework = shown.map(([name, held]) => {
      return { name, share: dominantShare({ held }, this.total) };
    });
    for (const { name, share } of largest(byFramework)) {
      metrics[`rimrock/frameworks/${name}/shares/dominant`] = share;
    }
    metrics["rimrock/roles_not_measured"] = Math.max(0, byRole.length - MEASURED_MAX);
    metrics["rimrock/frameworks_not_measured"] = Math.max(0, byFramework.length - MEASURED_MAX);
    return metrics;
  }

  #addCapacity(total: Resources): void {
    this.total.add(total);
    for (const resource of total) {
      const name = resource.reservations.at(-1)?.role;
      if (name !== undefined && name !== ANY_ROLE) this.#named(name).consumed.add([resource]);
    }
  }

  #hold({ role, frameworkId, resources }: Hold): void {
    const framework = this.heldBy(frameworkId);
    this.#frameworks.set(frameworkId, framework);
    framework.add(resources);
    const amounts = this.#named(role);
    amounts.hasFrameworks = true;
    amounts.held.add(resources);
    amounts.consumed.add(resources, isMetered);
  }

  #named(name: string): RoleAmounts {
    const known = this.#own.get(name);
    if (known !== undefined) return known;
    const made = noAmounts(false);
    this.#own.set(name, made);
    return made;
  }
}

interface RoleAmounts {
  /** A framework subscribes to exactly this role, or holds resources for it. */
  hasFrameworks: boolean;
  /** Allocated or offered. */
  readonly held: ScalarSums;
  readonly offered: ScalarSums;
  /** Counts against quota: reservations, plus held resources neither reserved nor revocable. */
  readonly consumed: ScalarSums;
}

/** A task, executor or offer. */
interface Hold {
  readonly role: string;
  readonly frameworkId: string;
  readonly resources: Resources;
}

function noAmounts(hasFrameworks: boolean): RoleAmounts {
  const [held, offered, consumed] = [new ScalarSums(), new ScalarSums(), new ScalarSums()];
  return { hasFrameworks, held, offered, consumed };
}

/** How many roles, and how many frameworks, get Rimrock's own metrics. */
const MEASURED_MAX = 200;

/** The largest shares; ties go by name. */
export function largest<T extends { readonly name: string; readonly share: number }>(
  all: readonly T[],
): readonly T[] {
  const byShare = all.toSorted((a, b) => b.share - a.share || (a.name < b.name ? -1 : 1));
  return byShare.slice(0, MEASURED_MAX);
}

/** The root of the tree of roles has an empty name. */
export const ROOT = "";

function withDescendants(own: ReadonlyMap<string, RoleAmounts>): ReadonlyMap<string, RoleAmounts> {
  const all = new Map<string, RoleAmounts>();
  all.set(ROOT, noAmounts(false));
  for (const [name, { hasFrameworks }] of own) all.set(name, noAmounts(hasFrameworks));
  for (const [name, amounts] of own) {
    for (const ancestor of [ROOT, ...ancestorsOf(name), name]) {
      const sum = all.get(ancestor);
      sum?.held.addAll(amounts.held);
      sum?.consumed.addAll(amounts.consumed);
      sum?.offered.addAll(amounts.offered);
    }
  }
  return all;
}

/** The largest fraction of any one resource that is allocated or offered to the role. */
export function dominantShare({ held }: Pick<RoleAmounts, "held">, total: ScalarSums): number {
  const shares = [...total.entries()].map(([kind, all]) => (all === 0 ? 0 : held.of(kind) / all));
  return Math.max(0, ...shares);
}

function quotaMetrics({ name, quota }: RoleRow, amounts: RoleAmounts | undefined): Metrics {
  if (quota === undefined) return {};
  const prefix = `allocator/mesos/quota/roles/${name}/resources`;
  const metrics: Record<string, number> = {};
  for (const [kind, amount] of Object.entries(quota.guarantees)) {
    metrics[`${prefix}/${kind}/guarantee`] = amount / 1_000;
  }
  for (const [kind, amount] of Object.entries(quota.limits)) {
    metrics[`${prefix}/${kind}/limit`] = amount / 1_000;
  }
  for (const kind of Object.keys({ ...quota.guarantees, ...quota.limits })) {
    metrics[`${prefix}/${kind}/offered_or_allocated`] = (amounts?.held.of(kind) ?? 0) / 1_000;
  }
  return metrics;
}
