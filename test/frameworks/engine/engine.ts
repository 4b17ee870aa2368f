/** The services' core in a test cluster, without its views. Each step checks the invariants. */

import type { BuiltIn, Visit } from "../../../worker/frameworks/built-in.ts";
import type { Announcement } from "../../../worker/frameworks/core/contract.ts";
import type { ChangeRequest, Command } from "../../../worker/frameworks/services/core/commands.ts";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import { pastDeployments } from "../../../worker/frameworks/services/core/deploying/history.ts";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import { isServing } from "../../../worker/frameworks/services/core/rows/instance-facts.ts";
import { treeOf } from "../../../worker/frameworks/services/core/selectors.ts";
import type { ServicesKinds, State } from "../../../worker/frameworks/services/core/state.ts";
import { whyUnfinished } from "../../../worker/frameworks/services/core/why.ts";
import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { NO_CHANGE } from "../../../worker/frameworks/services/model/tree.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { type ClusterOptions, startCluster } from "../support/cluster.ts";
import type { TestTask } from "../support/task.ts";

export const CHECKED = { healthChecks: [{ protocol: "HTTP" }] };
export const WITH_VOLUME = {
  container: {
    type: "MESOS",
    volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 100 } }],
  },
};

export function commandOf(task: TestTask): string | undefined {
  return task.info.command?.value;
}

/** The command decides: `crash` fails, `sick` stays unhealthy, `slow` stays staging. */
function obey(task: TestTask): void {
  if (commandOf(task) === "slow") return;
  task.run();
  if (commandOf(task) === "crash") task.end("TASK_FAILED", "Command exited with status 1");
  task.setHealthy(commandOf(task) !== "sick");
}

/** Definitions have no deadline, drain or proof unless the test asks. */
export async function startEngine(agents: ClusterOptions["agents"] = 1) {
  const announced: Announcement[] = [];
  /** After each step. */
  const counts: { readonly serving: number; readonly launched: number }[] = [];
  let latest: State | undefined;
  let aheadMs = 0;
  let onVisit = (_: Visit<ServicesKinds>) => {};
  const services: BuiltIn<ServicesKinds> = {
    frameworkName: "marathon",
    core: {
      ...servicesCore,
      step(state, stamped) {
        const outcome = servicesCore.step(state, { ...stamped, nowMs: stamped.nowMs + aheadMs });
        const broken = brokenInvariant(state);
        assert(broken === undefined, `invariant ${broken}`);
        latest = state;
        const launched = state.instances.rows().filter(({ launch }) => launch);
        counts.push({ serving: launched.filter(isServing).length, launched: launched.length });
        for (const it of outcome.effects)
          if (it.type === "ANNOUNCE") announced.push(it.announcement);
        return outcome;
      },
    },
    serve(_, visit) {
      onVisit(visit);
      return new Response();
    },
  };
  const cluster = await startCluster({ agents, builtIns: { services } });
  cluster.onLaunch = obey;
  const state = () => defined(latest, "the core has taken a step");

  async function send(make: Command | ((state: State) => Command), token?: string) {
    let reply: ServicesKinds["reply"] | undefined;
    onVisit = (visit) => {
      reply = visit.command(typeof make === "function" ? make(visit.state()) : make);
    };
    await cluster.request("POST", "/services", {}, { token });
    return defined(reply, "the command was answered");
  }

  const deployFile = (file: object, request: Partial<ChangeRequest> = {}, token?: string) =>
    send((now) => {
      const read = changeFile(file, { dialect: "MARATHON", tree: treeOf(now), defaultRole: "*" });
      assert(read.ok, read.ok ? "" : JSON.stringify(read.error));
      return { type: "CHANGE", change: read.value, force: false, ...request };
    }, token);

  return {
    cluster,
    announced,
    counts,
    state,
    send,
    /** Moves only the clock that the core sees. */
    skipAhead(ms: number) {
      aheadMs += ms;
    },
    deployFile,
    deploy(app: object, request?: Partial<ChangeRequest>, token?: string) {
      const stored = latest?.services.has(Reflect.get(app, "id") ?? "/web");
      const rimrock = { ...(!stored && { drainSeconds: 0 }), ...Reflect.get(app, "rimrock") };
      return deployFile({ id: "/web", cmd: "v1", cpus: 0.1, ...app, rimrock }, request, token);
    },
    remove: () =>
      send({ type: "CHANGE", change: { ...NO_CHANGE, removedSpecs: ["/web"] }, force: true }),
    commands: () => cluster.tasks().map(commandOf).sort(),
    taskIds: () =>
      cluster
        .tasks()
        .map(({ id }) => id)
        .sort(),
    hosts: () =>
      cluster
        .tasks()
        .map(({ agent }) => agent.hostname)
        .sort(),
    task: (at = 0) => defined(cluster.tasks().at(at), "the task runs"),
    instanceIds: () =>
      state()
        .instances.rows()
        .map(({ id }) => id),
    deploymentId: () => defined(state().deployments.rows()[0], "a deployment runs").id,
    history: () => pastDeployments(state(), {}, { limit: 100 }).toReversed(),
    why: (id = "/web") => whyUnfinished(state(), id, cluster.nowMs()),
    reserved: () =>
      cluster.agents.flatMap((it) => it.resources ?? []).filter((it) => it.reservations?.length),
    volumes: () =>
      cluster.agents
        .flatMap((it) => it.resources ?? [])
        .flatMap((it) => it.disk?.persistence?.id ?? []),
  };
}
