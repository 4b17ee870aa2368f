/** A cluster whose services have their instances, and whose other CPUs an endless queue has. */

import { onTestFinished } from "vitest";
import type { LaunchedTask, TaskBehavior } from "../../../agent/testing/tasks.ts";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { Launcher } from "../../testing/launcher.ts";

export const MACHINE = "cpus:4;mem:8192;disk:10000;ports:[31000-31099]";
export const STOP_FIRST = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };

const crunch = { name: "crunch", command: "crunch", cpus: 1, instances: 90 };

export const QUEUES = {
  "another team's runs": (cluster) => cluster.operator.runs.create({ ...crunch, role: "lab" }),
  "runs of the same role": (cluster) => cluster.operator.runs.create({ ...crunch, role: "prod" }),
  "spare runs": (cluster) => cluster.operator.runs.create({ ...crunch, role: "lab", spare: true }),
  "a Mesos framework"(cluster) {
    const launcher = new Launcher(cluster);
    launcher.accepts = (offer) => cpusOf(offer) >= 1;
    for (let at = 0; at < 90; at++) launcher.launch(`c${at}`, { command: { value: "crunch" } });
  },
} satisfies Record<string, (cluster: TestCluster) => unknown>;

function cpusOf({ resources }) {
  return resources.find(({ name }) => name === "cpus")?.scalar.value ?? 0;
}

interface Options {
  readonly queue?: keyof typeof QUEUES | "none";
  readonly agents?: string[];
  readonly networks?: readonly string[];
  /** Commands of the CLI, before the services are applied. */
  readonly setUp?: string[];
  readonly behave?: (task: LaunchedTask) => TaskBehavior | undefined;
}

/** The services are in the role `prod`, have two CPUs, and run the command "v1". */
export async function fullCluster(services: object[], options: Options = {}) {
  const { queue = "another team's runs", agents = ["a", "b", "c"], setUp = [], behave } = options;
  const cluster = new TestCluster({
    agents: Object.fromEntries(
      agents.map((it) => [it, { resources: MACHINE, networks: options.networks }]),
    ),
  });
  onTestFinished(() => cluster.close());
  cluster.tasks((task) => behave?.(task) ?? (task.command === "bad" ? { exits: 1 } : undefined));
  await cluster.advance("2s");
  for (const command of setUp) await cluster.cli(command);
  const definitionOf = (fields: object) => ({
    kind: "service",
    name: "web",
    role: "prod",
    command: "v1",
    cpus: 2,
    ...fields,
  });
  if (services.length > 0) await cluster.apply(services.map(definitionOf));
  await cluster.advance("90s");
  if (queue !== "none") await QUEUES[queue](cluster);
  await cluster.advance("90s");
  const changed = (fields: object) => ({
    input: JSON.stringify(definitionOf({ ...services[0], ...fields })),
  });
  const running = (command: string, agent?: string) =>
    cluster
      .ran()
      .filter((it) => it.command === command && it.state === "running")
      .filter((it) => agent === undefined || it.agent === agent);
  return {
    cluster,
    running,
    count: (command: string, agent?: string) => running(command, agent).length,
    /** Changes the first service, and does not wait. */
    update: (fields: object) => cluster.cli("apply -f -", changed(fields)),
    plan: (fields: object) => cluster.cli("apply -f - --plan", changed(fields)),
    crash(command = "v1", code = 1) {
      cluster.task(running(command)[0].id).exit(code);
    },
  };
}
