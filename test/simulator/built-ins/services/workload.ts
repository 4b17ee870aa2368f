/** Users who deploy, scale, roll back, kill and delete services at any moment. */

import { brokenInvariant } from "../../../../worker/frameworks/services/core/invariants.ts";
import type { ServicesKinds, State } from "../../../../worker/frameworks/services/core/state.ts";
import type { KillMode, Service, Stray } from "../../../../worker/protocol/services/answers.ts";
import { dnsLabelOf, type EndpointPage } from "../../../../worker/protocol/services/endpoints.ts";
import { instancesOf, isPod, tasksOf } from "../../../../worker/protocol/services/run-spec.ts";
import { textOf } from "../../../frameworks/reach/sample.ts";
import { Violation } from "../../world.ts";
import type { Process } from "../process.ts";
import type { Stage, Step, Workload } from "../workload.ts";
import {
  behaviourOf,
  isGood,
  randomCount,
  randomFile,
  randomShapes,
  type Shape,
} from "./definitions.ts";
import { PoolUser } from "./pool.ts";
import { ProjectUser } from "./project.ts";
import { Rules } from "./rules.ts";

export class ServicesWorkload implements Workload<ServicesKinds> {
  readonly #stage: Stage;
  readonly #shapes: readonly Shape[];
  readonly #rules = new Rules();
  /** In one world of five. */
  readonly #pool: PoolUser | undefined;
  /** In every other world. */
  readonly #project: ProjectUser | undefined;
  /** Hasty users interrupt deployments; patient ones let them finish. */
  readonly #pauseSeconds: number;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#pool = stage.world.options.seed % 5 === 1 ? new PoolUser(stage) : undefined;
    this.#project = stage.world.options.seed % 2 === 0 ? new ProjectUser(stage) : undefined;
    this.#shapes = randomShapes(stage.world);
    this.#pauseSeconds = stage.world.options.busyMs / 1_000 / stage.world.pick("user", [6, 10, 16]);
  }

  async act(): Promise<void> {
    const { world, client, fleet } = this.#stage;
    for (const { id } of fleet.agents) if (id && world.fault("agentDrained")) void fleet.drain(id);
    if (world.clock.nowMs === world.startMs) await this.#deploy(this.#shapes, "GOOD");
    if (fleet.queue && world.dice("queue").below(8) === 0) await fleet.queue.start();
    if (this.#pool) await this.#pool.act();
    if (this.#project) await this.#project.act();
    if (world.dice("user").below(this.#pauseSeconds) > 0) return;
    const shape = world.pick("user", this.#shapes);
    const service = await client.get<Service>("/services/service", { id: shape.id });
    if (service === undefined) await this.#deploy([shape], "GOOD");
    else await world.pick("user", this.#choices(shape, service))();
  }

  checkState(state: State): void {
    const problem = brokenInvariant(state);
    if (problem !== undefined) throw new Violation(problem);
  }

  stepped(step: Step<ServicesKinds>): void {
    this.#rules.stepped(step);
    this.#pool?.stepped(step);
  }

  started(process: Process): void {
    this.#rules.started(process);
    this.#project?.started(process);
  }

  signalled(process: Process): void {
    this.#rules.signalled(process, this.#stage.world.clock.nowMs);
  }

  async unsettled(): Promise<string | undefined> {
    this.#rules.checkVolumes();
    const problems = this.#pool ? [await this.#pool.unsettled()] : [];
    for (const shape of this.#shapes) problems.push(await this.#unsettled(shape));
    if (this.#project) problems.push(await this.#project.unsettled());
    problems.push(await this.#staleCopy());
    return problems.filter(Boolean).join("; ") || undefined;
  }

  async clear(): Promise<void> {
    const { client } = this.#stage;
    for (const id of [...this.#rules.specs.keys()])
      await client.post("/services/delete", { id, force: true });
    // The volumes of a replaced instance, and those of a removed service, wait for an operator.
    for (const { id, service } of (await client.get<{ strays: Stray[] }>("/services/strays"))
      ?.strays ?? []) {
      if (!this.#rules.hadTimeLimit(service) && !this.#rules.replaced.has(service))
        throw new Violation(`${id} has become a stray`);
      await client.post("/services/kill", { id: service, instance: id, mode: "wipe" });
    }
    for (const { id } of (await client.get("/volumes"))?.volumes ?? [])
      await client.post("/volumes/delete", { id });
  }

  async #staleCopy(): Promise<string | undefined> {
    const { client, fleet } = this.#stage;
    const page = await client.get<EndpointPage>("/services/endpoints", {});
    // As a first lookup does, on the agents that waited for one.
    for (const { endpoints } of fleet.agents) endpoints?.follow();
    for (const { name, endpoints } of fleet.agents) {
      for (const { id } of endpoints ? this.#shapes : []) {
        const served = page?.services.find((service) => service.id === id);
        const copied = endpoints?.find(dnsLabelOf(id));
        if (textOf(copied) !== textOf(served)) return `${name} has ${textOf(copied)} for ${id}`;
      }
    }
    return undefined;
  }

  #deploy(shapes: readonly Shape[], quality: "GOOD" | "BAD"): Promise<unknown> {
    const { world, client } = this.#stage;
    const files = shapes.map((shape) => randomFile(world, shape, quality));
    return client.post("/services", { force: true, anyway: true }, files);
  }

  #choices(shape: Shape, service: Service): readonly (() => Promise<unknown>)[] {
    const { world, client } = this.#stage;
    const { id, definition, deployment, instances, state } = service;
    const coin = world.pick("user", [true, false]);
    const how = { force: coin, anyway: true };
    const update = () => this.#deploy([shape], "GOOD");
    const scale = () =>
      client.post("/services/scale", { ...how, id, instances: randomCount(world, shape) });
    const cancel = () => client.post(`/services/deployments/${deployment}/cancel`, { keep: coin });
    const promote = () => client.post(`/services/deployments/${deployment}/promote`);
    const { set, everyAgent } = definition.rimrock;
    const mode = world.pick<KillMode>("user", [
      "restart",
      "wipe",
      set || everyAgent ? "restart" : "scale",
    ]);
    const kill = () =>
      client.post("/services/kill", { id, mode, instance: world.pick("user", instances).id });
    const leaveOut = () => {
      const others = [...this.#rules.specs.values()].filter(
        (it) => it.id !== id && !it.id.startsWith("/shop/"),
      );
      const file = { id: "/", apps: others.filter((it) => !isPod(it)), pods: others.filter(isPod) };
      return others.length > 0 ? client.post("/services", how, file) : scale();
    };
    return [
      ...(service.volumes ? [leaveOut, leaveOut] : []),
      ...[update, update, scale, scale],
      () => this.#deploy([shape], "BAD"),
      () => this.#deploy([shape], "BAD"),
      () => this.#deploy(this.#shapes, "GOOD"),
      () => client.post("/services", how, { ...definition, labels: { n: `${world.newIntent()}` } }),
      () => client.post("/services/restart", { ...how, id }),
      () => client.post("/services/rollback", { ...how, id }),
      () => client.post("/services/delete", { id, force: coin }),
      ...(instances.length > 0 ? [kill, kill] : []),
      ...(deployment ? [cancel, cancel] : []),
      ...(state === "paused" ? Array(8).fill(promote) : []),
    ];
  }

  async #unsettled(shape: Shape): Promise<string | undefined> {
    const { client, fleet } = this.#stage;
    const { id } = shape;
    const running = fleet
      .processes()
      .filter((process) => process.variable("MARATHON_APP_ID") === id);
    if (!this.#rules.specs.has(id))
      return running[0] && `${running[0].taskId} runs, and is deleted`;
    const service = await client.get<Service>("/services/service", { id });
    if (service === undefined || (await this.#mend(shape, service)))
      return `${id} needed an operator`;
    const { definition, state, why, counts } = service;
    if (state !== "running" && state !== "suspended") return `${id} is ${state}: ${why}`;
    const wanted = instancesOf(definition) * (shape.kind === "every" ? fleet.agents.size : 1);
    const { name } = behaviourOf(definition);
    const other = running.find(({ isHealthy, behaviour }) => !isHealthy || behaviour.name !== name);
    if (other !== undefined) return `${other.taskId} is not a healthy ${name}`;
    if (running.length !== wanted * tasksOf(definition).length || counts.ready !== wanted)
      return `${id} wants ${wanted} instances, reports ${counts.ready} and has ${running.length} processes`;
    const isSpread = new Set(running.map(({ agent }) => agent)).size === wanted;
    return ["every", "unique"].includes(shape.kind) && !isSpread
      ? `${id} runs twice on an agent`
      : undefined;
  }

  /** Does only what the framework leaves to people. Returns the answer to that, if any. */
  async #mend(shape: Shape, service: Service): Promise<unknown> {
    const { client, fleet } = this.#stage;
    const { id, state, deployment, last_deployment: last, definition, instances, counts } = service;
    const held = instances.find(
      ({ agent_id, member, volumes }) =>
        agent_id &&
        !fleet.has(agent_id) &&
        (member !== undefined || volumes.length > 0 || shape.kind === "single"),
    );
    if (held)
      return await client.post("/services/kill", { id, instance: held.id, mode: "replace" });
    if (state === "paused") return await client.post(`/services/deployments/${deployment}/promote`);
    if (deployment && last?.deadline) return undefined;

    const isLeftHalfway = !deployment && counts.outdated > 0 && this.#rules.interrupted.has(id);
    if (state !== "stopped" && !isLeftHalfway && isGood(behaviourOf(definition))) return undefined;
    return await this.#deploy([shape], "GOOD");
  }
}
