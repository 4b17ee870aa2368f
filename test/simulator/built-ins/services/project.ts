/**
 * A group with a step and a shared volume, and a user who applies, cancels and deletes it.
 *
 * 1. No run of a step starts twice.
 * 2. A version starts only after its step, or a later version's, has exited with 0.
 * 3. Every process finds what the earlier ones wrote, until the user gives a lost volume up.
 */
import { Violation } from "../../world.ts";
import { commandOf, type Process } from "../process.ts";
import type { Stage } from "../workload.ts";

export class ProjectUser {
  readonly #stage: Stage;
  /** By the name of their version, which is applied once. */
  readonly #steps = new Map<string, Process>();
  /** By volume id, the last task that wrote to it. */
  readonly #writers = new Map<string, string>();
  #volumesAllowed = 1;
  #last: string | undefined;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async act(): Promise<void> {
    const { world, client } = this.#stage;
    if (world.dice("project").below(8) > 0) return;
    const web = await client.get("/services/service", { id: "/shop/web" });
    const how = { id: "/shop/web", force: true, anyway: true };
    await world.pick("project", [
      ...[0, 0, 1].map((code) => () => this.#apply(code)),
      ...(web
        ? [
            () => client.post("/services/restart", how),
            () => client.post("/services/scale", { ...how, instances: 2 }),
            () => client.post("/services/delete", { ...how, id: "/shop" }),
          ]
        : []),
      ...(web?.deployment
        ? [() => client.post(`/services/deployments/${web.deployment}/cancel`)]
        : []),
    ])();
  }

  started(process: Process): void {
    const { taskId, behaviour, task, agent } = process;
    const [volume] = task.rimrock_terms?.shared_volumes ?? [];
    if (volume === undefined) return;
    const step = this.#steps.get(behaviour.name);
    if (behaviour.runMs !== undefined) {
      if (step) throw new Violation(`${taskId} repeats ${step.taskId}`);
      this.#steps.set(behaviour.name, process);
    } else if (
      ![...this.#steps].some(
        ([name, it]) =>
          it.exitCode === 0 && Number(name.slice(1, -1)) >= Number(behaviour.name.slice(1, -1)),
      )
    )
      throw new Violation(`${taskId} starts without its step`);
    const { volumes } = agent.machine;
    if (volumes.get(volume.id) !== (this.#writers.get(volume.id) ?? ""))
      throw new Violation(`${taskId} does not find the data of ${volume.id}`);
    for (const each of [volumes, this.#writers]) each.set(volume.id, taskId);
    if (this.#writers.size > this.#volumesAllowed) throw new Violation(`${taskId} starts empty`);
  }

  async unsettled(): Promise<string | undefined> {
    const { client, fleet } = this.#stage;
    const get = (name) => client.get("/services/service", { id: `/shop/${name}` });
    const [web, step] = [await get("web"), await get("web.before")];
    const volume = step?.volumes?.[0];
    const [, id, instance] = /kill (\S+) (\S+) --replace/.exec(`${step?.why} ${web?.why}`) ?? [];
    if (id && volume && !fleet.has(volume.agent_id)) {
      this.#volumesAllowed++;
      await client.post("/services/kill", { id, instance, mode: "replace" });
    }
    const running = fleet.processes().filter((it) => it.taskId.startsWith("shop_"));
    const isLast = running.length === 1 && running[0].behaviour.name === this.#last;
    if (isLast && web?.state === "running" && step?.state === "completed") return undefined;
    if (!this.#last || !web?.definition.cmd.includes(this.#last) || step?.state === "failed")
      this.#last = await this.#apply(0);
    return `/shop is ${web?.state}: ${web?.why} ${step?.why}`;
  }

  async #apply(code: number): Promise<string> {
    const { world, client } = this.#stage;
    const base = { of: "services", name: `p${world.newIntent()}p`, code, termMs: 300 };
    const runMs = world.pick("project", [10, 3_000, 12_000]);
    const web = {
      ...{ id: "web", role: "data", cpus: 0.1, mem: 32, instances: 1 },
      cmd: commandOf({ ...base, warmMs: 0 }),
      volumes: [{ shared: "media", path: "media", size: 16 }],
      rimrock: {
        before: commandOf({ ...base, runMs }),
        rollBack: world.pick("project", [true, false]),
        deadlineSeconds: world.faultsOn ? 20 : 0,
      },
    };
    await client.post("/services", { force: true, anyway: true }, { id: "/shop", apps: [web] });
    return base.name;
  }
}
