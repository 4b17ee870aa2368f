/** An import repeats no work of a run without being asked to. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { app, openShell } from "./shell.ts";

/** Two rounds of tasks finish between the export and the import. */
async function importRun(fields, { flag = "-y", before = "status" } = {}) {
  const folder = mkdtempSync(`${tmpdir()}/rimrock-import-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const old = await openShell({ agents: 1 });
  const { id } = await old.operator.runs.create({ command: "pay", ...fields });
  await old.cluster.advance(2_000);
  for (const line of [before, `cluster export ${folder}/file`]) await old.start(line).end();
  for (const _ of [1, 2]) {
    for (const task of old.cluster.tasks()) task.end("TASK_FINISHED");
    await old.cluster.advance(2_000);
  }
  const [agent] = old.cluster.agents;
  agent.disconnect();
  const { cluster, start } = await openShell({ agents: 0, nowMs: old.cluster.nowMs() });
  const launched = [];
  cluster.onLaunch = (task) => launched.push(task.run());
  const cli = async (line) => {
    const { out, err } = await start(line).end();
    await cluster.advance(60_000);
    return out + err;
  };
  const said = (await start(`cluster import ${flag} ${folder}/file`).end()).err;
  agent.moveTo(cluster);
  await cluster.advance(120_000);
  return { id, said, cli, launched };
}

const QUEUE = { instances: 2, parallel: 1 };

test.each([QUEUE, { retries: 1 }])("a run is held until it is retried: %j", async (fields) => {
  const { id, said, cli, launched } = await importRun(fields);
  expect(launched).toHaveLength(0);
  if (fields === QUEUE) expect(said).toContain(`run ${id} is held`);
  for (const line of ["status", `runs show ${id}`])
    expect(await cli(line)).toContain(`rimrock runs retry ${id}`);
  await cli(`runs retry ${id}`);
  expect(launched).toHaveLength(1);
});

test.each([{ flag: "--resume-runs" }, { before: "agent deactivate agent-1" }])(
  "a planned move resumes the runs: %j",
  async (how) => {
    const { said, cli, launched } = await importRun(QUEUE, how);
    expect(said.includes("all agents were deactivated")).toBe("before" in how);
    await cli("agent reactivate agent-1");
    expect(launched).toHaveLength(1);
  },
);

test("a resumed import keeps a run's own hold, and the numbers of a Slurm array", async () => {
  const array = { instances: 3, hold: true, labels: { "slurm.array": "1-3" } };
  const { id, cli, launched } = await importRun(array, { flag: "--resume-runs" });
  expect(launched).toHaveLength(0);
  expect(await cli(`why ${id}`)).toContain(`rimrock runs release ${id}`);
  expect(await cli(`runs release ${id}`)).toContain(`Released ${id}`);
  expect(launched).toHaveLength(3);
  expect(await cli(`runs hold ${id}`)).toContain(`Held ${id}`);
  expect(await cli('runs submit {"command":"next"} --json')).toMatch(/"number": ?4/);
});

test("an import names the services with volumes, and says what its jobs need", async () => {
  const folder = mkdtempSync(`${tmpdir()}/rimrock-import-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const old = await openShell({ agents: 1 });
  await old.deploy(app("web"));
  await old.deploy(app("db", { volumes: [{ name: "data", size: 10 }] }));
  await old.operator.jobs.save({ name: "nightly", cmd: "true" });
  await old.start(`cluster export ${folder}/file`).end();
  const { start } = await openShell({ agents: 0, nowMs: old.cluster.nowMs() });
  const { err } = await start(`cluster import -y ${folder}/file`).end();
  expect(err).toContain("services with volumes: /db\n");
  expect(err).toMatch(/jobs .* 90 s.*rimrock job pause/);
});
