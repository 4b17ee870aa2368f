/**
 * The sorter keeps the role tree with what each node holds, and lists the active clients in the
 * policy's order. A role's children are its subroles, and "." for its own frameworks:
 *
 *     (root) ─ eng ─┬─ . ─ f1, f2
 *                   └─ eng/web ─ . ─ f3
 *
 * 1. A client is in the tree while it is active (wants offers) or holds resources.
 * 2. A node's amounts are the sum of its children's. No inner node but the root is empty.
 * 3. The order does not depend on the order in which clients and resources were added.
 */
import { reservedRole } from "../../../resources/algebra.ts";
import type { Quantities, Resource } from "../../../resources/resource.ts";
import { assert, defined } from "../../../std/assert.ts";
import type { Prng } from "../../../std/prng.ts";
import type { Holder } from "../../facts/task.ts";
import type { Client } from "../../state/rows.ts";
import { Kinds, NONE, Slots } from "../arrays.ts";
import { DEFAULT_ROLE_SETTINGS, type Policy, type RoleSettings, type TreeNode } from "../policy.ts";
import { ROOT, TreeColumns } from "./columns.ts";
import { type SettleBy, Siblings } from "./siblings.ts";
import { type OrderRequest, Walk } from "./walk.ts";

/** Not a valid component of a role's name. */
const OWN_NAME = ".";

export class Sorter {
  readonly kinds: Kinds;
  readonly columns = new TreeColumns();
  activeClients = 0;
  readonly #policy: Policy;
  /** Undefined if the policy arranges siblings itself. */
  readonly #settleBy: SettleBy | undefined;
  readonly #nodes: (Node | undefined)[] = [];
  readonly #siblings: (Siblings | undefined)[] = [];
  readonly #slots = new Slots();
  /** By a client's slot: its leaf, and how many tasks, executors and offers it has. */
  readonly #leaves: number[] = [];
  readonly #holds: number[] = [];
  /** The slots of inactive clients that hold nothing. */
  readonly #idle = new Set<number>();
  readonly #volumeCopies = new Map<string, number>();
  readonly #settings = new Map<string, RoleSettings>();
  readonly #total: number[] = [];
  readonly #numbered: number[] = [];

  constructor(policy: Policy, kinds = new Kinds()) {
    this.#policy = policy;
    this.kinds = kinds;
    const { columns } = this;
    const measure = (node: number): void => {
      columns.share[node] = this.shareOf(node);
    };
    if ("compare" in policy) {
      this.#settleBy = { columns, measure, compare: policy.compare, totalVersion: 0 };
    }
    this.#addNode(NONE, { name: "", role: "" });
  }

  /** The resources of all connected agents. */
  setTotal(total: Quantities): void {
    this.#total.length = 0;
    for (const [name, thousandths] of Object.entries(total)) {
      this.#total[this.kinds.numberOf(name)] = thousandths;
    }
    if (this.#settleBy !== undefined) this.#settleBy.totalVersion++;
  }

  setRole(role: string, settings: RoleSettings): void {
    assert(settings.weight > 0 && Number.isFinite(settings.weight), `weight of ${role} is above 0`);
    this.#settings.set(role, settings);
    const node = this.roleNode(role);
    if (node === undefined) return;
    this.columns.setSettings(node, settings);
    this.#noteChange(node);
  }

  /** Adds an inactive client, and returns its slot. */
  add({ role, frameworkId }: Client): number {
    let node = ROOT;
    for (const name of role.split("/")) node = this.#child(node, name) ?? this.#addRole(node, name);
    const own = this.#child(node, OWN_NAME) ?? this.#addNode(node, { name: OWN_NAME, role });
    const leaf = this.#addNode(own, { name: frameworkId, role, client: { role, frameworkId } });
    const slot = this.#slots.take();
    this.columns.client[leaf] = slot;
    this.#leaves[slot] = leaf;
    this.#holds[slot] = 0;
    this.#idle.add(slot);
    return slot;
  }

  /** Removes the client, and the ancestors that this leaves empty. */
  remove(slot: number): void {
    let node = this.#leafOf(slot);
    assert(this.columns.allocated.isZero(node), "a removed client has nothing left");
    this.#setActive(slot, false);
    this.#idle.delete(slot);
    this.#slots.giveBack(slot);
    while (node !== ROOT && (this.#siblings[node]?.named.length ?? 0) === 0) {
      const parent = this.columns.parent[node] ?? ROOT;
      this.siblingsIn(parent).remove(this.columns, this.nodeAt(node).name, node);
      this.#siblings[node] = undefined;
      this.#nodes[node] = undefined;
      this.columns.giveBack(node);
      node = parent;
    }
  }

  /** Deferred, or a client would lose its turn count between an accepted offer and its tasks. */
  removeIdle(): void {
    for (const slot of this.#idle) this.remove(slot);
  }

  /** Adds the client if necessary, and returns its slot. */
  activate(client: Client): number {
    return this.#setActive(this.#find(client) ?? this.add(client), true);
  }

  /** What an inactive client holds still counts for its role. */
  deactivate(client: Client): number {
    return this.#setActive(this.slotOf(client), false);
  }

  /** Counts resources for their client, or takes them back with sign -1. */
  count(holder: Holder, sign: 1 | -1): void {
    const slot = this.#find(holder) ?? this.add(holder);
    const holds = (this.#holds[slot] ?? 0) + sign;
    assert(holds >= 0, "a client releases only what it holds");
    this.#holds[slot] = holds;
    this.#updateIdle(slot);
    for (const resource of holder.resources) {
      if (resource.kind !== "SCALAR") continue;
      if (resource.shared && !this.#countCopy(holder, resource, sign)) continue;
      this.addAmount(slot, resource.name, sign * resource.thousandths);
    }
  }

  addAmount(slot: number, name: string, thousandths: number): void {
    const { parent, allocated } = this.columns;
    const kind = this.kinds.numberOf(name);
    for (let node = this.#leafOf(slot); node !== ROOT; node = parent[node] ?? ROOT) {
      const sum = allocated.get(node, kind) + thousandths;
      if (sum < 0) assert(false, `${this.nodeAt(node).name} has the ${name} that it gives back`);
      allocated.set(node, kind, sum);
      this.#noteChange(node);
    }
  }

  /** See `Engine.transfer`. */
  addAll(slot: number, thousandths: Float64Array, sign: 1 | -1): void {
    const { parent, allocated } = this.columns;
    const { columns, stride } = allocated.reach(thousandths.length - 1);
    for (let node = this.#leafOf(slot); node !== ROOT; node = parent[node] ?? ROOT) {
      const begin = node * stride;
      for (let kind = 0; kind < thousandths.length; kind++) {
        columns[begin + kind] = (columns[begin + kind] ?? 0) + sign * (thousandths[kind] ?? 0);
      }
      this.#noteChange(node);
    }
  }

  /** The client was made an offer; see `TreeNode.turns`. */
  tookTurn(client: Client): void {
    this.countTurn(this.slotOf(client));
  }

  countTurn(slot: number): void {
    const { parent, turns } = this.columns;
    for (let node = this.#leafOf(slot); node !== ROOT; node = parent[node] ?? ROOT) {
      turns[node] = (turns[node] ?? 0) + 1;
      this.#noteChange(node);
    }
  }

  /** Instead of counting turns: numbers these clients from `first`, and all others 0. */
  setTurns(clients: readonly Client[], first: number): void {
    const { parent, turns } = this.columns;
    for (const node of this.#numbered.splice(0)) {
      turns[node] = 0;
      if (this.#nodes[node] !== undefined) this.#noteChange(node);
    }
    for (const [at, client] of clients.entries()) {
      let node = this.#leafOf(this.slotOf(client));
      for (; node !== ROOT && turns[node] === 0; node = parent[node] ?? ROOT) {
        turns[node] = first + at;
        this.#numbered.push(node);
        this.#noteChange(node);
      }
    }
  }

  /** The nodes from the client's top-level role down to its leaf; none if it is not in the tree. */
  pathOf(client: Client): readonly Node[] {
    const slot = this.#find(client);
    const path: Node[] = [];
    let node = slot === undefined ? ROOT : this.#leafOf(slot);
    for (; node !== ROOT; node = this.columns.parent[node] ?? ROOT) path.unshift(this.nodeAt(node));
    return path;
  }

  /** The active clients, best first. Meanwhile only the client returned last may be changed. */
  *order(request: OrderRequest, agent = NONE): Generator<Client, void, undefined> {
    const walk = new Walk(this);
    walk.begin(request, agent);
    for (let slot = walk.next(); slot !== NONE; slot = walk.next()) yield this.clientAt(slot);
  }

  /** Orders the node's active children: in place for a comparison, or else as an iterator. */
  sort(node: number, source: Prng, agent: number): Iterator<TreeNode> | undefined {
    const siblings = this.siblingsIn(node);
    const by = this.#settleBy;
    if (by !== undefined) {
      if (!siblings.isSettled(by.totalVersion)) siblings.settle(by);
      return undefined;
    }
    assert("arrange" in this.#policy, "a policy compares or arranges");
    const active = siblings.active(this.columns).map(this.nodeAt, this);
    if (active.length < 2) return active.values();
    // Each agent and role has its own lots, so they do not depend on which walks a mask has saved.
    const { role, name } = this.nodeAt(node);
    const random = agent === NONE ? source : source.fork(`${agent} ${role} ${name}`);
    return this.#policy.arrange(active, { random })[Symbol.iterator]();
  }

  slotOf(client: Client): number {
    return defined(this.#find(client), "the sorter knows the client");
  }

  activeSlotOf(client: Client): number | undefined {
    const slot = this.#find(client);
    return slot !== undefined && this.columns.active[this.#leafOf(slot)] === 1 ? slot : undefined;
  }

  clientAt(slot: number): Client {
    return defined(this.nodeAt(this.#leafOf(slot)).client, "a leaf is a client");
  }

  nodeAt(node: number): Node {
    return defined(this.#nodes[node], "the node exists");
  }

  /** All nodes, the root included. */
  nodes(): readonly Node[] {
    return this.#nodes.filter((node) => node !== undefined);
  }

  siblingsIn(node: number): Siblings {
    return defined(this.#siblings[node], "the node is an inner one");
  }

  roleNode(role: string): number | undefined {
    if (!role.includes("/")) return this.#child(ROOT, role);
    let node: number | undefined = ROOT;
    for (const name of role.split("/")) node = this.#child(node, name);
    return node;
  }

  /**
   * Dominant share: the largest fraction of any one kind of resource, divided by the weight. Result
   * ≥ 0, not capped at 1. A kind that the total does not have counts as 0. Past use adds to it.
   *
   * Source: Ghodsi et al., "Dominant Resource Fairness", NSDI 2011, section 4.
   */
  shareOf(node: number): number {
    const { allocated, weight } = this.columns;
    const ownWeight = weight[node] ?? 1;
    const { columns, stride } = allocated;
    let share = 0;
    for (let kind = 0; kind < stride; kind++) {
      const has = columns[node * stride + kind] ?? 0;
      const all = this.#total[kind] ?? 0;
      // One division, so that shares that are equal as fractions are equal as numbers too.
      if (has > 0 && all > 0) share = Math.max(share, has / (all * ownWeight));
    }
    for (const [kind, has] of allocated.others(node) ?? []) {
      const all = this.#total[kind] ?? 0;
      if (all > 0) share = Math.max(share, has / (all * ownWeight));
    }
    return share + (this.columns.pastShare[node] ?? 0);
  }

  /** For what-if: the turn counts and the idle clients, which do not follow from rows. */
  marks() {
    const turns = new Map(this.nodes().map((node) => [node.key, node.turns]));
    return { turns, idle: new Set([...this.#idle].map((slot) => this.clientAt(slot))) };
  }

  restore({ turns, idle }: ReturnType<Sorter["marks"]>): void {
    this.removeIdle();
    for (const client of idle) this.add(client);
    for (const { node, key } of this.nodes()) {
      this.columns.turns[node] = turns.get(key) ?? 0;
      this.#siblings[node]?.forgetOrder();
    }
  }

  #find({ role, frameworkId }: Client): number | undefined {
    const leaf = this.#child(this.#child(this.roleNode(role), OWN_NAME), frameworkId);
    return leaf === undefined ? undefined : this.columns.client[leaf];
  }

  #child(parent: number | undefined, name: string): number | undefined {
    return parent === undefined ? undefined : this.#siblings[parent]?.byName.get(name);
  }

  #leafOf(slot: number): number {
    return defined(this.#leaves[slot], "the client has a leaf");
  }

  #setActive(slot: number, isActive: boolean): number {
    const { parent, active } = this.columns;
    const leaf = this.#leafOf(slot);
    const change = Number(isActive) - (active[leaf] ?? 0);
    this.activeClients += change;
    for (let node = leaf; change !== 0 && node !== ROOT; node = parent[node] ?? ROOT) {
      active[node] = (active[node] ?? 0) + change;
      this.#noteChange(node);
    }
    this.#updateIdle(slot);
    return slot;
  }

  #updateIdle(slot: number): void {
    const isIdle = this.#holds[slot] === 0 && this.columns.active[this.#leafOf(slot)] === 0;
    if (isIdle) this.#idle.add(slot);
    else this.#idle.delete(slot);
  }

  /** A client's copies of a shared volume count once, as in Mesos: true for the first and last. */
  #countCopy({ frameworkId, role, agentId }: Holder, volume: Resource, sign: 1 | -1): boolean {
    // A persistence id is unique per agent and role.
    const id = `${agentId}/${reservedRole(volume)}/${volume.disk?.persistence?.id}`;
    const key = `${frameworkId}/${role}/${id}`;
    const before = this.#volumeCopies.get(key) ?? 0;
    const after = before + sign;
    if (after === 0) this.#volumeCopies.delete(key);
    else this.#volumeCopies.set(key, after);
    return before === 0 || after === 0;
  }

  /** The node may have to move among its siblings. */
  #noteChange(node: number): void {
    const parent = this.columns.parent[node] ?? NONE;
    if (parent !== NONE) this.#siblings[parent]?.noteChange(this.columns, node);
  }

  #addRole(parent: number, name: string): number {
    const role = parent === ROOT ? name : `${this.nodeAt(parent).role}/${name}`;
    const node = this.#addNode(parent, { name, role });
    this.columns.setSettings(node, this.#settings.get(role) ?? DEFAULT_ROLE_SETTINGS);
    return node;
  }

  #addNode(parent: number, names: NodeNames): number {
    const node = this.columns.take(parent);
    if (parent !== NONE) this.siblingsIn(parent).add(this.columns, names.name, node);
    this.#nodes[node] = new Node(this, node, names);
    this.#siblings[node] = names.client === undefined ? new Siblings() : undefined;
    return node;
  }
}

type NodeNames = Pick<TreeNode, "name" | "role"> & { readonly client?: Client };

/** A node's names, and a live view of its numbers. */
class Node implements TreeNode {
  readonly #sorter: Sorter;
  readonly node: number;
  readonly name: string;
  readonly role: string;
  readonly client: Client | undefined;

  constructor(sorter: Sorter, node: number, { name, role, client }: NodeNames) {
    this.#sorter = sorter;
    this.node = node;
    this.name = name;
    this.role = role;
    this.client = client;
  }

  /** Identifies the node even after it was removed and added again. */
  get key(): string {
    return `${this.role} ${this.client === undefined ? "" : "./"}${this.name}`;
  }

  get settings(): RoleSettings {
    const { weight, priority } = this.#sorter.columns;
    return { weight: weight[this.node] ?? 1, priority: priority[this.node] ?? 0 };
  }

  get turns(): number {
    return this.#sorter.columns.turns[this.node] ?? 0;
  }

  get share(): number {
    return this.#sorter.shareOf(this.node);
  }

  get allocated(): ReadonlyMap<string, number> {
    const { columns, kinds } = this.#sorter;
    const amounts = [...columns.allocated.entries(this.node)];
    return new Map(amounts.map(([kind, thousandths]) => [kinds.nameOf(kind), thousandths]));
  }
}
