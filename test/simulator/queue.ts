/** The endless queue on virtual time. Its tasks end only when it is stopped. */
import type { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import type { Environment } from "../../agent/testing/hosts/environment.ts";
import type { TaskProgram } from "../../agent/testing/hosts/programs.ts";
import type { RunPage } from "../../worker/protocol/runs/runs.ts";
import { isTerminal } from "../../worker/protocol/task-state.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type * as scheduler from "../../worker/protocol/v1/scheduler.ts";
import { unreserved } from "../../worker/resources/algebra.ts";
import { quantitiesOf, quantityOf } from "../../worker/resources/quantities.ts";
import {
  QUEUE_FILTERS,
  QUEUE_NAME,
  type QueueShape,
  queueFramework,
  queueRun,
  queueTasks,
} from "../support/endless-queue.ts";
import { Client, visits } from "./built-ins/client.ts";
import { FrameworkClient } from "./framework-client.ts";

export class Queue {
  readonly shape: QueueShape;
  readonly #plane: () => ControlPlane;
  readonly #runs: Client;
  readonly #framework: FrameworkClient | undefined;
  /** Each ends one running task. */
  readonly #exits = new Set<(code: number) => void>();
  #isOn = false;

  /** `plane` is a function, because a server can be replaced. */
  constructor(world: Environment, plane: () => ControlPlane, shape: QueueShape) {
    [this.#plane, this.shape] = [plane, shape];
    this.#runs = new Client((path, body) => visits(plane().cluster, "runs")(path, body));
    if (shape.kind !== "Mesos framework") return;
    this.#framework = new FrameworkClient(world, {
      name: QUEUE_NAME,
      info: queueFramework(shape),
      master: new Proxy({}, { get: (_, method) => plane().cluster.master[method] }),
      onEvent: (event) => this.#handle(event),
      onLost() {},
    });
    this.#framework.subscribe();
  }

  /** A fault can defeat this, and `stop` too. Both can be repeated. */
  async start(): Promise<void> {
    this.#isOn = true;
    if (this.#framework) return this.#framework.call({ type: "REVIVE" });
    if ((await this.#liveRuns())?.length === 0)
      await this.#runs.post("/runs", {}, queueRun(this.shape));
  }

  /** An import holds the pending instances of a run until someone asks for them. */
  async retry(): Promise<void> {
    for (const { id } of (await this.#liveRuns()) ?? []) await this.#runs.post(`/runs/${id}/retry`);
  }

  async stop(): Promise<void> {
    this.#isOn = false;
    this.#framework?.call({ type: "SUPPRESS" });
    for (const { id } of this.#framework ? [] : ((await this.#liveRuns()) ?? []))
      await this.#runs.post(`/runs/${id}/kill`);
    for (const exit of [...this.#exits]) exit(0);
  }

  /** Undefined unless the task is the queue's. */
  program(task: mesos.TaskInfo, exit: (code: number) => void): TaskProgram | undefined {
    if (task.command?.value !== this.shape.command) return undefined;
    this.#exits.add(exit);
    const [runMs, intent] = [this.#isOn ? undefined : 10, task.task_id.value];
    return { runMs, intent, code: 0, termMs: 100, ended: () => this.#exits.delete(exit) };
  }

  /** How many more of its tasks would fit beside the tasks and reservations that there are. */
  async missingTasks(): Promise<number> {
    await this.#plane().wake();
    const { agent, task, executor } = this.#plane().state.tables;
    const users = [...task.rows().filter(({ state }) => !isTerminal(state)), ...executor.rows()];
    const cpusOf = (resources) => quantityOf(quantitiesOf(unreserved(resources)), "cpus");
    let missing = 0;
    for (const { id, total, connection, service } of agent.rows()) {
      if (connection.state !== "CONNECTED" || service.state !== "ACTIVE") continue;
      const own = users.filter(({ agentId }) => agentId === id);
      const free = own.reduce((left, { resources }) => left - cpusOf(resources), cpusOf(total));
      missing += Math.floor(Math.max(0, free) / Math.round(this.shape.cpus * 1_000));
    }
    return missing;
  }

  async #liveRuns() {
    const page = await this.#runs.get<RunPage>("/runs", { limit: 100 });
    return page?.runs.filter(({ name, ended }) => name === QUEUE_NAME && ended === undefined);
  }

  #handle({ offers, update }: scheduler.Event): void {
    for (const offer of offers?.offers ?? []) {
      const task_infos = this.#isOn ? queueTasks(this.shape, offer) : [];
      const operations = task_infos.length > 0 ? [{ type: "LAUNCH", launch: { task_infos } }] : [];
      this.#accept(offer.id, operations);
    }
    const { agent_id, task_id, uuid } = update?.status ?? {};
    if (uuid)
      this.#framework.call({ type: "ACKNOWLEDGE", acknowledge: { agent_id, task_id, uuid } });
  }

  /** If the call may have been lost, the offer is returned, so that the queue hoards nothing. */
  #accept(offerId: mesos.OfferId, operations, filters = QUEUE_FILTERS): void {
    const accept = { offer_ids: [offerId], operations, filters };
    this.#framework.call({ type: "ACCEPT", accept }, (answer) => {
      if (answer === undefined) this.#accept(offerId, [], { refuse_seconds: 0 });
    });
  }
}
