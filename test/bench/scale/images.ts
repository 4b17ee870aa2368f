/**
 * Short tasks in a cached image, beside `docker run --rm`, and the memory of a running container.
 * All use the host's network. The tasks ask for Docker's defaults, which include the seccomp
 * filter; a release without an OCI runtime ignores that.
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { readIfReadable } from "../../../agent/system/files.ts";
import { DOCKER_DEFAULTS } from "../../../worker/protocol/docker/docker-defaults.ts";
import { AS_DOCKER } from "../../../worker/protocol/docker/image-overrides.ts";
import { newFolder, ROOT, startProcess, until } from "../../e2e/harness.ts";
import { type DockerDaemon, startDockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import { requirement } from "../../support/require.ts";
import { BenchFramework } from "../bench-framework.ts";
import { type Benchmark, type Figure, type Measured, median } from "../figure.ts";
import { BURST, childrenOf, treeCpuMs } from "./burst.ts";
import { withScaleCluster } from "./cluster.ts";

const WARM_UP_ROUNDS = 4;
const ROUNDS = 5;
const MEMORY_MB = 32;
const CONTAINER = {
  type: "MESOS",
  mesos: { image: { type: "DOCKER", docker: { name: TEST_IMAGE } } },
  docker: { image: TEST_IMAGE, parameters: [AS_DOCKER, DOCKER_DEFAULTS] },
} as const;

const rate: Figure = {
  name: `tasks in a cached image on one agent, launch to end, in batches of ${BURST}`,
  unit: "tasks/s",
};
const ofDocker: Figure = {
  name: "the same, relative to `docker run --rm`",
  unit: "times",
  budget: { atLeast: 3 },
};
const cost: Figure = { name: "CPU of such a task, the agent and all its processes", unit: "ms" };
const memory: Figure = {
  name: "memory (PSS) of a running container with an image, its `sleep` included",
  unit: "MB",
};

export const images: Benchmark = {
  name: "scale/images",
  comparable: true,
  async measure({ root = ROOT }) {
    const need = requirement("oci-runtimes");
    if (need.missing) {
      process.stderr.write(`${need.title("scale/images")}\n`);
      return [];
    }
    const docker = await startDockerDaemon();
    try {
      return await withScaleCluster(root, async ({ url }) => {
        const archives = newFolder();
        await docker.save(TEST_IMAGE, join(archives, `${TEST_IMAGE}.tar`));
        const hasRuntime = existsSync(join(root, "agent/containerizer/cgroups/oci"));
        const agent = startProcess(process.execPath, [
          join(root, "agent/bin/rimrock-agent.mjs"),
          ...["--master", url, "--work-dir", newFolder(), "--containerizer", "cgroups"],
          ...["--resources", "cpus:1000;mem:1000000", "--docker-registry", archives],
          ...(hasRuntime ? ["--oci-runtime", "crun"] : []),
        ]);
        const framework = new BenchFramework(url);
        const measured = await measureOn(framework, { pid: agent.pid, docker, hasRuntime });
        await framework.end();
        return measured;
      });
    } finally {
      await docker.remove();
    }
  },
};

async function measureOn(
  framework: BenchFramework,
  { pid, docker, hasRuntime }: { pid: number; docker: DockerDaemon; hasRuntime: boolean },
): Promise<Measured[]> {
  let number = 0;
  const launch = async (command: string): Promise<readonly string[]> => {
    const ids = Array.from({ length: BURST }, () => `task-${number++}`);
    const task = { command, container: CONTAINER, memory: MEMORY_MB };
    await framework.launchOnAll(ids.map((id) => ({ id, ...task })));
    return ids;
  };
  const batch = async () =>
    await Promise.all((await launch("true")).map((id) => framework.succeeded(id)));
  for (let round = 0; round < WARM_UP_ROUNDS; round++) await batch();
  await dockerBatch(docker);
  const rounds = [];
  for (let round = 0; round < ROUNDS; round++) {
    // Docker's batch is a pause in which the agent starts spares. These batches use them up.
    for (let extra = 0; extra < 2; extra++) await batch();
    const startCpuMs = treeCpuMs(pid);
    const own = await perSecond(batch);
    const cpuMs = (treeCpuMs(pid) - startCpuMs) / BURST;
    rounds.push({ own, cpuMs, docker: await perSecond(() => dockerBatch(docker)) });
  }
  await launch("exec sleep 600");
  const running = await until(
    () => {
      const trees = childrenOf(pid)
        .map(treeOf)
        .filter((tree) => tree.some(isSleep));
      return trees.length === BURST ? trees : undefined;
    },
    { what: () => "the containers run" },
  );
  if (hasRuntime && !running.flat().filter(isSleep).every(isFiltered))
    throw new Error("a container has no seccomp filter");
  const dockerRates = rounds.map((each) => each.docker);
  return [
    { figure: rate, samples: rounds.map((each) => each.own) },
    {
      figure: ofDocker,
      samples: rounds.map((each) => each.own / each.docker),
      facts: { docker: median(dockerRates) },
    },
    { figure: cost, samples: rounds.map((each) => each.cpuMs) },
    { figure: memory, samples: running.map(pssMegabytes) },
  ];
}

async function perSecond(batch: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await batch();
  return (1_000 * BURST) / (performance.now() - startMs);
}

function dockerBatch({ socketPath }: DockerDaemon): Promise<unknown> {
  const options = ["--rm", "--network=host", `--memory=${MEMORY_MB}m`];
  const argv = ["-H", `unix://${socketPath}`, "run", ...options, TEST_IMAGE, "sh", "-c", "true"];
  return Promise.all(Array.from({ length: BURST }, () => promisify(execFile)("docker", argv)));
}

/** A child of the agent that has a task below it is that task's logger. */
function treeOf(pid: number): readonly number[] {
  return [pid, ...childrenOf(pid).flatMap(treeOf)];
}

function isSleep(pid: number): boolean {
  return readIfReadable(`/proc/${pid}/cmdline`) === "sleep\u0000600\u0000";
}

function isFiltered(pid: number): boolean {
  return /^Seccomp:\s+2$/m.test(readIfReadable(`/proc/${pid}/status`) ?? "");
}

function pssMegabytes(pids: readonly number[]): number {
  const rollups = pids.map((pid) => readIfReadable(`/proc/${pid}/smaps_rollup`) ?? "");
  return rollups.reduce((sum, it) => sum + Number(/^Pss:\s+(\d+)/m.exec(it)?.[1] ?? 0), 0) / 1_024;
}
