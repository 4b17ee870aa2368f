/**
 * Agents and control planes of earlier releases work with the current ones, and the stored data of
 * the first release opens completely. `releases/README.md` describes the files.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, expect, test } from "vitest";
import { STEP_PARTS } from "../../worker/protocol/files/blobs.ts";
import { Operator } from "../../worker/sdk/index.ts";
import { startBareControlPlane } from "../e2e/bare-control-plane.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  says,
  startAgent,
  startCluster,
  startProcess,
  until,
} from "../e2e/harness.ts";
import { installCommands, play } from "../e2e/slurm/sessions.ts";
import { digestOf } from "../support/image-registry.ts";
import { sample } from "../support/repetitions.ts";
import { unusedPort } from "../support/unused-port.ts";
import { unpackArchive, unpackBundle } from "./release-files.ts";

afterEach(endEverything);

const RELEASES = sample(2, ["570e928", "ab29c742", "88ec2754", "4753b7ef", "e7e98ed1", "bbeb228f"]);

async function exitOf(master: string, ...command: readonly string[]): Promise<unknown> {
  return await rimrock(["run", "--master", master, ...command]).ended;
}

/** The task writes twice, so its output is followed and not just read. */
async function expectFollowedRun(master: string): Promise<void> {
  const script = "echo one; sleep 0.3; echo two; exit 3";
  const run = rimrock(["run", "--master", master, "--", "sh", "-c", script]);
  expect([await run.ended, run.out]).toEqual([3, ["one", "two"]]);
}

async function state(master: string, path: string): Promise<Record<string, unknown>> {
  const response = await fetch(`${master}${path}`);
  expect(response.status, path).toBe(200);
  return (await response.json()) as Record<string, unknown>;
}

test.each(RELEASES)(
  "an agent of %s registers with today's control plane, runs tasks and ends them",
  async (release) => {
    const cluster = await startCluster({ agents: 0 });
    const line = [
      unpackBundle(release, "agent"),
      "--master",
      cluster.url,
      "--work-dir",
      newFolder(),
    ];
    startProcess(process.execPath, [...line, "--containerizer", "process"]);
    await expectFollowedRun(cluster.url);
    expect(await exitOf(cluster.url, "--timeout", "2", "--", "sleep", "1000")).toBe(124);
  },
  120_000,
);

test.each(RELEASES)(
  "an agent of today registers with the control plane of %s, runs tasks and ends them",
  async (release) => {
    const folder = newFolder();
    let url = "";
    const controlPlane = await startBareControlPlane({
      script: unpackBundle(release, "worker"),
      agentScript: unpackBundle(release, "agent"),
      folder,
      variables: { RIMROCK_OPEN: "yes" },
      logFile: join(folder, "log"),
      report: () => {},
      onStart: (port) => {
        url = `http://127.0.0.1:${port}`;
      },
    });
    try {
      const agent = startAgent(url, newFolder(), ["--dns", `127.0.0.1:${await unusedPort()}`]);
      await expectFollowedRun(url);
      expect(await exitOf(url, "--timeout", "2", "--", "sleep", "1000")).toBe(124);
      // The first release does not push endpoints.
      expect(agent.err.filter((line) => line.includes("DNS reads them instead"))).toHaveLength(
        release === "570e928" ? 1 : 0,
      );
      agent.child.kill("SIGTERM");
      expect(await agent.ended).toBe(0);
    } finally {
      await controlPlane.stop();
    }
  },
  120_000,
);

test("the control plane of 88ec2754 takes today's commit in steps as a whole", async () => {
  const folder = newFolder();
  let master = "";
  const controlPlane = await startBareControlPlane({
    script: unpackBundle("88ec2754", "worker"),
    agentScript: unpackBundle("88ec2754", "agent"),
    folder,
    variables: { RIMROCK_OPEN: "yes" },
    logFile: join(folder, "log"),
    report: () => {},
    onStart: (port) => {
      master = `http://127.0.0.1:${port}`;
    },
  });
  try {
    const { blobs } = new Operator({ master });
    const [data, count] = [gzipSync("a"), STEP_PARTS + 1];
    const blob = { digest: digestOf("a".repeat(count)), signal: new AbortController().signal };
    expect(await blobs.check([blob.digest])).toEqual([{ digest: blob.digest, parts: [] }]);
    await blobs.putPart(data, { ...blob, part: digestOf(data) });
    await blobs.commit({ parts: Array(count).fill(digestOf(data)), layers: [] }, blob);
    expect(await blobs.check([blob.digest])).toEqual([]);
  } finally {
    await controlPlane.stop();
  }
}, 120_000);

test("today's Slurm commands work with the control plane and the agents of 88ec2754", async () => {
  const folder = newFolder();
  const agentScript = unpackBundle("88ec2754", "agent");
  let master = "";
  const controlPlane = await startBareControlPlane({
    ...{ script: unpackBundle("88ec2754", "worker"), agentScript, folder },
    variables: { RIMROCK_OPEN: "yes" },
    logFile: join(folder, "log"),
    report: () => {},
    onStart: (port) => {
      master = `http://127.0.0.1:${port}`;
    },
  });
  try {
    for (const port of [22_000, 22_100]) {
      const own = [
        "--hostname",
        `n${port}`,
        "--resources",
        `cpus:2;mem:4096;ports:[${port}-${port + 99}]`,
      ];
      const flags = ["--master", master, "--work-dir", newFolder(), "--containerizer", "process"];
      await says(startProcess(process.execPath, [agentScript, ...flags, ...own]), /registered as/);
    }
    const commands = `run -N2 -o out --wrap 'echo in | srun -l cat | sort' >id; cat out
id=$(run -a 4 -o out --wrap 'srun printenv SLURM_JOB_ID'); sed "s/^$id/ID/" out
echo 'srun printenv SLURM_NNODES' | salloc -Q -N2 sh
sacct -nP -j $id -o State; sinfo -h -o %D; sbatch --hold --wrap true 2>/dev/null; echo $?`;
    const output = await play({ commands }, await installCommands(master));
    expect(output.split("\n")).toEqual(["0: in", "1: in", "ID_4", "2", "2", "COMPLETED", "2", "1"]);
  } finally {
    await controlPlane.stop();
  }
}, 120_000);

test("a cluster that was stored by 570e928 opens whole", async () => {
  const dataDir = unpackArchive("570e928-cluster");
  const cluster = await startCluster({ agents: 0, dataDir });
  const { frameworks } = await state(cluster.url, "/frameworks");
  expect(frameworks).toMatchObject([{ name: "stored", roles: ["web"], active: false }]);
  const { tasks } = await state(cluster.url, "/tasks?order=asc");
  expect(tasks).toMatchObject(
    [
      ["ended", "TASK_FAILED"],
      ["long", "TASK_RUNNING"],
      ["untold", "TASK_FINISHED"],
      ["member", "TASK_RUNNING"],
    ].map(([id, taskState]) => ({ id, state: taskState })),
  );
  await expect.poll(async () => (await state(cluster.url, "/tasks/search")).count).toBe(4);
  expect(await state(cluster.url, "/history/audit?call=UPDATE_WEIGHTS")).toMatchObject({
    audit: [{}],
  });
  const { weights } = { weights: await state(cluster.url, "/weights") };
  expect(weights).toEqual([{ role: "web", weight: 3 }]);
  expect(await state(cluster.url, "/quota")).toMatchObject({ infos: [{ role: "web" }] });

  const here = ["--hostname", "vm", "--ip", "127.0.0.1"];
  const agent = startAgent(cluster.url, join(dataDir, "agents/1"), here);
  const returned = (): boolean => agent.err.some((text) => text.includes("registered as"));
  await until(returned, { what: () => `it returns; it says:\n${agent.err.join("\n")}` });
  const { slaves } = await state(cluster.url, "/slaves");
  expect(slaves).toMatchObject([
    { id: expect.stringMatching(/-S0$/), active: true, reserved_resources: { web: { disk: 16 } } },
  ]);
  const volume = join(dataDir, "agents/1/volumes/roles/web/data/file");
  expect(readFileSync(volume, "utf8")).toBe("kept\n");
  // The stored tasks ran on another machine, so the agent reports that they have ended.
  await until(
    async () => {
      const all = (await state(cluster.url, "/tasks?order=asc")).tasks as { state: string }[];
      return all.every((task) => task.state !== "TASK_RUNNING");
    },
    { what: () => "no task is said to run" },
  );
}, 120_000);
