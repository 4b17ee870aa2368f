/**
 * Offer filters: what each client has refused of each agent, and until when. They live in memory
 * only, so a restart clears them, as in Mesos. `offer/refuse.ts` decides which ones to install.
 *
 * A large cluster has ten million. Agents refused together therefore share one `Filter`, and a
 * client stores only its small number per agent. Agents are named by `Allocator.slotOf`.
 */
import type { FrameworkId } from "../../protocol/ids.ts";
import { contains } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { defined } from "../../std/assert.ts";
import { NumberMap } from "../../std/number-map.ts";
import { TimerQueue } from "../../std/timer-queue.ts";
import { MIN_REFUSE_MS } from "./constants.ts";
import type { Client } from "./rows.ts";

export interface FilterTerms {
  readonly cause: "DECLINED" | "DECLINED_REPEATEDLY" | "LEFT_OVER" | "INVALID_ACCEPT" | "TIMED_OUT";
  readonly createdMs: number;
  readonly expiresAtMs: number;
  /** Withholds the whole agent, whatever is free (decision 6). */
  readonly blocksAll: boolean;
  /** The deadline of a refused backfill offer. The client may want its resources for longer. */
  readonly untilMs?: number;
}

export interface Filter {
  readonly terms: FilterTerms;
  /** The client is not offered these resources, or any part of them. */
  readonly refused: Resources;
}

/** Whether the filter covers an offer of these resources with this deadline. */
export function refuses(
  { terms, refused }: Filter,
  resources: Resources,
  untilMs = Infinity,
): boolean {
  return untilMs <= (terms.untilMs ?? Infinity) && contains(refused, resources);
}

interface SharedFilter extends Filter {
  readonly terms: SharedTerms;
  /** Its index in `byNumber`, while it is in use. */
  number: number;
  uses: number;
}

/** The terms of filters that were installed together. They share one timer. */
interface SharedTerms extends FilterTerms {
  readonly owner: ClientFilters;
  createdMs: number;
  uses: number;
  /** Lists the agents while they are few; otherwise expiry scans for them. */
  agents: number[] | undefined;
}

interface ClientFilters extends Client {
  /** `layers[n]` maps an agent to the number of its nth filter. Most agents have only one. */
  readonly layers: NumberMap[];
  readonly byNumber: (SharedFilter | undefined)[];
  readonly freeNumbers: number[];
  /** The newest terms and filters of each `kindOf`, to share them. */
  readonly newestTerms: (SharedTerms | undefined)[];
  readonly newest: (Map<Resources, SharedFilter> | undefined)[];
}

const LISTED_AGENTS_MAX = 32;
/** Once a turn has ended so many filters, the others wait for the next turn. */
const EXPIRED_PER_TURN = 10_000;

type Listener = (client: Client, agent: number) => void;

export class Filters {
  readonly #clients = new Map<FrameworkId, Map<string, ClientFilters>>();
  readonly #timers = new TimerQueue<SharedTerms>();
  readonly #countByRole = new Map<string, number>();
  readonly #onChange: Listener;
  #undoLog: (() => void)[] | undefined;

  constructor(onChange: Listener) {
    this.#onChange = onChange;
  }

  /** The client's filters on the agent, oldest first. */
  of(client: Client, agent: number): readonly Filter[] {
    return filtersOn(this.#find(client), agent);
  }

  /** The filter that withholds `resources` from the client the longest, if any does. */
  matching(
    client: Client,
    agent: number,
    resources: Resources,
    untilMs?: number,
  ): Filter | undefined {
    let longest: Filter | undefined;
    for (const filter of this.of(client, agent)) {
      if (longest !== undefined && longest.terms.expiresAtMs >= filter.terms.expiresAtMs) continue;
      if (filter.terms.blocksAll || refuses(filter, resources, untilMs)) longest = filter;
    }
    return longest;
  }

  /** The agents on which the client has a filter, ascending. */
  agentsOf(client: Client): readonly number[] {
    return this.#find(client)?.layers[0]?.keysWhere(() => true) ?? [];
  }

  /** The first of `agentsOf(client)` above `agent`. */
  agentAfter(client: Client, agent: number): number | undefined {
    return this.#find(client)?.layers[0]?.keyAfter(agent);
  }

  /** Like `agentsOf(client).length`, without a scan. */
  agentCountOf(client: Client): number {
    return this.#find(client)?.layers[0]?.size ?? 0;
  }

  /** A snapshot. Filters that were installed together count as one. */
  countByRole(): ReadonlyMap<string, number> {
    return new Map(this.#countByRole);
  }

  add(client: Client, agent: number, { terms: wanted, refused }: Filter): void {
    const owner = this.#find(client) ?? emptyFilters(client);
    const terms = this.#share(owner, wanted);
    const newest = owner.newest[kindOf(wanted)] ?? new Map<Resources, SharedFilter>();
    owner.newest[kindOf(wanted)] = newest;
    let filter = newest.get(refused);
    if (filter?.terms !== terms) {
      filter = { terms, refused, number: 0, uses: 0 };
      newest.set(refused, filter);
    }
    const { agents } = terms;
    terms.agents = agents && agents.length < LISTED_AGENTS_MAX ? agents.concat(agent) : undefined;
    const before = filtersOn(owner, agent);
    if (!before.includes(filter)) this.#set(owner, agent, [...before, filter]);
  }

  remove(client: Client, agent: number, isRemoved: (filter: Filter) => boolean): void {
    const owner = this.#find(client);
    const before = filtersOn(owner, agent);
    const kept = before.filter((filter) => !isRemoved(filter));
    if (owner !== undefined && kept.length < before.length) this.#set(owner, agent, kept);
  }

  removeAgent(agent: number): void {
    for (const roles of this.#clients.values()) {
      for (const client of roles.values()) this.remove(client, agent, () => true);
    }
  }

  nextExpiryMs(): number | undefined {
    return this.#timers.nextDueMs();
  }

  expire(nowMs: number): void {
    const due: { readonly terms: SharedTerms; readonly agent: number }[] = [];
    while (due.length < EXPIRED_PER_TURN) {
      const terms = this.#timers.takeDue(nowMs);
      if (terms === undefined) break;
      const { layers, byNumber } = terms.owner;
      const isDue = (number: number): boolean => byNumber[number]?.terms === terms;
      const agents = terms.agents ?? layers.flatMap((layer) => layer.keysWhere(isDue));
      for (const agent of agents) due.push({ terms, agent });
    }
    // Sorted, because an undo reorders timers that are due together.
    for (const { terms, agent } of due.sort((a, b) => a.agent - b.agent)) {
      this.remove(terms.owner, agent, (filter) => filter.terms === terms);
    }
  }

  /** For what-if: records all changes until the returned function undoes them. */
  record(): () => void {
    const log: (() => void)[] = [];
    this.#undoLog = log;
    return () => {
      this.#undoLog = undefined;
      for (const undo of log.reverse()) undo();
    };
  }

  #find({ frameworkId, role }: Client): ClientFilters | undefined {
    return this.#clients.get(frameworkId)?.get(role);
  }

  /** Calls within a second share terms that end together; these then date from the last call. */
  #share(owner: ClientFilters, wanted: FilterTerms): SharedTerms {
    const { cause, createdMs, expiresAtMs, blocksAll, untilMs } = wanted;
    const at = kindOf(wanted);
    const newest = owner.newestTerms[at];
    const previousMs = newest?.createdMs ?? 0;
    this.#undoLog?.push(() => {
      owner.newestTerms[at] = newest;
      if (newest !== undefined) newest.createdMs = previousMs;
    });
    const isEqual =
      newest?.cause === cause && newest.expiresAtMs === expiresAtMs && newest.untilMs === untilMs;
    if (isEqual && (at === BACKOFF || createdMs - previousMs < MIN_REFUSE_MS)) {
      newest.createdMs = createdMs;
      return newest;
    }
    const terms = { cause, createdMs, expiresAtMs, blocksAll, untilMs, owner, uses: 0, agents: [] };
    owner.newestTerms[at] = terms;
    owner.newest[at]?.clear();
    return terms;
  }

  #set(owner: ClientFilters, agent: number, filters: readonly SharedFilter[]): void {
    const { frameworkId, role, layers } = owner;
    const before = filtersOn(owner, agent);
    this.#undoLog?.push(() => this.#set(owner, agent, before));
    for (const filter of filters) this.#retain(filter);
    for (const filter of before) this.#release(filter);
    while (layers.length < filters.length) layers.push(new NumberMap());
    for (let at = 0; at < Math.max(before.length, filters.length); at++) {
      layers[at]?.set(agent, filters[at]?.number ?? 0);
    }
    while (layers.at(-1)?.size === 0) layers.pop();
    const roles = this.#clients.get(frameworkId) ?? new Map<string, ClientFilters>();
    if (layers.length > 0) this.#clients.set(frameworkId, roles.set(role, owner));
    else roles.delete(role);
    if (roles.size === 0) this.#clients.delete(frameworkId);
    this.#onChange(owner, agent);
  }

  #retain(filter: SharedFilter): void {
    if (filter.uses++ > 0) return;
    const { terms } = filter;
    const { byNumber, freeNumbers, role } = terms.owner;
    filter.number = freeNumbers.pop() ?? byNumber.length;
    byNumber[filter.number] = filter;
    if (terms.uses++ > 0) return;
    this.#timers.set(terms, terms.expiresAtMs);
    this.#countByRole.set(role, (this.#countByRole.get(role) ?? 0) + 1);
  }

  #release(filter: SharedFilter): void {
    if (--filter.uses > 0) return;
    const { terms } = filter;
    const { byNumber, freeNumbers, role } = terms.owner;
    byNumber[filter.number] = undefined;
    freeNumbers.push(filter.number);
    if (--terms.uses > 0) return;
    this.#timers.delete(terms);
    const left = (this.#countByRole.get(role) ?? 0) - 1;
    if (left > 0) this.#countByRole.set(role, left);
    else this.#countByRole.delete(role);
  }
}

const BACKOFF = 2;

/** One decline may install a filter of each kind, so each kind is shared on its own. */
function kindOf({ cause, blocksAll }: FilterTerms): number {
  return cause === "DECLINED_REPEATEDLY" ? BACKOFF : Number(blocksAll);
}

function emptyFilters({ frameworkId, role }: Client): ClientFilters {
  return {
    frameworkId,
    role,
    layers: [],
    // A `NumberMap` uses 0 for "no value".
    byNumber: [undefined],
    freeNumbers: [],
    newestTerms: [],
    newest: [],
  };
}

function filtersOn(owner: ClientFilters | undefined, agent: number): SharedFilter[] {
  const filters: SharedFilter[] = [];
  for (const layer of owner?.layers ?? []) {
    const number = layer.get(agent);
    if (number === 0) break;
    filters.push(defined(owner?.byNumber[number], "a filter in use has its number"));
  }
  return filters;
}
