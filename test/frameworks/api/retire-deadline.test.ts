/** What a retirement says and does about jobs, runs and their output. */

import { expect, test } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";
import { planRetirement } from "../../../worker/sdk/index.ts";
import { machine, openProject } from "./project.ts";

const MINUTE_MS = 60_000;

/** The run `train` is on the machine `a`, which is the only one. */
async function open() {
  const project = await openProject([machine("a")]);
  const { cluster, operator, cli } = project;
  const submit = async (name) => {
    const { id } = await cluster.until(operator.runs.create({ name, command: name, cpus: 0.1 }));
    await cluster.advance(5_000);
    return id;
  };
  const plan = async (flags = "") => (await cli(`agent retire a --plan ${flags}`.trim())).out;
  const drain = async () => (await operator.records.search("agents", {})).agents[0].drain;
  return { ...project, submit, plan, drain, train: await submit("train") };
}

test("the plan names every job and run that it would stop, and its exact deadline", async () => {
  const { cluster, operator, cli, submit, plan, train } = await open();
  const names = [`run ${train}`, "job report"];
  for (const name of "bcdefg") names.push(`run ${await submit(name)}`);
  await cluster.until(operator.jobs.save({ name: "report", command: "x", schedule: "0 3 1 1 *" }));
  await cli("job run report");
  await cluster.advance(5_000);
  const [step] = /Wait up to 10 min .*\n.*/.exec(await plan()) ?? [""];
  for (const name of names) expect(step).toContain(name);
  expect(await plan()).toContain("drain the agent first");
  expect(await plan("--deadline 150m")).toContain("Wait up to 150 min ");
});

test("the plan names a finished run for its files, and not as one to stop", async () => {
  const { end, plan, train } = await open();
  await end("train");
  const lines = (await plan()).split("\n").filter((line) => line.includes(train));
  expect(lines).toEqual([expect.stringMatching(/Give up the logs and sandbox files.*bucket/)]);
});

test.each([
  ["0s", "killed", 1],
  ["2m", "killed", 3],
  ["1h", "exited", 12],
])("with --deadline %s, a run ends as %s after %i minutes", async (deadline, outcome, minutes) => {
  const cluster = new TestCluster({ agents: { a: "cpus:4;mem:8192" } });
  cluster.tasks(() => ({ after: "12min" }));
  await cluster.operator.runs.create({ name: "train", command: "x" });
  await cluster.advance("1min");
  await cluster.cli(`agent retire a --yes --deadline ${deadline}`, { within: "1h" });
  const [{ state, startedMs, endedMs }] = cluster.ran();
  expect([state, Math.round((endedMs - startedMs) / MINUTE_MS)]).toEqual([outcome, minutes]);
});

test("a drain in progress keeps its deadline unless one is given, and its other terms", async () => {
  const { cluster, operator, cli, plan, drain } = await open();
  await cli("agent drain a --deadline 1h --max-grace 30s --mark-gone -y");
  const before = await drain();
  expect(await plan()).toContain(`Wait until ${before.moving_until}`);
  expect(await plan("--deadline 3h")).toContain("Wait up to 3 h ");
  const begin = async (deadlineMs?) => {
    const abort = new AbortController();
    const callbacks = { signal: abort.signal, onProgress: () => abort.abort() };
    const planning = planRetirement(operator, { agent: "a", deadlineMs }, callbacks);
    const running = cluster.until(planning.then((it) => it.run()));
    await expect(running).rejects.toMatchObject({ code: "ABORTED" });
    return drain();
  };
  expect(await begin()).toEqual(before);
  const { started, moving_until, deadline, mark_gone } = await begin(180 * MINUTE_MS);
  expect(Date.parse(moving_until) - Date.parse(started)).toBe(180 * MINUTE_MS);
  expect([Date.parse(deadline) - Date.parse(moving_until), mark_gone]).toEqual([30_000, true]);
});

test("the plan promises no time once a drain stops the tasks", async () => {
  const { cli, plan } = await open();
  expect((await cli("agent drain a --now")).code).toBe(0);
  expect(await plan("--deadline 3h")).toMatch(/1\. Finish the drain, which no longer waits/);
});

test("a bad deadline is rejected before anything changes", async () => {
  const { cluster, operator, cli, drain } = await open();
  for (const text of ["soon", "-1s", "8d"])
    expect((await cli(`agent retire a --deadline=${text}`)).code, text).toBe(2);
  for (const deadlineMs of [-1, Number.NaN, 8 * 86_400_000, "5", null]) {
    const planning = planRetirement(operator, { agent: "a", deadlineMs });
    await expect(cluster.until(planning)).rejects.toThrow("'deadlineMs' must be");
  }
  expect(await drain()).toBeUndefined();
});
