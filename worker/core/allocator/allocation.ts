/**
 * The allocator's state: follows the tables' Changes, and updates the agent table, the agent queue,
 * the sorter, the quota ledger and the engine. Nothing here is stored; a restart rebuilds it.
 */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { add, isEmpty, subtract } from "../../resources/algebra.ts";
import {
  addQuantities,
  isMetered,
  meteredIn,
  quantityOf,
  subtractQuantities,
} from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { covers, leftOf } from "../../resources/shared.ts";
import { drawnFrom } from "../../resources/spare.ts";
import { assert, defined } from "../../std/assert.ts";
import type { Prng } from "../../std/prng.ts";
import type { Change } from "../../std/table.ts";
import { isInService } from "../facts/agent.ts";
import { gpusPerShare, sharedTotalOf, withSharedGpus } from "../facts/gpus.ts";
import { strictIsolation } from "../facts/isolation.ts";
import { constraintsOf } from "../facts/offer-constraints.ts";
import {
  type Holder,
  holderOf,
  holdersIn,
  holdsResources,
  isEndless,
  withLoan,
} from "../facts/task.ts";
import type { HoldRow, PlanRow } from "../state/claim-rows.ts";
import type { Filters } from "../state/filters.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { AgentRow, Client, FrameworkRow, RoleRow } from "../state/rows.ts";
import type { MasterSettings } from "../state/settings.ts";
import type { Measure } from "../state/share-rows.ts";
import { isSpareWork, type SpareRow } from "../state/spare-rows.ts";
import type { Allocator, MasterState } from "../state/state.ts";
import type { Tables } from "../state/tables.ts";
import { AgentQueue } from "./agent-queue.ts";
import { AgentTable } from "./agent-table.ts";
import { mismatchBits, takesSpare } from "./capabilities.ts";
import { Engine } from "./engine/engine.ts";
import { KeptQuota } from "./kept-quota.ts";
import { DEFAULT_MINIMUM, minimumOf } from "./minimum.ts";
import { isPolicyName, policies } from "./policies/index.ts";
import { type Policy, settingsAfter } from "./policy.ts";
import { QuotaLedger, type Withheld } from "./quota.ts";
import { RoleUse } from "./role-use.ts";
import { Sorter } from "./sorter/sorter.ts";
import { UseOrder } from "./use-order.ts";

export function allocationOf({ allocation }: MasterState): Allocation {
  assert(allocation instanceof Allocation, "the state comes from loadState");
  return allocation;
}

export class Allocation implements Allocator {
  readonly agents: AgentTable;
  readonly queue: AgentQueue;
  readonly #tables: Tables;
  readonly #filters: Filters;
  #isAllQueued = false;
  #total: Quantities = {};
  #engine: Engine | undefined;
  #quota: QuotaLedger | undefined;
  /** Belongs to `#quota`, and exists once a row has kept quota. */
  #keptQuota: KeptQuota | undefined;
  #setAside: KeptQuota | undefined;
  #roleUse: RoleUse | undefined;
  readonly #useOrders = new Map<Measure, UseOrder>();
  /** An entry outlasts its agent, whose holders may be taken back later in the turn. */
  readonly #gpusPerShare = new Map<AgentId, number>();
  #rolesWithQuota = 0;
  #spareTakers = 0;

  constructor(tables: Tables, filters: Filters, settings: MasterSettings) {
    this.#tables = tables;
    this.#filters = filters;
    this.agents = new AgentTable(settings);
    this.queue = new AgentQueue(settings.maxOffersPerFramework);
  }

  held(agentId: AgentId): Resources {
    return this.agents.held(agentId);
  }

  free(agent: AgentRow): Resources | undefined {
    const held = drawnFrom(agent.total, this.held(agent.id));
    if (isEmpty(held)) return agent.total;
    return covers(agent.total, held) ? leftOf(agent.total, held) : undefined;
  }

  spareLeft(id: AgentId): number {
    const slot = this.agents.slotOf(id);
    return slot === undefined ? 0 : this.agents.spareLeft(slot);
  }

  isSpareWanted(): boolean {
    return this.#spareTakers > 0;
  }

  slotOf(id: AgentId): number {
    return defined(this.agents.slotOf(id), "the agent has a slot");
  }

  queueAll(): void {
    this.#isAllQueued = true;
  }

  hasWork(): boolean {
    return this.queue.hasWork() || (this.#isAllQueued && this.#tables.agent.size > 0);
  }

  wakeAtMs(): number | undefined {
    return this.queue.wakeAtMs();
  }

  /** Begins a batch: takes up to `count` queued agents, in random order. */
  takeAgents(count: number, random: Prng): readonly number[] {
    this.#engine?.sorter.removeIdle();
    if (this.#isAllQueued) this.queue.addAll(this.agents.slots());
    this.#isAllQueued = false;
    return this.queue.take(count, random);
  }

  /** Built on first use. Undefined while no role has a quota, so that quota then costs nothing. */
  quota(): QuotaLedger | undefined {
    if (this.#rolesWithQuota === 0 || this.#quota !== undefined) return this.#quota;
    const quota = new QuotaLedger(this.#tables.role.values(), this.agents);
    for (const agent of this.#tables.agent.values())
      quota.countReserved(this.#countedAgent(agent), 1);
    for (const holder of allHolders(this.#tables))
      quota.countHeld(holder.role, this.counted(holder).resources, 1);
    this.#quota = quota;
    const { kept, plan } = this.#tables;
    const sumsOf = (part: Withheld): KeptQuota => this.#buildKeptQuota(quota, part);
    this.#keptQuota = kept.rows().some((it) => it.quota) ? sumsOf("withheld") : undefined;
    this.#setAside = plan.rows().some((it) => it.setAside) ? sumsOf("setAside") : undefined;
    return quota;
  }

  keptQuota(): KeptQuota | undefined {
    return this.quota() && this.#keptQuota;
  }

  setAside(): KeptQuota | undefined {
    return this.quota() && this.#setAside;
  }

  #buildKeptQuota(quota: QuotaLedger, part: Withheld): KeptQuota {
    const sums = new KeptQuota(quota, (holder) => this.counted(holder), part);
    for (const table of ["kept", "plan", "hold", "offer"] as const)
      for (const row of this.#tables[table].values()) sums.count(table, row, 1);
    return sums;
  }

  #followKeptQuota({ table, before, after }: Change): void {
    this.#keptQuota?.count(table, before, -1);
    this.#keptQuota?.count(table, after, 1);
    this.#setAside?.count(table, before, -1);
    this.#setAside?.count(table, after, 1);
    // The table name determines the row type.
    if (table === "plan") {
      const [old, now] = [before, after].map((it) => (it as PlanRow | undefined)?.setAside);
      if (old && old !== now) this.queue.noteFreed();
      if (now && !this.#setAside) this.#quota = undefined;
    }
    if (table !== "kept") return;
    if ((before as KeptRow | undefined)?.quota) this.queue.noteFreed();
    if ((after as KeptRow | undefined)?.quota && !this.#keptQuota) this.#quota = undefined;
  }

  isBelowShare(client: Client): boolean {
    return this.engine().sorter.activeClients > 1 && this.useOrder().isBelowShare(client);
  }

  hasQuota(): boolean {
    return this.#rolesWithQuota > 0;
  }

  reservableBy(role: string, kind: string): number {
    const quota = this.quota();
    return quota?.reservableBy(role, quota.kinds.numberOf(kind)) ?? Number.POSITIVE_INFINITY;
  }

  get total(): Quantities {
    return this.#total;
  }

  counted<H extends Pick<Holder, "agentId" | "resources">>(row: H): H {
    const holder = withLoan(row);
    if (this.#gpusPerShare.size === 0) return holder;
    const resources = withSharedGpus(holder.resources, this.#gpusPerShare.get(holder.agentId) ?? 0);
    return resources === holder.resources ? holder : { ...holder, resources };
  }

  mostGpusPerShare(): number {
    let most = 0;
    for (const part of this.#gpusPerShare.values()) most = Math.max(most, part);
    return most;
  }

  /** Cuts GPU shares down to what the role's limit on `gpus` leaves beside the whole GPUs. */
  withinGpuLimit({ role, agentId, resources }: Omit<Holder, "frameworkId">): Resources {
    const perShare = this.#gpusPerShare.get(agentId);
    const quota = perShare ? this.quota() : undefined;
    if (!perShare || quota === undefined) return resources;
    const whole = quantityOf(meteredIn(resources), "gpus");
    const left = quota.leftOf(topRole(role), quota.kinds.numberOf("gpus")) - whole;
    const most = 1_000 * Math.max(0, Math.floor(left / Math.floor(1_000 * perShare)));
    if (quantityOf(meteredIn(resources), GPU_SHARE) <= most) return resources;
    return resources.flatMap((it): Resources => {
      if (it.kind !== "SCALAR" || it.name !== GPU_SHARE || !isMetered(it)) return [it];
      return most > 0 ? [{ ...it, thousandths: most }] : [];
    });
  }

  #countedAgent(agent: AgentRow): AgentRow {
    const { resources } = this.counted({ agentId: agent.id, resources: agent.total });
    return resources === agent.total ? agent : { ...agent, total: resources };
  }

  /** Built on first use: only claims need it, with quota or GPUs, and the policy's settings. */
  roleUse(): RoleUse {
    if (this.#roleUse !== undefined) return this.#roleUse;
    const use = new RoleUse();
    const { agent, task, executor, kept } = this.#tables;
    for (const row of agent.values()) use.countReserved(this.#countedAgent(row), 1);
    for (const row of task.values())
      if (holdsResources(row))
        use.countRunning(
          this.counted(row),
          { lasts: isEndless(this.#tables, row), isSpare: isSpareWork(row) },
          1,
        );
    for (const row of [...executor.values(), ...kept.values()])
      use.countRunning(this.counted(row), { lasts: false, isSpare: isSpareWork(row) }, 1);
    for (const row of kept.values()) use.countKept(this.counted(row), 1);
    this.#roleUse = use;
    return use;
  }

  /** Built on first use, when the cluster's row names the policy. */
  engine(): Engine {
    this.#engine ??= this.#buildEngine();
    this.#engine.setQuota(this.quota());
    return this.#engine;
  }

  /** Built on first use: only claims need it. */
  useOrder(measure: Measure = "all"): UseOrder {
    let order = this.#useOrders.get(measure);
    if (order === undefined) {
      order = new UseOrder(this.#tables, this.#policy(), this, measure);
      this.#useOrders.set(measure, order);
    }
    return order;
  }

  /** For what-if: everything that undoing the Changes does not restore. */
  marks() {
    const sorter = this.#engine?.sorter.marks();
    return { isAllQueued: this.#isAllQueued, queue: this.queue.marks(), sorter };
  }

  restore({ isAllQueued, queue, sorter }: ReturnType<Allocation["marks"]>): void {
    this.#isAllQueued = isAllQueued;
    this.queue.restore(queue);
    if (sorter === undefined) this.#engine = undefined;
    else this.engine().sorter.restore(sorter);
  }

  filtersChanged(client: Client, agent: number): void {
    this.queue.add(agent);
    const engine = this.#engine;
    const slot = engine?.sorter.activeSlotOf(client);
    if (engine === undefined || slot === undefined) return;
    if (this.#filters.of(client, agent).length > 0) engine.filters.add(agent, slot);
    else engine.filters.remove(agent, slot);
  }

  follow(change: Change): void {
    const { table, before, after } = change;
    if (this.#quota !== undefined) this.#followKeptQuota(change);
    if (table === "cluster") this.#useOrders.clear();
    if (this.#useOrders.size > 0)
      for (const order of this.#useOrders.values()) order.follow(change);
    const settings = this.#engine && settingsAfter(this.#tables, change, "all");
    if (settings) this.#engine?.sorter.setRole(...settings);
    // Whether a task is endless depends on its framework, which may be known only later.
    if (table === "framework" && !(before && after)) this.#roleUse = undefined;
    // The table name determines the row type.
    if (table === "agent") this.#followAgent(before as AgentRow, after as AgentRow);
    else if (table === "role") this.#followRole(before as RoleRow, after as RoleRow);
    else if (table === "spare")
      this.#followSpare(((after ?? before) as SpareRow).agentId, after as SpareRow);
    else if (table === "cluster") this.#engine = undefined;
    else if (table === "framework") {
      this.#followFramework(before as FrameworkRow, after as FrameworkRow);
    } else if (table === "hold") {
      const [old, now] = [before as HoldRow | undefined, after as HoldRow | undefined];
      if (old?.earlyRoom) this.#countRoom(old.agentId, old.earlyRoom, -1);
      if (now?.earlyRoom) this.#countRoom(now.agentId, now.earlyRoom, 1);
      if (old?.resources === now?.resources) return;
      // Ports do not add up, so the old ones go first.
      if (old?.resources.length) this.#count(table, old, -1);
      if (now?.resources.length) this.#count(table, now, 1);
    } else {
      const [old, now] = [holderOf(table, before), holderOf(table, after)];
      if (old?.resources === now?.resources) return;
      if (old !== undefined) this.#count(table, old, -1);
      if (now !== undefined) this.#count(table, now, 1);
    }
  }

  #count(table: string, holder: Holder, sign: 1 | -1): void {
    const { agentId, frameworkId, role, resources } = holder;
    const counted = this.counted(holder);
    this.#countRoom(agentId, resources, sign);
    if (table !== "hold") this.#engine?.sorter.count(counted, sign);
    const covered = table === "offer" && sign > 0 ? this.#quota?.coveredFor(role) : undefined;
    this.#quota?.countHeld(role, counted.resources, sign);
    // An offer can put its team's preemptible work above the guarantee, which frees lent headroom.
    if (covered && this.#quota?.coveredFor(role)?.some((now, kind) => now > (covered[kind] ?? 0)))
      this.queue.noteFreed();
    if (table === "offer") this.queue.countOffer(frameworkId, sign);
    else if (table !== "hold")
      this.#roleUse?.countRunning(
        counted,
        {
          lasts: table === "task" && isEndless(this.#tables, holder),
          isSpare: isSpareWork(holder),
        },
        sign,
      );
    if (table === "kept") this.#roleUse?.countKept(counted, sign);
  }

  #countRoom(agentId: AgentId, resources: Resources, sign: 1 | -1): void {
    this.agents.setHeld(agentId, (sign > 0 ? add : subtract)(this.held(agentId), resources));
    if (sign > 0) return;
    this.queue.noteFreed();
    const slot = this.agents.slotOf(agentId);
    if (slot !== undefined) this.queue.add(slot);
  }

  #followAgent(before: AgentRow | undefined, after: AgentRow | undefined): void {
    const isIn = (row: AgentRow | undefined) => row?.connection.state === "CONNECTED";
    if (before !== undefined) {
      if (isIn(before)) this.#total = subtractQuantities(this.#total, sharedTotalOf(before));
      this.#quota?.countReserved(this.#countedAgent(before), -1);
      this.#roleUse?.countReserved(this.#countedAgent(before), -1);
    }
    if (after !== undefined) {
      if (isIn(after)) this.#total = addQuantities(this.#total, sharedTotalOf(after));
      this.#followGpuShares(after, { isNew: before === undefined });
      this.#quota?.countReserved(this.#countedAgent(after), 1);
      this.#roleUse?.countReserved(this.#countedAgent(after), 1);
      const slot = this.agents.put(after);
      // What-if restores a removed agent after its estimate.
      if (before === undefined) this.#followSpare(after.id, this.#tables.spare.get(after.id));
      this.queue.add(slot);
      const isSame = before?.total === after.total && isInService(after);
      if (!isSame) this.#engine?.filters.uncoverAgent(slot);
    } else if (before !== undefined) {
      const slot = this.slotOf(before.id);
      this.queue.remove(slot);
      this.#engine?.filters.forgetAgent(slot);
      this.agents.remove(slot);
    }
    this.#engine?.sorter.setTotal(this.#total);
    for (const order of this.#useOrders.values()) order.setTotal(this.#total);
    this.queue.noteFreed();
  }

  /** What was counted with another ratio cannot be taken back, so the sums are built anew. */
  #followGpuShares(agent: AgentRow, { isNew }: { readonly isNew: boolean }): void {
    const perShare = gpusPerShare(agent);
    if (perShare === (this.#gpusPerShare.get(agent.id) ?? 0)) return;
    this.#gpusPerShare.set(agent.id, perShare);
    if (isNew) return;
    [this.#engine, this.#quota, this.#roleUse] = [undefined, undefined, undefined];
    this.#useOrders.clear();
  }

  #followSpare(agentId: AgentId, row: SpareRow | undefined): void {
    const slot = this.agents.slotOf(agentId);
    if (slot === undefined) return;
    const before = this.agents.spareLeft(slot);
    this.agents.setEstimate(slot, row?.thousandths ?? 0);
    if (this.agents.spareLeft(slot) > Math.max(0, before)) this.queue.add(slot);
  }

  #followFramework(before: FrameworkRow | undefined, after: FrameworkRow | undefined): void {
    const { id: frameworkId } = defined(after ?? before, "a change has a row");
    const [old, now] = [activeRoles(before), activeRoles(after)];
    const wasTaker = old.length > 0 && before !== undefined && takesSpare(before);
    const isTaker = now.length > 0 && after !== undefined && takesSpare(after);
    this.#spareTakers += Number(isTaker) - Number(wasTaker);
    for (const role of old) {
      if (!now.includes(role)) this.#engine?.deactivate({ frameworkId, role });
    }
    if (now.length === 0) this.queue.forgetFramework(frameworkId);
    if (after?.connection.state !== "CONNECTED") return;
    const isNewTaker = isTaker && !wasTaker;
    if (this.#engine !== undefined) this.#activate(this.#engine, after, { isNewTaker });
    // A new subscription may bring capabilities that open up more agents.
    const isNew = before?.connection !== after.connection;
    if (isNew || isNewTaker || now.some((role) => !old.includes(role))) this.queueAll();
  }

  /** Also refreshes active clients: capabilities, minimums and constraints can change. */
  #activate(engine: Engine, framework: FrameworkRow, { isNewTaker = false } = {}): void {
    const isStrict = strictIsolation(this.#tables) !== undefined;
    for (const role of activeRoles(framework)) {
      const client = { frameworkId: framework.id, role };
      const wasActive = engine.sorter.activeSlotOf(client) !== undefined;
      const isConstrained = constraintsOf(framework)?.groups.has(role) === true;
      const slot = engine.activate(client, {
        mismatches: mismatchBits((each) => each.client(framework, role, isStrict)),
        needsRules: isConstrained || minimumOf(framework, role) !== DEFAULT_MINIMUM,
      });
      // Filters that covered an agent may not cover its spare CPUs.
      if (wasActive && !isNewTaker) continue;
      for (const agent of this.#filters.agentsOf(client)) engine.filters.add(agent, slot);
    }
  }

  #followRole(before: RoleRow | undefined, after: RoleRow | undefined): void {
    this.#rolesWithQuota += Number(after?.quota !== undefined);
    this.#rolesWithQuota -= Number(before?.quota !== undefined);
    this.#quota = undefined;
    this.queue.forgetWithheld();
    this.queueAll();
  }

  #policy(): Policy {
    const name = this.#tables.cluster.get("cluster")?.policy ?? "";
    // The stored name stays, so that the policy applies again once it is deployed.
    return isPolicyName(name) ? policies[name] : policies.drf;
  }

  #buildEngine(): Engine {
    const tables = this.#tables;
    const sorter = new Sorter(this.#policy(), this.agents.kinds);
    const engine = new Engine(sorter, this.agents);
    sorter.setTotal(this.#total);
    for (const table of ["role", "pastUse"] as const) {
      for (const after of tables[table].values()) {
        const settings = settingsAfter(tables, { table, after }, "all");
        if (settings) sorter.setRole(...settings);
      }
    }
    for (const framework of tables.framework.values()) this.#activate(engine, framework);
    for (const holder of holdersIn(tables)) sorter.count(this.counted(holder), 1);
    return engine;
  }
}

/** The room that claims hold counts towards quota, like an offer. */
function allHolders(tables: Tables): readonly Holder[] {
  return [...holdersIn(tables), ...tables.hold.rows().filter((it) => !isEmpty(it.resources))];
}

/** The roles in which the framework wants offers. */
function activeRoles(framework: FrameworkRow | undefined): readonly string[] {
  if (framework?.connection.state !== "CONNECTED") return [];
  const { roles, suppressedRoles } = framework;
  return roles.filter((role) => !suppressedRoles.includes(role));
}
