/** Frameworks on the production SDK, connected to a cluster on virtual time. */
import { setMaxListeners } from "node:events";
import type { Clock } from "../../../agent/testing/hosts/clock.ts";
import {
  inProcessTransport,
  isTerminal,
  type mesos,
  Scheduler,
  type SchedulerEvent,
  type TaskToLaunch,
  takeResources,
} from "../../../worker/sdk/index.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { startCluster } from "../../frameworks/support/cluster.ts";
import { VirtualCluster } from "../sharing/virtual.ts";

export const SEEDS = [1, 2, 3];
export const TASK_SIZE = { cpus: 1, mem: 2_048 };
/** For resources that are of no use: the master offers them again as soon as they grow. */
export const USELESS: mesos.Filters = { refuse_seconds: 3_600 };

const MACHINE = "cpus:4;mem:15360";
const STUCK_AFTER_MS = 6 * 3_600_000;

export interface ModelTask {
  readonly seconds: number;
  readonly onFinished: () => void;
}

export const hostnames = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `node${index}`);

/** Runs each workload in a role of its own on one new cluster, and returns their results. */
export async function runTogether<T>(
  machines: readonly string[],
  workloads: readonly ((framework: ModelFramework) => Promise<T>)[],
): Promise<T[]> {
  const agents = machines.map((hostname) => ({ hostname, resources: MACHINE }));
  const cluster = await startCluster({ agents, nowMs: Date.UTC(2030, 0) });
  // Tasks report only their end. TASK_RUNNING changes no allocation, and slows the benchmark.
  cluster.onLaunch = () => {};
  const site = new VirtualCluster(cluster);
  const { clock } = cluster.site;
  const abort = new AbortController();
  setMaxListeners(0, abort.signal);
  const frameworks = workloads.map((_, index) => new ModelFramework(site, `role${index}`));
  try {
    await cluster.until(Promise.all(frameworks.map((it) => it.connect(abort.signal))));
    let results: T[] | undefined;
    Promise.all(frameworks.map((it, index) => defined(workloads[index], "same length")(it))).then(
      (all) => (results = all),
      (error) => clock.fail(error),
    );
    await clock.runUntil(clock.nowMs + STUCK_AFTER_MS, () => results !== undefined);
    return defined(results, "the workloads finish");
  } finally {
    abort.abort();
  }
}

/** A workload sets `onEvent` to answer offers, and calls `scheduler.revive` when it has work. */
export class ModelFramework {
  readonly role: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  onEvent = async (event: SchedulerEvent): Promise<void> => {
    if (event.type === "OFFERS") for (const offer of event.offers) await this.answer(offer, []);
  };
  readonly #running = new Map<string, ModelTask>();
  #launched = 0;

  constructor({ cluster }: VirtualCluster, role: string) {
    this.role = role;
    this.clock = cluster.site.clock;
    this.scheduler = new Scheduler({
      master: cluster.url,
      framework: { user: "", name: role, roles: [role], capabilities: [{ type: "MULTI_ROLE" }] },
      transport: inProcessTransport((request) => cluster.site.edge.fetch(request)),
      // This limit is in real time, of which a busy machine may need any amount.
      heartbeatsMissedMax: 1_000,
    });
  }

  /** Resolves once the framework is subscribed and has suppressed its offers. */
  connect(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#follow(signal, resolve).catch((error) => signal.aborted || this.clock.fail(error));
    });
  }

  sleep(seconds: number): Promise<void> {
    return new Promise((resolve) => this.clock.after(seconds * 1_000, resolve));
  }

  /** Takes tasks from `next` until the offer is full or `next` has none. Pass them to `answer`. */
  fill(offer: mesos.Offer, next: () => ModelTask | undefined): TaskToLaunch[] {
    const tasks: TaskToLaunch[] = [];
    let room = takeResources(offer.resources ?? [], TASK_SIZE);
    for (; room.ok; room = takeResources(room.rest, TASK_SIZE)) {
      const task = next();
      if (task === undefined) break;
      const name = `${this.role}-${this.#launched++}`;
      this.#running.set(name, task);
      const command = { value: `sleep ${task.seconds.toFixed(3)}` };
      tasks.push({ name, task_id: { value: name }, resources: room.taken, command });
    }
    return tasks;
  }

  answer(offer: mesos.Offer, tasks: readonly TaskToLaunch[], filters = USELESS): Promise<void> {
    return tasks.length > 0
      ? this.scheduler.launch(offer, tasks, { filters })
      : this.scheduler.decline({ offer_ids: [offer.id], filters });
  }

  async #follow(signal: AbortSignal, onConnected: () => void): Promise<void> {
    for await (const event of this.scheduler.subscribe({ signal })) {
      assert(event.type !== "DISCONNECTED", "the framework stays connected");
      if (event.type === "UPDATE" && isTerminal(event.status.state)) this.#ended(event.status);
      if (event.type === "SUBSCRIBED") await this.scheduler.suppress().then(onConnected);
      else await this.onEvent(event);
    }
  }

  #ended({ task_id, state, message }: mesos.TaskStatus): void {
    if (state !== "TASK_FINISHED") throw new Error(`${task_id.value} is ${state}: ${message}`);
    defined(this.#running.get(task_id.value), "a task finishes once").onFinished();
    this.#running.delete(task_id.value);
  }
}
