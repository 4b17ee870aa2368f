/**
 * All the work that waits, by size, from which the master plans the machines of fleets. Claims
 * cannot serve for that: they come late, and stand only for the head of a queue.
 */

import type * as sharing from "../../protocol/rimrock/sharing.ts";
import type { Constraint } from "../../sdk/placement/needs.ts";
import { isHostname } from "../../sdk/placement/site.ts";
import { textHash } from "../../std/text-hash.ts";
import type { Author } from "./contract.ts";
import { type Cluster, claimOf, type Pending, shapeOf } from "./pending.ts";

/** A change of demand alone causes a REQUEST at most this often. */
const PAUSE_MS = 5_000;
/** More waiting items than this are also counted at most that often. */
const CHEAP_ITEMS = 64;
const ENTRIES_MAX = 200;
const LENGTH_MAX = 256 * 1024;
const COUNT_MAX = 2 ** 31 - 1;

export interface DemandSource {
  /** In launch order within each role, with the true `count` of each. */
  waiting(): Iterable<Pending>;
  avoidedBy(claimId: string): readonly string[];
  readonly cluster: Cluster;
}

interface Report {
  readonly entries: readonly sharing.Claim[];
  /** One for each entry. */
  readonly authors: readonly Author[];
  /** Without `launched`. Undefined without entries. */
  readonly digest?: number;
  /** It repeats the last report, so the caller must ask again at this time. */
  readonly staleUntilMs?: number;
}

interface Group {
  readonly first: Pending;
  count: number;
  items: number;
  readonly avoided: Set<string>;
}

type Work = Pick<Pending, "id" | "needs" | "author">;

export class FleetDemand {
  #last: (Report & { readonly isCheap: boolean }) | undefined;
  /** By the id of each reported entry, the instances that have launched since. */
  #launched = new Map<string, number>();
  #pausedUntilMs = 0;

  countLaunch(work: Work): void {
    if (this.#launched.size === 0) return;
    const id = this.#launched.has(work.id) ? work.id : groupIdOf(work);
    const count = this.#launched.get(id);
    if (count !== undefined) this.#launched.set(id, count + 1);
  }

  /** Call this when a change has been sent. */
  pause(nowMs: number): void {
    this.#pausedUntilMs = nowMs + PAUSE_MS;
  }

  /**
   * The caller must send a report that has `launched`, since that count begins again.
   * `source`: undefined without fleets. `isSending`: a REQUEST leaves in any case.
   */
  review(
    source: DemandSource | undefined,
    nowMs: number,
    { isSending }: { readonly isSending: boolean },
  ): Report {
    if (source === undefined) {
      this.#last = undefined;
      this.#launched.clear();
      return { entries: [], authors: [] };
    }
    if (this.#last && nowMs < this.#pausedUntilMs && !(isSending && this.#last.isCheap))
      return { ...this.#last, staleUntilMs: this.#pausedUntilMs };
    const groups = inTurns(groupsByRole(source));
    const isCheap = groups.reduce((sum, [, { items }]) => sum + items, 0) <= CHEAP_ITEMS;
    if (!isCheap) this.pause(nowMs);
    const report = reportOf(groups, source.cluster);
    const entries = report.entries.map((entry) => {
      const launched = this.#launched.get(entry.id);
      return launched ? { ...entry, launched } : entry;
    });
    this.#last = { ...report, isCheap };
    this.#launched = new Map(entries.map(({ id }) => [id, 0]));
    return { ...report, entries };
  }
}

function reportOf(groups: readonly [string, Group][], cluster: Cluster): Report {
  const entries: sharing.Claim[] = [];
  const authors: Author[] = [];
  let lengthLeft = LENGTH_MAX;
  for (const [id, { first, count, avoided }] of groups) {
    if (entries.length === ENTRIES_MAX) break;
    // The members of a group differ in their time limits.
    const times = first.together ? {} : { limitSeconds: undefined, deadlineMs: undefined };
    const claim = claimOf({ ...first, ...times, id }, [...avoided], cluster);
    if (claim === undefined) continue;
    const field_rules = first.needs.constraints?.flatMap((it) => ruleOf(it, first) ?? []) ?? [];
    const entry = {
      ...claim,
      count: Math.min(count, COUNT_MAX),
      ...(field_rules.length > 0 && { field_rules }),
    };
    const { length } = JSON.stringify(entry);
    if (length > lengthLeft) continue;
    lengthLeft -= length;
    entries.push(entry);
    authors.push(first.author);
  }
  const digest = entries.length > 0 ? textHash(JSON.stringify([entries, authors])) : undefined;
  return { entries, authors, digest };
}

/** What a claim's offer constraints cannot say; see `core/fleet/field-rules.ts`. */
function ruleOf(constraint: Constraint, { peers }: Pending): sharing.FieldRule | undefined {
  const { field, operator, value } = constraint;
  if (!countsInstances(constraint))
    return ["IS", "HAS", "CLUSTER"].includes(operator) && !isHostname(field)
      ? { field, has: value ?? "" }
      : undefined;
  const isLimit = operator === "UNIQUE" || operator === "MAX_PER";
  // The claim has the limit for each host.
  if (peers === undefined || (isLimit && isHostname(field))) return undefined;
  const { spread, instances } = peers();
  const number = Number(value || 1);
  const rule = { field, counts: Object.fromEntries(spread.counts(field)) };
  if (isLimit) return { ...rule, most: number };
  return {
    ...rule,
    values: number,
    most: Math.floor(instances / number),
    extra: instances % number,
  };
}

function countsInstances({ operator, value }: Constraint): boolean {
  return (
    operator === "UNIQUE" || operator === "MAX_PER" || operator === (value ? "GROUP_BY" : "CLUSTER")
  );
}

/** By role, then by the id of the entry. */
function groupsByRole({ waiting, avoidedBy }: DemandSource): Map<string, Map<string, Group>> {
  const roles = new Map<string, Map<string, Group>>();
  for (const each of waiting()) {
    const { role, spare } = each.needs;
    if (spare) continue;
    const groups = roles.get(role) ?? new Map<string, Group>();
    roles.set(role, groups);
    const id = demandIdOf(each);
    const group = groups.get(id) ?? { first: each, count: 0, items: 0, avoided: new Set() };
    groups.set(id, group);
    group.count += each.count;
    group.items++;
    for (const agentId of [...avoidedBy(each.id), ...(each.avoided ?? [])])
      group.avoided.add(agentId);
  }
  return roles;
}

/** Each role's first group, then each role's second, and so on. */
function inTurns(roles: ReadonlyMap<string, ReadonlyMap<string, Group>>): [string, Group][] {
  const ranked = [...roles.values()].flatMap((groups) =>
    Array.from(groups, (entry, rank) => ({ entry, rank })),
  );
  return ranked.sort((a, b) => a.rank - b.rank).map(({ entry }) => entry);
}

export function demandIdOf(pending: Pending): string {
  return standsAlone(pending) ? pending.id : groupIdOf(pending);
}

/** Its limits count only its own instances, so equal work may share an agent with it. */
function standsAlone({ together, agents, avoided, needs }: Pending): boolean {
  const { perAgent, constraints = [] } = needs;
  return Boolean(together || agents || avoided || perAgent) || constraints.some(countsInstances);
}

const hashes = new WeakMap<object, string>();

function groupIdOf({ needs, author }: Work): string {
  const size = hashOf(needs, () => shapeOf(needs));
  const rights = hashOf(author, () => JSON.stringify({ ...author, traceparent: undefined }));
  return `size:${textHash(needs.role).toString(36)}:${size}:${rights}`;
}

function hashOf(value: object, textOf: () => string): string {
  const hash = hashes.get(value) ?? textHash(textOf()).toString(36);
  hashes.set(value, hash);
  return hash;
}
