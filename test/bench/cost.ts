/**
 * Counts what the platform bills, with the production master, relay and agents on virtual time.
 * docs/guides/costs.md explains the result.
 */

import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../agent/testing/hosts/network.ts";
import { STORE_BOUNDS } from "../../worker/durable/store/bounds.ts";
import { type BilledUsage, listPrice, MONTH_MS } from "../../worker/protocol/billing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type * as scheduler from "../../worker/protocol/v1/scheduler.ts";
import { assert } from "../../worker/std/assert.ts";
import { checkedStore } from "../control-plane/checked-store.ts";
import { clusterLink } from "../simulator/agent-link.ts";
import { AgentNode } from "../simulator/agent-node.ts";
import { FrameworkClient } from "../simulator/framework-client.ts";
import { faultKinds, optionsOf } from "../simulator/options.ts";
import { World } from "../simulator/world.ts";
import type { Benchmark, Measured } from "./figure.ts";

export type Counts = Record<"workerRequests" | "objectRequests" | "rowsWritten", number>;

const HOUR_MS = 3_600_000;
const HOURS_PER_MONTH = MONTH_MS / HOUR_MS;
/** As many as the master remembers: from then on each ended task also deletes an older one. */
const TASKS = 1_000;

const resources: mesos.Resource[] = [
  { name: "cpus", type: "SCALAR", scalar: { value: 1 } },
  { name: "mem", type: "SCALAR", scalar: { value: 128 } },
];

export const cost: Benchmark = {
  name: "cost",
  measure: async () => {
    const one = await new CountedCluster(1).idleHour();
    const eleven = await new CountedCluster(11).idleHour();
    const node = counts((kind) => (eleven[kind] - one[kind]) / 10);
    const cluster = counts((kind) => one[kind] - node[kind]);
    const tasks = await new CountedCluster(1).runTasks();
    return [
      priced("1,000 node-months; counts of a node-hour", node, 1_000 * HOURS_PER_MONTH),
      priced(
        "a month of master and relay, without duration; counts of an hour",
        cluster,
        HOURS_PER_MONTH,
      ),
      priced(
        "a million tasks; counts of one",
        counts((kind) => tasks[kind] / TASKS),
        1e6,
      ),
    ];
  },
};

export function counts(of: (kind: keyof Counts) => number): Counts {
  return {
    workerRequests: of("workerRequests"),
    objectRequests: of("objectRequests"),
    rowsWritten: of("rowsWritten"),
  };
}

export function priced(name: string, facts: Counts, times: number): Measured {
  const dollars = listPrice({
    worker_requests: facts.workerRequests,
    object_requests: facts.objectRequests,
    rows_written: facts.rowsWritten,
  });
  return { figure: { name, unit: "$", budget: undefined }, samples: [dollars * times], facts };
}

export function hourlyFacts(month: BilledUsage): Counts & { objectsAwake: number } {
  return {
    workerRequests: month.worker_requests / HOURS_PER_MONTH,
    objectRequests: month.object_requests / HOURS_PER_MONTH,
    rowsWritten: month.rows_written / HOURS_PER_MONTH,
    objectsAwake: (month.awake_seconds * 1_000) / MONTH_MS,
  };
}

class CountedCluster {
  readonly #world = new World(optionsOf(1, { long: false }, faultKinds), { checked: false });
  readonly #plane = new ControlPlane({
    clock: this.#world.clock,
    openStore: checkedStore(STORE_BOUNDS),
    observeMaster: () => (outcome) => this.#world.truth.masterDid(outcome),
    network: (call) => {
      this.#rpcsBetweenObjects++;
      return rpc(this.#world, call);
    },
    // Called once for the arguments and once for the result.
    onRpc: () => {
      this.#rpcs += 0.5;
    },
  });
  readonly #framework = new FrameworkClient(this.#world, {
    name: "batch",
    info: { user: "root", name: "batch" },
    master: this.#plane.cluster.master,
    onEvent: (event) => this.#handle(event),
    onLost: () => {},
  });
  #rpcs = 0;
  #rpcsBetweenObjects = 0;
  #finished = 0;

  constructor(agents: number) {
    for (let at = 0; at < agents; at++) {
      const name = `agent${at}`;
      const info = { hostname: name, port: 5051, resources };
      new AgentNode(this.#world, { name, info, controlPlane: clusterLink(this.#plane) });
    }
  }

  idleHour(): Promise<Counts> {
    const { clock } = this.#world;
    return this.#countSecondRun(() => clock.runUntil(clock.nowMs + HOUR_MS));
  }

  /** One task at a time, so that no two share a request. */
  runTasks(): Promise<Counts> {
    const { clock } = this.#world;
    this.#framework.subscribe();
    return this.#countSecondRun(async () => {
      this.#finished = 0;
      await clock.runUntil(clock.nowMs + HOUR_MS, () => this.#finished === TASKS);
      assert(this.#finished === TASKS, "all tasks have finished");
    });
  }

  async #countSecondRun(run: () => Promise<void>): Promise<Counts> {
    await run();
    const before = this.#totals();
    await run();
    const after = this.#totals();
    return counts((kind) => after[kind] - before[kind]);
  }

  #totals(): Counts {
    const plane = this.#plane;
    const relays = [...plane.state.tables.relay.values()].map(({ id }) => plane.relay(id));
    const sum = (what: "requests" | "alarmsSet"): number =>
      [plane.master, ...relays].reduce((total, { billed }) => total + billed[what], 0);
    return {
      // The edge makes one RPC for each request.
      workerRequests: this.#rpcs - this.#rpcsBetweenObjects,
      objectRequests: sum("requests"),
      rowsWritten: plane.store.rowsWritten + plane.relayRowsWritten + sum("alarmsSet"),
    };
  }

  #handle({ offers, update }: scheduler.Event): void {
    for (const { id, agent_id } of offers?.offers ?? []) {
      const name = String(this.#world.newIntent());
      const command = { value: `run 2000 exit 0 term 0 intent ${name}` };
      const task_infos = [{ name, task_id: { value: name }, agent_id, resources, command }];
      const operations = [{ type: "LAUNCH", launch: { task_infos } } as const];
      this.#framework.call({ type: "ACCEPT", accept: { offer_ids: [id], operations } });
    }
    if (update === undefined) return;
    const { agent_id, task_id, uuid, state } = update.status;
    if (agent_id && uuid)
      this.#framework.call({ type: "ACKNOWLEDGE", acknowledge: { agent_id, task_id, uuid } });
    if (state === "TASK_FINISHED") this.#finished++;
  }
}
