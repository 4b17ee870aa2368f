/** How the CPU time of a change grows with a service or cluster, in memory and on virtual time. */
import { assert } from "../../../worker/std/assert.ts";
import { type ScriptedCluster, startCluster } from "../../frameworks/support/cluster.ts";
import { type Benchmark, type Measured, median } from "../figure.ts";

const HOSTS_EACH = 10;

export const servicesGrowth: Benchmark = {
  name: "services/growth",
  measure: async () => [
    await ratio("updating 1,000 instances one at a time ÷ 100", 11, [100, 1_000], updater),
    await ratio("changing a host among 30,000 ÷ among 3,000", 1.3, [3_000, 30_000], hostChanger),
  ],
};

export const servicesPlans: Benchmark = { name: "services/plans", measure: plans };

async function plans(): Promise<Measured[]> {
  const measured: Measured[] = [];
  for (const [layout, kind, groupSize] of [
    ["own volumes, 5 to a group", "name", 5],
    ["shared volumes, 5 to a group", "shared", 5],
    ["shared volumes, one group", "shared", 1_000],
  ] as const) {
    const prepare = (size: number) => planner(size, kind, groupSize);
    measured.push(
      await ratio(`planning 1,000 services ÷ 100 (${layout})`, 11, [100, 1_000], prepare),
    );
  }
  return measured;
}

/** One in 50 services runs already, and the plan renames half of those. */
async function planner(size: number, kind: "name" | "shared", groupSize: number): Promise<Change> {
  const resources = "cpus:64;mem:65536;disk:100000;ports:[30000-32000]";
  const cluster = await startCluster({ agents: Array(4).fill({ resources }) });
  const file = (count: number, renamedFrom: number) => ({
    id: "/",
    groups: [...Array(Math.ceil(count / groupSize)).keys()].map((group) => ({
      id: `/g${group}`,
      apps: [...Array(count).keys()].slice(group * groupSize, (group + 1) * groupSize).map((at) => {
        const name = `${at < renamedFrom ? "a" : "b"}${at}`;
        const volumes = [{ [kind]: name, path: "data", size: 10 }];
        return {
          id: name,
          cmd: "serve",
          cpus: 0.01,
          mem: 32,
          volumes,
          rimrock: { proofSeconds: 0 },
        };
      }),
    })),
  });
  await deploy(cluster, file(size / 50, size));
  await cluster.advance(30_000);
  assert(cluster.tasks().length === size / 50, "all services run");
  const planned = file(size, size / 100);
  return async () => {
    const { status, text } = await cluster.request("POST", "/services?plan=true", planned);
    assert(status < 300, text);
  };
}

type Change = () => Promise<void>;

async function ratio(
  name: string,
  atMost: number,
  sizes: readonly [number, number],
  prepare: (size: number) => Promise<Change>,
): Promise<Measured> {
  const [small, large] = [await prepare(sizes[0]), await prepare(sizes[1])];
  // The first changes run code that is not compiled yet.
  for (let round = 0; round < 3; round++) await small();
  const pairs: (readonly [number, number])[] = [];
  for (let round = 0; round < 3; round++) pairs.push([await cpuMs(small), await cpuMs(large)]);
  return {
    figure: { name: `CPU of ${name}`, unit: "times", budget: { atMost } },
    samples: pairs.map(([less, more]) => more / less),
    facts: {
      small_ms: median(pairs.map(([ms]) => ms)),
      large_ms: median(pairs.map(([, ms]) => ms)),
    },
  };
}

async function cpuMs(change: Change): Promise<number> {
  const before = process.cpuUsage();
  await change();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

async function deploy(cluster: ScriptedCluster, file: object): Promise<void> {
  const { status, text } = await cluster.request("POST", "/services", file);
  assert(status < 300, text);
}

async function updater(instances: number): Promise<Change> {
  const resources = "cpus:32;mem:65536;ports:[31000-32000]";
  const cluster = await startCluster({ agents: Array(50).fill({ resources }) });
  let version = 0;
  const update = async (): Promise<void> => {
    const cmd = `v${version++}`;
    const upgradeStrategy = { minimumHealthCapacity: 1, maximumOverCapacity: 0 };
    const rimrock = { deadlineSeconds: 0, drainSeconds: 0, proofSeconds: 0 };
    await deploy(cluster, { id: "/web", cmd, instances, cpus: 0.1, upgradeStrategy, rimrock });
    do await cluster.advance(5_000);
    while (cluster.tasks().some(({ info }) => info.command?.value !== cmd));
    assert(cluster.tasks().length === instances, "all instances run");
  };
  await update();
  return update;
}

async function hostChanger(hosts: number): Promise<Change> {
  const cluster = await startCluster();
  const app = (number: number, version = 0) => ({
    ...{ id: `/team-${number % 100}/app-${number}`, cmd: "serve", instances: 0 },
    rimrock: {
      hosts: Array.from(
        { length: HOSTS_EACH },
        (_, n) => `h${n || `v${version}`}-${number}.example.com`,
      ),
    },
  });
  for (let from = 0; from < hosts / HOSTS_EACH; from += 100)
    await deploy(
      cluster,
      Array.from({ length: 100 }, (_, n) => app(from + n)),
    );
  let version = 0;
  return async () => {
    for (let number = 0; number < 30; number++) await deploy(cluster, app(number, ++version));
  };
}
