/**
 * An autoscaled service, and a user who pushes its demand.
 *
 * 1. Scaling down stops no instance whose latest reading said anything but idle.
 * 2. After the faults, as many instances run as the last demand asks for.
 */
import type { InstanceRow } from "../../../../worker/frameworks/services/core/rows.ts";
import type { ServicesKinds } from "../../../../worker/frameworks/services/core/state.ts";
import type { GaugeResults } from "../../../../worker/protocol/rimrock/checks.ts";
import type { Service } from "../../../../worker/protocol/services/answers.ts";
import { Violation } from "../../world.ts";
import { commandOf } from "../process.ts";
import type { Stage, Step } from "../workload.ts";

export const POOL_ID = "/pool";
const LAST_DEMAND = 1;

export class PoolUser {
  readonly #stage: Stage;
  /** By task id, the latest readings that the framework has heard. */
  readonly #heard = new Map<string, GaugeResults>();

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async act(): Promise<void> {
    const { world } = this.#stage;
    if (world.dice("pool").below(8) > 0) return;
    if ((await this.#push(world.dice("pool").below(5))) === undefined) await this.#deploy();
  }

  stepped({ input, changes }: Step<ServicesKinds>): void {
    const earlier = new Map(this.#heard);
    for (const event of input.type === "EVENTS" ? input.events : []) {
      const { task_id, rimrock } = event.type === "UPDATE" ? event.status : {};
      if (task_id === undefined || rimrock?.gauges === undefined) continue;
      if (rimrock.gauges.number > (this.#heard.get(task_id.value)?.number ?? 0))
        this.#heard.set(task_id.value, rimrock.gauges);
    }
    for (const change of changes.filter(({ table }) => table === "instance")) {
      // A Change has forgotten the type of its row.
      const [before, after] = [change.before, change.after] as (InstanceRow | undefined)[];
      const [task] = after?.launch?.tasks ?? [];
      if (!after?.launch?.isScaledIn || before?.launch?.stop || task?.startedMs === undefined)
        continue;
      // A step may stop the instance before it reads a later update.
      if (![earlier, this.#heard].some((it) => it.get(task.id)?.readings?.[0]?.value === 1))
        throw new Violation(`${task.id} is stopped to scale down, and was not seen idle`);
    }
  }

  async unsettled(): Promise<string | undefined> {
    const { client, fleet } = this.#stage;
    if ((await this.#push(LAST_DEMAND)) === undefined) await this.#deploy();
    const service = await client.get<Service>("/services/service", { id: POOL_ID });
    const { length } = fleet.processes().filter((it) => it.variable("MARATHON_APP_ID") === POOL_ID);
    return length === LAST_DEMAND && service?.counts.ready === LAST_DEMAND
      ? undefined
      : `${POOL_ID} has ${length} processes: ${JSON.stringify(service?.pool)}`;
  }

  #push(demand: number): Promise<unknown> {
    return this.#stage.client.post("/services/demand", { id: POOL_ID, demand });
  }

  #deploy(): Promise<unknown> {
    const cmd = commandOf({ of: "services", name: "worker", warmMs: 0, code: 0, termMs: 300 });
    const pool = { max: 3, busy: { cmd: "busy" }, idleSeconds: 6 };
    const file = { id: POOL_ID, cmd, role: "web", cpus: 0.1, mem: 32, rimrock: { pool } };
    return this.#stage.client.post("/services", { force: true, anyway: true }, file);
  }
}
