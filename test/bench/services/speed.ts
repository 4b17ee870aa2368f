/** How fast services start and heal, in a real local cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { AppFile } from "../../../worker/protocol/services/app.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startCluster,
  succeed,
  until,
} from "../../e2e/harness.ts";
import { finished, webApp } from "../../frameworks/reach/balanced.ts";
import { type Benchmark, type Figure, type Measured, PLAIN_NODE } from "../figure.ts";
import { PaperFleet } from "../paper-agents/fleet.ts";

const ROUNDS = 7;
const byCommand: Figure = {
  name: "rimrock service deploy --wait of one Node server, checked every 100 ms → healthy",
  unit: "ms",
};
const bySdk: Figure = {
  ...byCommand,
  name: "the same by the SDK, without the command's own start",
};
const successor: Figure = {
  name: "an instance is killed → its successor's process runs, without backoff",
  unit: "ms",
};
const thousand: Figure = {
  name: "1,000 instances on 50 emulated agents → all running and healthy",
  unit: "ms",
};

export const servicesSpeed: Benchmark = {
  name: "services/speed",
  async measure() {
    try {
      const { url } = await startCluster({ args: ["--cpus", "4"] });
      const single = [...(await deployments(url)), await successors(url)];
      await endEverything();
      return [...single, await manyInstances((await startCluster({ agents: 0 })).url)];
    } finally {
      await endEverything();
    }
  },
};

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

async function deployments(master: string): Promise<Measured[]> {
  const { services } = new Operator({ master });
  const app: AppFile = {
    ...webApp({ version: "1", port: 0, drainSeconds: 0 }),
    instances: 1,
    healthChecks: [{ path: "/health", intervalSeconds: 0.1 }],
    readinessChecks: [],
  };
  const file = join(newFolder(), "web.json");
  writeFileSync(file, JSON.stringify(app));
  const measure = async (figure: Figure, deploy: () => Promise<unknown>): Promise<Measured> => {
    const samples: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      samples.push(await timed(deploy));
      await finished(services, await services.delete("/web"));
    }
    return { figure, samples };
  };
  return [
    await measure(bySdk, async () => finished(services, await services.deploy(app))),
    await measure(byCommand, () =>
      succeed(rimrock(["service", "deploy", file, "--wait", "--master", master], PLAIN_NODE)),
    ),
  ].reverse();
}

/** Each instance writes its pid and the time of its start. */
async function successors(master: string): Promise<Measured> {
  const file = join(newFolder(), "starts");
  writeFileSync(file, "");
  const cmd = `echo $$ $(date +%s%3N) >> ${file}; exec sleep 600`;
  await new Operator({ master }).services.deploy({
    id: "/mortal",
    cmd,
    cpus: 0.1,
    backoffSeconds: 0,
  });
  const start = async (round: number) => {
    const line = await until(() => readFileSync(file, "utf8").split("\n")[round] || undefined, {
      what: () => "the instance runs",
    });
    const [pid, atMs] = line.split(" ");
    return { pid: Number(pid), atMs: Number(atMs) };
  };
  const samples: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const { pid } = await start(round);
    // Lets the updates of its start pass.
    await sleep(300);
    const killedMs = Date.now();
    process.kill(pid, "SIGKILL");
    samples.push((await start(round + 1)).atMs - killedMs);
  }
  return { figure: successor, samples };
}

async function manyInstances(master: string): Promise<Measured> {
  const { services } = new Operator({ master });
  const fleet = new PaperFleet(master);
  try {
    await fleet.add({ agents: 50, resources: "cpus:8;mem:16384;ports:[31000-32000]" });
    const samples: number[] = [];
    for (let round = 0; round < 3; round++) {
      const app: AppFile = {
        id: `/many-${round}`,
        cmd: "serve",
        instances: 1_000,
        cpus: 0.1,
        healthChecks: [{ protocol: "TCP" }],
      };
      samples.push(await timed(async () => finished(services, await services.deploy(app))));
    }
    return { figure: thousand, samples };
  } finally {
    fleet.stop();
  }
}
