/**
 * Repeats the everyday operations on one machine, and compares the machine and the control plane
 * after N and after 3N rounds. Only what `BOUNDS` lists may grow.
 *
 * AGING_ROUNDS sets N, and AGING_TASKS the short tasks of each round. AGING_OUTPUT names a folder
 * for the counts and heap snapshots of every round.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SPARE_SUPERVISORS } from "../../agent/containerizer/supervisor/supervisors.ts";
import { installCompose } from "../compose/laptop.ts";
import { says, until } from "../e2e/harness.ts";
import { pidOnHost, TestBed } from "../network/bed.ts";
import { deploy, portForward, ROUTER_PORT, routerFlags } from "../network/services.ts";
import { requirement } from "../support/require.ts";
import { shellImage } from "../support/shell-image.ts";
import {
  type Census,
  countInControlPlane,
  countInstances,
  countOnMachine,
  heapOf,
  INSPECTOR_PORT,
  inspectWorkerd,
} from "./census.ts";

const N = Number(process.env.AGING_ROUNDS ?? 2);
const TASKS = Number(process.env.AGING_TASKS ?? 20);
const OUTPUT = process.env.AGING_OUTPUT;

const ALWAYS_PRESENT = [
  ...["firewall rules and chains", "mounts", "links", "cgroups", "processes"],
  ...["agent", "gateway", "control plane"].map((it) => `descriptors of the ${it}`),
  ...["rows in master.log", "rows in rows/service", "Durable Objects"],
];

/** The growth of something that gains `each` in a round, and stops at `limit`. */
const perRound = (each: number, limit = Infinity): number =>
  Math.min(3 * N * each, limit) - Math.min(N * each, limit);
/** The other operations of a round start ten tasks at most. */
const ALL_TASKS = TASKS + 10;

/** What may grow between the two counts, by how much, and where that ends. */
const BOUNDS: [name: RegExp, growth: number, bound: string][] = [
  [
    /^records of ended tasks/,
    // The tasks of services and jobs fill their own 150 more slowly than the runs.
    perRound(TASKS, 150) + perRound(10, 1_000),
    "The agent keeps 150 for each framework, and 1,000 in all.",
  ],
  [
    /^files in meta/,
    3 + perRound(3, 3 * 200),
    "It keeps three for each of the last 200 sessions. A few, such as log.1, appear late.",
  ],
  [
    /^kB in the work directory/,
    4_000 + 4 * perRound(ALL_TASKS, 1_000),
    "Besides those records, the journal is compacted and the log rotated, each from 1 MB on.",
  ],
  [
    /^kB of heap in the agent/,
    4_000 + perRound(ALL_TASKS, 1_000),
    "V8 compiles more of the code as it gets hot, and the ended tasks are in memory too.",
  ],
  [
    /^kB of heap in the control plane/,
    5_000 + Math.min(perRound(4 * ALL_TASKS), 32_000),
    "Compiled code, 16 MB of writes that await a checkpoint, and 16 MB of cached search results.",
  ],
  [/^Durable Objects/, 4, "The master, the relay and three frameworks may be awake or not."],
  [/^rows in master\.log/, 1_000, "A checkpoint begins after 500 commits, and frees their rows."],
  [
    /^rows in master\.(?!_)/,
    10 + perRound(ALL_TASKS / 10),
    "A row is a page of many entries. The master keeps 1,000 ended tasks for each framework, " +
      "100,000 events, and a history of limited size.",
  ],
  [
    /^rows in (rows\/(run|array|instance)|cold\/result)$/,
    perRound(TASKS + 1),
    "The last 1,000 runs stay, with 10,000 tasks; an array counts as 1,000 at most.",
  ],
  [
    /^rows in cold\/(definition|group_version|old_version|history|history_key|request|deletion)$/,
    perRound(10),
    "A service keeps 50 versions, until 30 days after its deletion, and a job 1,000 runs.",
  ],
  [/^rows in cold\/(wiped|expiry)$/, perRound(3), "Destroyed volumes are remembered for 90 days."],
  [
    /^rows in cold\/traffic$/,
    108,
    "The routers' counts have a row for each of 60 minutes and 48 hours.",
  ],
  [/^rows in \w+\/backup_(task|result)$/, 20, "The result of a backup stays for two minutes."],
];

const needs = (["test-bed", "compose", "restic", "nftables"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "an aging cluster");

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({
    resources: "cpus:8;mem:4096;disk:4096",
    nodeFlags: [`--inspect=127.0.0.1:${INSPECTOR_PORT}`],
    agentFlags: (it) => [
      ...routerFlags(it),
      ...["--docker-registry", "/srv/images", "--docker-store-dir", "/srv/images/store"],
      // The week for which sandboxes stay passes in a second.
      ...["--gc-delay", "1secs", "--disk-watch-interval", "1secs"],
    ],
  });
  const { control } = bed;
  const [node] = bed.nodes;
  const inspectors = { agent: 0, "control plane": 0 };
  const cli = (line) => bed.sh(`rimrock ${line} 2>&1`);
  const serve = "echo $ROUND >index.html; echo serving; exec busybox httpd -f -p 80";
  const get = (url) =>
    bed.sh(`curl -fsS -m 20 --retry 30 --retry-delay 1 --retry-all-errors ${url}`);

  const OPERATIONS = {
    async runs() {
      const { id } = await bed.operator.runs.create({
        command: "true",
        cpus: 0.5,
        instances: TASKS,
      });
      await cli(`runs wait ${id}`);
      expect(await cli("run --image shell -- echo attached")).toContain("attached");
      await cli("job run report --wait");
    },
    async updates(round) {
      await deploy(bed, {
        ...{ id: "/web", cmd: serve, instances: 2, cpus: 0.1, mem: 32, env: { ROUND: `${round}` } },
        networks: [{ mode: "container/bridge" }],
        container: {
          type: "MESOS",
          portMappings: [{ name: "http", containerPort: 80, hostPort: 0 }],
        },
        healthChecks: [{ protocol: "COMMAND", command: { value: "true" }, intervalSeconds: 2 }],
        rimrock: { hosts: ["web.test"] },
      });
      expect(await get(`-H 'Host: web.test' ${node.address}:${ROUTER_PORT}`)).toBe(`${round}`);
    },
    async crashes() {
      const pid = await node.sh("pgrep -fx 'sleep 7777777'");
      await node.sh(`kill -KILL ${pid}`);
      const find = () => node.sh("pgrep -fx 'sleep 7777777' || :");
      await bed.eventually("the service runs again", async () => ![pid, ""].includes(await find()));
    },
    async projects(round) {
      const common = { image: "shell", stop_grace_period: "1s" };
      const services = {
        front: {
          ...common,
          command: ["sh", "-c", serve.replace("$ROUND", "up")],
          ports: ["8000:80"],
        },
        db: { ...common, command: ["sleep", "1000"], volumes: ["data:/data"] },
      };
      const project = { name: `shop${round}`, services, volumes: { data: {} } };
      control.write("/srv/shop/compose.yaml", JSON.stringify(project));
      await cli("apply -f /srv/shop/compose.yaml --yes --wait");
      expect(await get(`${node.address}:8000`)).toBe("up");
      await cli(`service delete /shop${round} --volumes --yes --wait`);
    },
    async backups() {
      expect(await cli("volume backup /db")).toContain("Saved backup");
    },
    async streams(round) {
      expect(await cli("exec db -- echo inside </dev/null")).toContain("inside");
      const logs = bed.start("rimrock", "service", "logs", "/web", "--follow");
      const events = bed.start("rimrock", "events", "--follow");
      const forward = await portForward(bed, "/web", { local: 9000, remote: "http" });
      expect(await get("127.0.0.1:9000")).toBe(`${round}`);
      await Promise.all([says(logs, /serving/), says(events, /task\./)]);
      // Clients that vanish are the ones that leave something behind.
      for (const client of [logs, events, forward]) {
        process.kill(pidOnHost(client), "SIGKILL");
        await client.ended;
      }
    },
  };

  beforeAll(async () => {
    await bed.openMachines();
    await inspectWorkerd(control);
    installCompose(control);
    await bed.startControlPlane();
    bed.url = `http://127.0.0.1:${await control.expose(5050)}`;
    bed.token = readFileSync(control.pathOf("/var/lib/rimrock/admin-token"), "utf8").trim();
    // The machine's root is an overlay, which cannot hold the layers of another.
    await node.sh("mkdir -p /srv/images; mount -t tmpfs tmpfs /srv/images");
    writeFileSync(node.pathOf("/srv/images/shell.tar"), shellImage());
    bed.startAgent(node, "--join", (await bed.sh("rimrock token create --kind join")).trim());
    await bed.untilConnected(node);
    inspectors.agent = await node.expose(INSPECTOR_PORT);
    inspectors["control plane"] = await control.expose(INSPECTOR_PORT);
    await bed.operator.secrets.set("backup", { value: Buffer.from("only-for-tests") });
    const secrets = { RESTIC_PASSWORD: "backup" };
    await deploy(bed, {
      ...{ id: "/db", cmd: "date >data/file; exec sleep 7777777", cpus: 0.1, mem: 256, ports: [] },
      volumes: [{ shared: "data", path: "data" }],
      rimrock: { backup: { schedule: "0 0 29 2 *", repository: "/srv/backups", secrets } },
    });
    control.write("/srv/job.yaml", "{kind: job, name: report, command: date, cpus: 0.1}");
    await cli("apply -f /srv/job.yaml");
  }, 300_000);
  afterAll(() => bed.close());

  /** The lowest of several counts, which leaves out checks, idle connections and late cleanups. */
  async function settledCounts(): Promise<Census> {
    const spares = "ls /var/lib/rimrock-agent/meta/runtime/.spares | grep -c started || :";
    await bed.eventually("the spare supervisors of the last burst have gone", async () => {
      await sleep(1_000);
      return Number(await node.sh(spares)) <= SPARE_SUPERVISORS;
    });
    // A tunnel outlives its killed client by 75 s, so faster rounds would leave more of them.
    const dialers = async () => {
      await sleep(1_000);
      return node.sh("pgrep -cf '[-]-dial-in-network' || :");
    };
    await until(async () => (await dialers()) === "0", {
      what: () => "the helpers of port forwarding have gone",
      withinMs: 180_000,
    });
    let lowest: Census | undefined;
    // Longer than the interval of the agent's repairs.
    for (let unchanged = 0; unchanged < 4; unchanged++) {
      await sleep(2_000);
      const counts = { ...(await countOnMachine(node)), ...(await countInControlPlane(bed)) };
      lowest ??= counts;
      for (const name of Object.keys(lowest)) {
        const count = counts[name] ?? 0;
        if (count < lowest[name]) unchanged = 0;
        lowest[name] = Math.min(count, lowest[name]);
      }
    }
    return lowest;
  }

  async function heaps(round: number): Promise<Census> {
    const sizes: Census = {};
    for (const [name, port] of Object.entries(inspectors)) {
      const { kB, snapshot } = await heapOf(port);
      sizes[`kB of heap in the ${name}`] = kB;
      // Each Durable Object has one. Evicted objects are too small to show in the heap's size.
      if (name === "control plane") sizes["Durable Objects"] = countInstances(snapshot, "Meter");
      if (OUTPUT)
        writeFileSync(`${OUTPUT}/${name.replace(" ", "-")}-${round}.heapsnapshot`, snapshot);
    }
    return sizes;
  }

  const timeout = 3 * N * (300_000 + 1_000 * TASKS);
  test("nothing grows without a stated bound", { timeout }, async () => {
    const counts: Census[] = [];
    for (let round = 1; round <= 3 * N; round++) {
      for (const operate of Object.values(OPERATIONS)) await operate(round);
      const isCompared = round === N || round === 3 * N;
      if (!isCompared && !OUTPUT) continue;
      counts[round] = { ...(isCompared && (await settledCounts())), ...(await heaps(round)) };
      if (OUTPUT) writeFileSync(`${OUTPUT}/${round}.json`, JSON.stringify(counts[round], null, 2));
    }
    const [before, after] = [counts[N], counts[3 * N]];
    // A count that finds nothing would never grow.
    for (const name of ALWAYS_PRESENT) expect(before[name], name).toBeGreaterThan(0);
    const excess = Object.entries(after).flatMap(([name, count]) => {
      const [, allowed = 0] = BOUNDS.find(([pattern]) => pattern.test(name)) ?? [];
      const earlier = before[name] ?? 0;
      return count - earlier > allowed ? `${name}: ${earlier} → ${count}, allowed +${allowed}` : [];
    });
    expect(excess).toEqual([]);
  });
});
