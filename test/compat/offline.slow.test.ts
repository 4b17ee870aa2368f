/** Restarts without the control plane, across an upgrade from ab29c742 and a rollback to it. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { Operator } from "../../worker/sdk/index.ts";
import { startBareControlPlane } from "../e2e/bare-control-plane.ts";
import {
  endEverything,
  newFolder,
  says,
  startAgent,
  startCluster,
  startProcess,
  type TestProcess,
} from "../e2e/harness.ts";
import { unpackBundle } from "./release-files.ts";

afterEach(endEverything);

const RELEASE = "ab29c742";
const PATIENCE = { timeout: 60_000 };

async function stop({ child, ended }: TestProcess): Promise<void> {
  child.kill("SIGTERM");
  await ended;
}

test("a running instance gets its policy after an upgrade, and a rollback reports its held end", async () => {
  const [dataDir, workDir, log] = [newFolder(), newFolder(), join(newFolder(), "pids")];
  const pids = (): number[] =>
    existsSync(log) ? readFileSync(log, "utf8").split("\n").filter(Boolean).map(Number) : [];
  const crash = (): boolean => process.kill(pids().at(-1) ?? Number.NaN, "SIGKILL");
  const folder = join(dataDir, "control-plane");
  mkdirSync(folder);
  let port = 0;
  const oldPlane = await startBareControlPlane({
    script: unpackBundle(RELEASE, "worker"),
    agentScript: unpackBundle(RELEASE, "agent"),
    folder,
    variables: { RIMROCK_OPEN: "yes" },
    logFile: join(newFolder(), "log"),
    report: () => {},
    onStart: (taken) => {
      port = taken;
    },
  });
  const master = `http://127.0.0.1:${port}`;
  const { services } = new Operator({ master });
  const shown = () => expect.poll(() => services.get("/web"), PATIENCE);
  const flags = ["--master", master, "--work-dir", workDir, "--containerizer", "process"];
  const startOldAgent = (): TestProcess =>
    startProcess(process.execPath, [unpackBundle(RELEASE, "agent"), ...flags]);
  const oldAgent = startOldAgent();
  try {
    await says(oldAgent, /registered as/);
    // The factor makes the agent hold the second end for minutes.
    await services.deploy({
      id: "/web",
      cpus: 0.1,
      backoffFactor: 200,
      cmd: `echo $$ >>${log}; exec sleep 1000`,
    });
    await shown().toMatchObject({ state: "running" });
  } finally {
    await oldPlane.stop();
  }

  const cluster = await startCluster({ agents: 0, dataDir, port });
  const summary = expect.stringContaining("rimrock agent upgrade");
  await shown().toMatchObject({ offline: { survives_reboot: false, summary } });
  await stop(oldAgent);
  const agent = startAgent(master, workDir);
  await shown().toMatchObject({ offline: { survives_reboot: true } });
  expect(pids()).toHaveLength(1);

  await stop(cluster);
  crash();
  await expect.poll(pids, PATIENCE).toHaveLength(2);
  await says(agent, /is TASK_RUNNING/);
  crash();
  const journal = (): string => readFileSync(join(workDir, "meta/journal-0"), "utf8");
  await expect.poll(journal, PATIENCE).toMatch(/"held".*"count":1/);
  await stop(agent);
  startOldAgent();
  await startCluster({ agents: 0, dataDir, port });
  const tasks = [{ id: expect.stringMatching(/\.2$/), state: "TASK_RUNNING" }];
  await shown().toMatchObject({ instances: [{ tasks }] });
  await expect.poll(pids, PATIENCE).toHaveLength(3);
}, 240_000);
