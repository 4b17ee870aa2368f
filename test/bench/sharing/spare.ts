/**
 * An HTTP service holds every CPU and is nearly idle, while CPU-bound runs wait. Measures the
 * machine's use and what the service loses. Needs root, dockerd and a quiet machine.
 */
import { copyFileSync } from "node:fs";
import { Agent, get } from "node:http";
import { availableParallelism, cpus } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Operator } from "../../../worker/sdk/operator.ts";
import { defined } from "../../../worker/std/assert.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  startAgent,
  startCluster,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { startDockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import type { Benchmark, Figure, Measured } from "../figure.ts";
import { drawSpareChart, type SpareResult, VARIANTS, type Variant } from "./spare-chart.ts";

const CORES = availableParallelism();
const FULL = { useMs: 5_000, burstMs: 8_000, moderateMs: 12_000 };
const QUICK = { useMs: 1_000, burstMs: 1_000, moderateMs: 1_000 };
/** Of the service's throughput when it is alone. */
const MODERATE = 0.3;

interface Trial {
  readonly variant: Variant;
  /** Set if the service runs in Docker. */
  readonly dockerSocket: string | undefined;
  readonly times: typeof FULL;
  /** Undefined while that is being measured. */
  readonly alone: SpareResult | undefined;
}

export const spareCpus: Benchmark = {
  name: "sharing/spare",
  onlyByName: true,
  async measure({ quick, chart }) {
    const times = quick ? QUICK : FULL;
    const daemon = await startDockerDaemon();
    const results: SpareResult[] = [];
    try {
      for (const dockerSocket of [undefined, daemon.socketPath]) {
        let alone: SpareResult | undefined;
        for (const variant of VARIANTS) {
          const result = await play({ variant, dockerSocket, times, alone }).finally(endEverything);
          alone ??= result;
          results.push(result);
        }
      }
    } finally {
      await daemon.remove();
    }
    if (chart) drawSpareChart(results);
    return results.flatMap((result) => figuresOf(result, { hasBudgets: !quick }));
  },
};

async function play(trial: Trial): Promise<SpareResult> {
  const { variant, dockerSocket, times, alone } = trial;
  const { url } = await startCluster({ agents: 0 });
  const offered = variant === "overstated" ? 2 * CORES : CORES;
  const agent = startAgent(url, newFolder(), [
    ...["--containerizer", "cgroups", "--no-task-dns", "--resources", `cpus:${offered}`],
    ...["--containerizers", dockerSocket ? "mesos,docker" : "mesos"],
    ...(dockerSocket ? ["--docker-socket", dockerSocket] : []),
  ]);
  const [operator, port] = [new Operator({ master: url }), await freePort()];
  const client = new Client(port);
  const waitFor = (what: string, look: () => Promise<boolean>) =>
    until(look, { what: () => `${what}; the agent says:\n${textOf(agent)}`, withinMs: 120_000 });
  try {
    await waitFor("the agent joins", async () => textOf(agent).includes("registered as"));
    await operator.services.deploy(serviceOf(port, trial));
    await waitFor("the service responds", () => client.request().then(Boolean, () => false));
    const run = { command: "while :; do :; done", cpus: 1, mem: 32, instances: 2 * CORES };
    await operator.runs.create({ ...run, ...(variant === "spare" && { spare: true }) });
    const loops = (): number => textOf(agent).match(/TASK_RUNNING/g)?.length ?? 0;
    if (variant !== "alone") await waitFor("the runs start", async () => loops() > CORES);
    // Lets the control plane come to rest.
    await sleep(times.useMs);
    const use = await machineUse(times.useMs);
    const perSecond = await client.burst(times.burstMs);
    const p99Ms = await client.p99Ms(MODERATE * (alone?.perSecond ?? perSecond), times.moderateMs);
    const throughput = (100 * perSecond) / (alone?.perSecond ?? perSecond);
    const latency = p99Ms / (alone?.p99Ms ?? p99Ms);
    const owner = dockerSocket ? "Docker" : "native";
    return { variant, owner, use, perSecond, p99Ms, throughput, latency };
  } finally {
    // The agent ends its tasks and removes their cgroups.
    agent.child.kill("SIGUSR1");
    await Promise.race([agent.ended, sleep(30_000, undefined, { ref: false })]);
  }
}

/** The test image has no Node, so the container gets the machine's. */
function serviceOf(port: number, { dockerSocket }: Trial) {
  const folder = newFolder("/var/tmp");
  const program = join(folder, "server.mjs");
  copyFileSync(join(ROOT, "test/bench/sharing/spare-server.mjs"), program);
  const paths = new Set([folder, dirname(process.execPath), "/lib", "/lib64"]);
  const volumes = [...paths].map((path) => ({
    hostPath: path,
    containerPath: path,
    mode: "RO" as const,
  }));
  const docker = { image: TEST_IMAGE, network: "HOST" } as const;
  return {
    id: "/web",
    cmd: `exec ${process.execPath} ${program} ${port}`,
    cpus: CORES,
    mem: 128 * (CORES + 1),
    ...(dockerSocket && { container: { type: "DOCKER" as const, docker, volumes } }),
  };
}

/** In percent, by the kernel's account of all CPUs. */
async function machineUse(durationMs: number): Promise<number> {
  const read = () => {
    const all = cpus().map(({ times }) => times);
    const busy = all.reduce((sum, { user, nice, sys, irq }) => sum + user + nice + sys + irq, 0);
    return { busy, total: all.reduce((sum, { idle }) => sum + idle, busy) };
  };
  const before = read();
  await sleep(durationMs);
  const after = read();
  return (100 * (after.busy - before.busy)) / (after.total - before.total);
}

class Client {
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true, scheduling: "fifo" });

  constructor(port: number) {
    this.#port = port;
  }

  /** Returns the latency in ms. */
  request(): Promise<number> {
    const startMs = performance.now();
    return new Promise((resolve, reject) => {
      get({ host: "127.0.0.1", port: this.#port, agent: this.#agent }, (response) =>
        response.resume().on("end", () => resolve(performance.now() - startMs)),
      ).on("error", reject);
    });
  }

  /** Requests per second, with several always waiting for each of the service's processes. */
  async burst(durationMs: number): Promise<number> {
    const startMs = performance.now();
    let count = 0;
    const loop = async (): Promise<void> => {
      for (; performance.now() - startMs < durationMs; count++) await this.request();
    };
    await Promise.all(Array.from({ length: 4 * CORES }, loop));
    return (1_000 * count) / (performance.now() - startMs);
  }

  /** Sends at a fixed rate, so that a slow response does not hold back the next request. */
  async p99Ms(perSecond: number, durationMs: number): Promise<number> {
    const startMs = performance.now();
    const requests: Promise<number>[] = [];
    for (let dueMs = 0; dueMs < durationMs; dueMs += 1_000 / perSecond) {
      await sleep(Math.max(0, startMs + dueMs - performance.now()));
      requests.push(this.request());
    }
    const sorted = (await Promise.all(requests)).sort((a, b) => a - b);
    return defined(sorted[Math.floor(0.99 * sorted.length)], "a request was sent");
  }
}

const BUDGETS: { readonly [V in Variant]: readonly Figure["budget"][] } = {
  alone: [{ atMost: 10 }],
  spare: [{ atLeast: 85 }, { atLeast: 90 }, { atMost: 1.5 }],
  overstated: [],
};

function figuresOf(result: SpareResult, { hasBudgets }: { hasBudgets: boolean }): Measured[] {
  const { variant, owner, use, throughput, latency, perSecond, p99Ms } = result;
  const rows = [
    ["use of the machine", "%", use, {}],
    ["throughput in a burst, against alone", "%", throughput, { perSecond }],
    ["p99 latency at a moderate load, against alone", "times", latency, { p99Ms }],
  ] as const;
  return rows.map(([what, unit, value, facts], at) => ({
    figure: {
      name: `${owner} service, ${variant}: ${what}`,
      unit,
      budget: hasBudgets ? BUDGETS[variant][at] : undefined,
    },
    samples: [value],
    facts,
  }));
}
