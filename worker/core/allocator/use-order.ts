/**
 * The policy's order of the clients by what they use, for the planner of claims.
 *
 * The allocator's own order counts every offer in full. One offer of a CPU and all unused memory
 * makes a small role look large for a moment, and a claim that took its turn then could keep the
 * resources for hours. Here only the part of an offer that is likely to be used counts.
 */

import { isEmptyQuantities, quantityOf, scaleQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { type Prng, prng } from "../../std/prng.ts";
import type { Change } from "../../std/table.ts";
import { type Holder, holderOf } from "../facts/task.ts";
import type { Client, FrameworkRow, OfferRow } from "../state/rows.ts";
import type { Measure } from "../state/share-rows.ts";
import type { Allocator } from "../state/state.ts";
import { clientKey, type Tables } from "../state/tables.ts";
import { type Policy, settingsAfter, type TreeNode } from "./policy.ts";
import { Sorter } from "./sorter/sorter.ts";

/** Shares that differ by less than this part count as equal, which is not worth a claim. */
const TOLERANCE = 0.1;

export interface OrderTerms {
  readonly random: Prng;
  /** These clients win or lose all ties with others, and among them the earlier one wins. */
  readonly tied: readonly Client[];
  readonly ties: "WON" | "LOST";
  readonly shifts?: readonly Shift[];
}

/** Counts as if the client used so much more, or less if negative. */
export interface Shift {
  readonly client: Client;
  readonly thousandths: Quantities;
}

export class UseOrder {
  readonly #sorter: Sorter;
  readonly #tables: Tables;
  readonly #allocator: Allocator;
  readonly #measure: Measure;
  /** By client. Every offer to a built-in framework asks. */
  readonly #isBelowShare = new Map<string, boolean>();

  constructor(tables: Tables, policy: Policy, allocator: Allocator, measure: Measure) {
    this.#sorter = new Sorter(policy);
    this.#tables = tables;
    this.#allocator = allocator;
    this.#measure = measure;
    this.setTotal(allocator.total);
    for (const name of [
      "role",
      "pastUse",
      "framework",
      "task",
      "executor",
      "kept",
      "offer",
    ] as const)
      for (const after of tables[name].values()) this.follow({ table: name, after });
  }

  setTotal(total: Quantities): void {
    this.#sorter.setTotal(this.#measure === "all" ? total : { gpus: quantityOf(total, "gpus") });
    this.#isBelowShare.clear();
  }

  follow({ table, before, after }: Pick<Change, "table"> & Partial<Change>): void {
    const sorter = this.#sorter;
    // The table name determines the row type.
    if (table === "role" || table === "pastUse") {
      const settings = settingsAfter(this.#tables, { table, before, after }, this.#measure);
      if (settings === undefined) return;
      sorter.setRole(...settings);
    } else if (table === "framework") {
      for (const client of clientsOf(before as FrameworkRow)) sorter.deactivate(client);
      for (const client of clientsOf(after as FrameworkRow)) sorter.activate(client);
      sorter.removeIdle();
    } else {
      const [old, now] = [before, after].map((row) =>
        table === "offer" ? likelyUse(row as OfferRow) : holderOf(table, row),
      );
      if (old?.resources === now?.resources) return;
      if (old) sorter.count(this.#allocator.counted(old), -1);
      if (now) sorter.count(this.#allocator.counted(now), 1);
    }
    if (this.#isBelowShare.size > 0) this.#isBelowShare.clear();
  }

  wantsOffers(client: Client): boolean {
    return this.#sorter.activeSlotOf(client) !== undefined;
  }

  /** Passes the clients that want offers to `read`, best first. It must change no rows. */
  read<T>(terms: OrderTerms, read: (order: Iterable<Client>) => T): T {
    const { random, tied, ties, shifts = [] } = terms;
    const sorter = this.#sorter;
    const added: (readonly [slot: number, kind: string, amount: number])[] = [];
    for (const { client, thousandths } of shifts) {
      const [slot, use] = [sorter.slotOf(client), this.useOf(client)];
      for (const [kind, wanted] of Object.entries(thousandths)) {
        const amount = Math.max(wanted, -quantityOf(use, kind));
        sorter.addAmount(slot, kind, amount);
        added.push([slot, kind, amount]);
      }
    }
    sorter.setTurns(tied, ties === "WON" ? -tied.length : 1);
    const result = read(sorter.order({ random }));
    for (const [slot, kind, amount] of added.reverse()) sorter.addAmount(slot, kind, -amount);
    return result;
  }

  /** See `Allocator.isBelowShare`. */
  isBelowShare(client: Client): boolean {
    const key = clientKey(client);
    const known = this.#isBelowShare.get(key);
    if (known !== undefined) return known;
    const isBelow = this.leads(client, scaleQuantities(this.useOf(client), TOLERANCE));
    this.#isBelowShare.set(key, isBelow);
    return isBelow;
  }

  /** Whether the client, even with `extra`, is ahead of another that has tasks and wants offers. */
  leads(client: Client, extra: Quantities): boolean {
    if (!this.wantsOffers(client)) return false;
    const shifts = [{ client, thousandths: extra }];
    return this.read({ random: prng(0), tied: [client], ties: "WON", shifts }, (order) => {
      let isPast = false;
      for (const other of order) {
        if (isPast && !isEmptyQuantities(this.useOf(other))) return true;
        isPast ||= other.frameworkId === client.frameworkId && other.role === client.role;
      }
      return false;
    });
  }

  /** Thousandths by kind. */
  useOf(client: Client): Quantities {
    return Object.fromEntries(this.#sorter.pathOf(client).at(-1)?.allocated ?? []);
  }

  /** The role's node, whose `share` every view shows. Undefined if it has and wants nothing. */
  roleOf(role: string): TreeNode | undefined {
    const node = this.#sorter.roleNode(role);
    return node === undefined ? undefined : this.#sorter.nodeAt(node);
  }

  shareOf(client: Client): number {
    return this.#sorter.pathOf(client).at(-1)?.share ?? 0;
  }

  /** The two siblings in the role tree that the policy compares for two different clients. */
  branchesOf(a: Client, b: Client): readonly [TreeNode, TreeNode] | undefined {
    const [ours, theirs] = [this.#sorter.pathOf(a), this.#sorter.pathOf(b)];
    const depth = ours.findIndex((node, at) => node !== theirs[at]);
    return ours[depth] && theirs[depth] && [ours[depth], theirs[depth]];
  }
}

/** A disconnected framework keeps its place, because its claims outlast a short outage. */
function clientsOf(framework: FrameworkRow | undefined): readonly Client[] {
  if (framework === undefined) return [];
  const { id: frameworkId, roles, suppressedRoles } = framework;
  return roles.flatMap((role) => (suppressedRoles.includes(role) ? [] : { frameworkId, role }));
}

function likelyUse(offer: OfferRow | undefined): Holder | undefined {
  if (offer?.contest) return { ...offer, resources: offer.contest.likelyUse };
  return offer?.delivery ? offer : undefined;
}
