/**
 * The shares by which the allocator chose the receiver of an offer, which include other offers.
 * "Before" leaves out that offer and all later ones; tasks always count as they are now.
 */
import { addQuantities, quantitiesOf } from "../../../../resources/quantities.ts";
import type { Quantities, Resources } from "../../../../resources/resource.ts";
import { type RoleSettings, roleSettings } from "../../../allocator/policy.ts";
import { dominantShare } from "../../../facts/role.ts";
import { holdsResources } from "../../../facts/task.ts";
import type { Client, OfferRow } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";

interface Holdings {
  readonly client: Client;
  /** Nodes of the tree from the top down to the client's own; see `pathOf`. */
  readonly path: readonly string[];
  /** By tasks, executors and kept resources. */
  used: Quantities;
  readonly offers: OfferRow[];
}

/** A node's share over time: `shares[n]` includes its first `n` offers. */
interface Growth {
  readonly seqs: readonly number[];
  readonly shares: readonly number[];
}

/** Compares the two siblings at which the paths of two clients diverge. */
export interface Comparison {
  readonly share: number;
  readonly otherShare: number;
  readonly priority: number;
  readonly otherPriority: number;
}

/** Rows read between two pauses. */
const ROWS_AT_ONCE = 16;

export class Standings {
  readonly #state: MasterState;
  readonly #total: Quantities;
  readonly #holdings = new Map<string, Holdings>();
  readonly #growths = new Map<string, Growth>();

  private constructor(state: MasterState, total: Quantities) {
    this.#state = state;
    this.#total = total;
  }

  /** Yields where the reader may pause. */
  static *read(state: MasterState): Generator<undefined, Standings> {
    const { agent, task, executor, kept, offer } = state.tables;
    let total: Quantities = {};
    yield* inSteps(agent.rows(), ({ connection, total: has }) => {
      if (connection.state === "CONNECTED") total = addQuantities(total, quantitiesOf(has));
    });
    const standings = new Standings(state, total);
    yield* inSteps(task.rows(), (row) => {
      if (holdsResources(row)) standings.#use(row, row.resources);
    });
    yield* inSteps([...executor.rows(), ...kept.rows()], (row) =>
      standings.#use(row, row.resources),
    );
    yield* inSteps(offer.rows(), (row) => standings.#of(row).offers.push(row));
    return standings;
  }

  outstandingOffers(client: Client): number {
    return this.#holdings.get(keyOf(client))?.offers.length ?? 0;
  }

  /** Compares the clients as they stood before the offer with that seq. */
  compare(client: Client, other: Client, beforeSeq: number): Comparison {
    const [path, otherPath] = [pathOf(client), pathOf(other)];
    const same = path.findIndex((node, at) => node !== otherPath[at]);
    const depth = (same < 0 ? path.length - 1 : same) + 1;
    return {
      share: this.#share(path, depth, beforeSeq),
      otherShare: this.#share(otherPath, depth, beforeSeq),
      priority: this.settingsOf(path[depth - 1] ?? "").priority,
      otherPriority: this.settingsOf(otherPath[depth - 1] ?? "").priority,
    };
  }

  settingsOf(node: string): RoleSettings {
    return roleSettings(this.#state.tables.role.get(node));
  }

  #share(path: readonly string[], depth: number, beforeSeq: number): number {
    const { seqs, shares } = this.#growthOf(path[depth - 1] ?? "", depth);
    let [low, high] = [0, seqs.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((seqs[middle] ?? 0) < beforeSeq) low = middle + 1;
      else high = middle;
    }
    return shares[low] ?? 0;
  }

  /** Cached, because a client may have lost many agents to the same rival. */
  #growthOf(node: string, depth: number): Growth {
    const known = this.#growths.get(node);
    if (known !== undefined) return known;
    let has: Quantities = {};
    const offers: OfferRow[] = [];
    for (const holdings of this.#holdings.values()) {
      if (holdings.path[depth - 1] !== node) continue;
      has = addQuantities(has, holdings.used);
      offers.push(...holdings.offers);
    }
    const { weight } = this.settingsOf(node);
    const shares = [dominantShare(has, this.#total, weight).share];
    for (const { resources } of offers.sort((a, b) => a.seq - b.seq)) {
      has = addQuantities(has, quantitiesOf(resources));
      shares.push(dominantShare(has, this.#total, weight).share);
    }
    const growth = { seqs: offers.map(({ seq }) => seq), shares };
    this.#growths.set(node, growth);
    return growth;
  }

  #use(client: Client, resources: Resources): void {
    const holdings = this.#of(client);
    holdings.used = addQuantities(holdings.used, quantitiesOf(resources));
  }

  #of({ frameworkId, role }: Client): Holdings {
    const client = { frameworkId, role };
    const key = keyOf(client);
    const known = this.#holdings.get(key);
    if (known !== undefined) return known;
    const made: Holdings = { client, path: pathOf(client), used: {}, offers: [] };
    this.#holdings.set(key, made);
    return made;
  }
}

/** "eng", "eng/web", "eng/web/." (its own frameworks), "eng/web/./F". */
function pathOf({ role, frameworkId }: Client): readonly string[] {
  const components = role.split("/");
  const roles = components.map((_, at) => components.slice(0, at + 1).join("/"));
  return [...roles, `${role}/.`, `${role}/./${frameworkId}`];
}

function keyOf({ role, frameworkId }: Client): string {
  return `${frameworkId}/${role}`;
}

function* inSteps<R>(rows: readonly R[], visit: (row: R) => void): Generator<undefined> {
  let count = 0;
  for (const row of rows) {
    visit(row);
    if (++count % ROWS_AT_ONCE === 0) yield;
  }
}
