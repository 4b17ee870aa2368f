/** The least framework that the tests of `TestCluster` need. */
import type { TestCluster } from "../../agent/testing/index.ts";
import { type mesos, Scheduler, scalar } from "../../worker/sdk/index.ts";

type Operation = (offer: mesos.Offer) => mesos.OfferOperation;

export const resources = [scalar("cpus", 1), scalar("mem", 64)];

export function taskInfo(id: string, offer: mesos.Offer, more: Partial<mesos.TaskInfo> = {}) {
  const { agent_id } = offer;
  return {
    name: id,
    task_id: { value: id },
    agent_id,
    resources,
    command: { value: `run ${id}` },
    ...more,
  };
}

export class Launcher {
  readonly scheduler: Scheduler;
  readonly statuses: mesos.TaskStatus[] = [];
  readonly pending: Operation[] = [];
  subscriptions = 0;
  /** It declines the other offers. */
  accepts = (_: mesos.Offer): boolean => true;
  /** Runs before each launch. */
  beforeLaunch = async (): Promise<unknown> => undefined;
  readonly ended: Promise<unknown>;

  constructor(cluster: TestCluster, ...ids: string[]) {
    for (const id of ids) this.launch(id);
    const framework = {
      user: "",
      name: "launcher",
      checkpoint: true,
      failover_timeout: 3_600,
      capabilities: [{ type: "PARTITION_AWARE" as const }],
    };
    this.scheduler = new Scheduler({ ...cluster.connection, framework });
    this.ended = this.scheduler
      .run({
        SUBSCRIBED: () => void this.subscriptions++,
        OFFERS: async ({ offers }) => {
          for (const offer of offers) await this.#use(offer);
        },
        UPDATE: ({ status }) => void this.statuses.push(status),
      })
      .catch((error: unknown) => error);
  }

  launch(id: string, more?: Partial<mesos.TaskInfo>): this {
    this.pending.push((offer) => ({
      type: "LAUNCH",
      launch: { task_infos: [taskInfo(id, offer, more)] },
    }));
    return this;
  }

  status(id: string): mesos.TaskStatus | undefined {
    return this.statuses.findLast(({ task_id }) => task_id.value === id);
  }

  /** A condition. */
  has(id: string, state: mesos.TaskState): () => boolean {
    return () => this.status(id)?.state === state;
  }

  async #use(offer: mesos.Offer): Promise<void> {
    const operation = this.accepts(offer) ? this.pending.shift() : undefined;
    if (operation === undefined) return await this.scheduler.decline([offer]);
    await this.beforeLaunch();
    await this.scheduler.accept({ offer_ids: [offer.id], operations: [operation(offer)] });
  }
}
