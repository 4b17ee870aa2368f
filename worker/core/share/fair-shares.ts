/**
 * A role's fair share is its weighted part of each resource, divided down the role tree. A role
 * that has a claim for a resource wants all of it, since one claim may hide a long queue. So does
 * one that is between two claims (`claim/below-share.ts`). Any other role leaves what it does not
 * use to its siblings. Within a top-level role, services come first.
 */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import {
  addQuantities,
  containsQuantities,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { groupBy, groupsOf } from "../../std/groups.ts";
import { mostOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { noticeOf, outranks, type RoleRows } from "../facts/role.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { type PastUseRow, pastUseKey } from "../state/share-rows.ts";
import { keyOf, type Tables } from "../state/tables.ts";

/** Each claim is compared with so many claims of each sibling. */
const SIZES_COMPARED = 8;

/** A role, or with the path "ROLE/." the work in exactly that role. Amounts are thousandths. */
export interface Branch {
  readonly path: string;
  readonly children: Map<string, Branch>;
  use: Quantities;
  /** The part of `use` that does not end. */
  lasting: Quantities;
  readonly wanted: Set<string>;
  /** By kind: the fair shares against other teams that have been computed. */
  readonly shares: Map<string, FairShare>;
}

/**
 * Past use makes a fair share a range: from the smaller to the larger of the plain and the
 * effective.
 */
export interface FairShare {
  readonly least: number;
  readonly most: number;
  readonly plain: number;
  readonly effective: number;
}

/** What fair shares are computed from. */
export interface Demand {
  readonly total: Quantities;
  /** By role, without its subroles. */
  readonly use: Iterable<readonly [role: string, use: Quantities, lasting: Quantities]>;
  /** See `feasibleClaims`. */
  readonly claims: Iterable<Pick<ClaimRow, "role" | "resources">>;
  readonly roles: RoleRows;
  readonly pastUse: { readonly size: number; get(key: string): PastUseRow | undefined };
}

/** `fairShare` is the amount of `kind` to divide. `isEffective`: past use changes the weights. */
type Terms = { readonly kind: string; readonly fairShare: number; readonly isEffective: boolean };

interface Child {
  readonly branch: Branch;
  readonly weight: number;
  readonly demand: number;
  readonly floor: number;
}

/**
 * The claims that count as demand. That leaves out one that no cluster of this size could serve,
 * and one whose tasks a waiting sibling would preempt at once.
 */
export function feasibleClaims(tables: Tables): readonly ClaimRow[] {
  const planOf = (it: ClaimRow) => tables.plan.get(keyOf.claim(it));
  const claims = tables.claim.rows().filter((it) => planOf(it)?.obstacle?.type !== "TOO_LARGE");
  if (!tables.role.rows().some(({ name, priority }) => priority && name !== topRole(name)))
    return claims;
  const takesAnyRoom = (it: ClaimRow): boolean => {
    const framework = tables.framework.get(it.frameworkId);
    const isActive =
      framework?.connection.state === "CONNECTED" && !framework.suppressedRoles.includes(it.role);
    const isPicky = it.together || it.agents || it.constraints || it.ports?.some(Boolean);
    return isActive && !isPicky && !planOf(it)?.declines;
  };
  const takers = groupsOf(claims.filter(takesAnyRoom), ({ role }) => role).flatMap((own) =>
    own.slice(0, SIZES_COMPARED),
  );
  const byTeam = groupBy(takers, ({ role }) => topRole(role));
  const isDisplaced = (claim: ClaimRow): boolean => {
    const { role } = claim;
    if (noticeOf(tables.role, role) === undefined) return false;
    // GPU tasks are packed, so several small ones together make room for a larger task.
    const room = scaleQuantities(claim.resources, wantsGpus(claim) ? mostOf(claim) : 1);
    return (byTeam.get(topRole(role)) ?? []).some(
      (it) =>
        it.role !== role &&
        containsQuantities(room, it.resources) &&
        outranks({ tables }, it.role, role),
    );
  };
  return claims.filter((it) => !isDisplaced(it));
}

export function partsOf(role: string): readonly string[] {
  return [...role.split("/"), "."];
}

/** Lasts while no use, claim or setting changes. */
export class FairShares {
  readonly root = branchAt("");
  readonly #demand: Demand;
  readonly #divisions = new Map<string, ReadonlyMap<Branch, number>>();

  constructor(demand: Demand) {
    this.#demand = demand;
    for (const [role, use, lasting] of demand.use)
      for (const branch of this.#grow(role)) {
        branch.use = addQuantities(branch.use, use);
        branch.lasting = addQuantities(branch.lasting, lasting);
      }
    for (const { role, resources } of demand.claims)
      for (const branch of this.#grow(role))
        for (const kind of Object.keys(resources))
          branch.wanted.add(kind === GPU_SHARE ? "gpus" : kind);
  }

  /** From the top-level role down to the role's own work, as far as the tree has them. */
  branchesOf(role: string): readonly Branch[] {
    const branches: Branch[] = [];
    for (const part of partsOf(role)) {
      const child = (branches.at(-1) ?? this.root).children.get(part);
      if (child === undefined) break;
      branches.push(child);
    }
    return branches;
  }

  /**
   * The fair share of the last of the branches, which begin at the top. The first `common` of them
   * are shared with a rival, and the two divide what the last of those uses, if that exceeds its
   * fair share. `use` replaces that amount.
   */
  of(branches: readonly Branch[], kind: string, common = 0, use?: number): FairShare {
    const last = common === 0 ? branches.at(-1) : undefined;
    const known = last?.shares.get(kind);
    if (known) return known;
    const shareBy = (isEffective: boolean): number => {
      let [parent, fairShare] = [this.root, quantityOf(this.#demand.total, kind)];
      for (const [at, branch] of branches.entries()) {
        if (at === common && at > 0)
          fairShare = Math.max(fairShare, use ?? quantityOf(parent.use, kind));
        fairShare = this.#divide(parent, { kind, fairShare, isEffective }).get(branch) ?? 0;
        parent = branch;
      }
      return fairShare;
    };
    const plain = shareBy(false);
    const effective = this.#demand.pastUse.size > 0 ? shareBy(true) : plain;
    const [least, most] = [Math.min(plain, effective), Math.max(plain, effective)];
    const share = { least, most, plain, effective };
    last?.shares.set(kind, share);
    return share;
  }

  /** Divides a top-level role's effective share down to the last of the branches, for reports. */
  below(branches: readonly Branch[], kind: string, topShare: number): number {
    return branches.slice(1).reduce((fairShare, branch, at) => {
      const terms = { kind, fairShare, isEffective: true };
      return this.#divide(branches[at] ?? this.root, terms).get(branch) ?? 0;
    }, topShare);
  }

  #grow(role: string): readonly Branch[] {
    let parent = this.root;
    return partsOf(role).map((part) => {
      const child =
        parent.children.get(part) ?? branchAt(parent.path ? `${parent.path}/${part}` : part);
      parent.children.set(part, child);
      parent = child;
      return child;
    });
  }

  #divide(parent: Branch, terms: Terms): ReadonlyMap<Branch, number> {
    const { kind, fairShare, isEffective } = terms;
    const key = `${parent.path} ${kind} ${fairShare} ${isEffective}`;
    const known = this.#divisions.get(key);
    if (known) return known;
    const parts = divideAboveFloors(this.childrenOf(parent, terms), fairShare);
    this.#divisions.set(key, parts);
    return parts;
  }

  childrenOf(parent: Branch, { kind, fairShare, isEffective }: Terms): readonly Child[] {
    const { roles, pastUse } = this.#demand;
    return Array.from(parent.children.values(), (branch) => {
      const { weight = 1, quota } = roles.get(branch.path) ?? {};
      const past =
        isEffective && pastUse.get(pastUseKey(kind === "gpus" ? kind : "all", branch.path));
      const wanted = branch.wanted.has(kind) ? Infinity : quantityOf(branch.use, kind);
      const demand = Math.min(wanted, quota?.limits[kind] ?? Infinity, fairShare);
      const floor = parent === this.root ? 0 : Math.min(demand, quantityOf(branch.lasting, kind));
      return { branch, demand, floor, weight: weight * (past ? past.weightFactor : 1) };
    });
  }
}

export function divideAboveFloors(
  children: readonly Child[],
  fairShare: number,
): Map<Branch, number> {
  if (children.reduce((sum, { floor }) => sum + floor, 0) > fairShare)
    return divide(
      children.map((it) => ({ ...it, demand: it.floor })),
      fairShare,
    );
  const parts = divide(children, fairShare);
  const raised = children.filter(({ branch, floor }) => (parts.get(branch) ?? 0) < floor);
  if (raised.length === 0) return parts;
  const rest = divideAboveFloors(
    children.filter((it) => !raised.includes(it)),
    raised.reduce((left, { floor }) => left - floor, fairShare),
  );
  for (const { branch, floor } of raised) rest.set(branch, floor);
  return rest;
}

/** Serves the children in the order of their weighted demands, so that each leaves the rest. */
function divide(children: readonly Child[], fairShare: number): Map<Branch, number> {
  const parts = new Map<Branch, number>();
  let [left, weights] = [fairShare, children.reduce((sum, { weight }) => sum + weight, 0)];
  const sorted = children.toSorted((a, b) => a.demand / a.weight - b.demand / b.weight);
  for (const { branch, demand, weight } of sorted) {
    const part = Math.min(demand, (left * weight) / weights);
    parts.set(branch, Math.round(part));
    [left, weights] = [left - part, weights - weight];
  }
  return parts;
}

function branchAt(path: string): Branch {
  return { path, children: new Map(), use: {}, lasting: {}, wanted: new Set(), shares: new Map() };
}
