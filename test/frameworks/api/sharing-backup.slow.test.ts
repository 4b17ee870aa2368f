/** Claims, holds, notices, arrays, gangs and pools through export, import and restore. */
import { expect, test } from "vitest";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import { exported, importInto } from "../support/backup.ts";
import type { TestTask } from "../support/task.ts";
import { app, openShell } from "./shell.ts";

type Shell = Awaited<ReturnType<typeof openShell>>;

const AGENTS = [1, 2].map(() => ({ resources: "cpus:4;mem:4096;disk:9000;ports:[31000-31099]" }));
const NOTICE_MS = 60_000;
/** More than 100, so that the run is stored as an array. */
const EACH = Array.from({ length: 102 }, (_, at) => `p${at}`);

const parameterOf = ({ info }: TestTask) =>
  info.command?.environment?.variables?.find(({ name }) => name === "RIMROCK_RUN_PARAMETER")?.value;

/** An array fills the cluster, a service preempts two of its instances, and a gang waits. */
async function busyCluster() {
  let shell = await openShell({ agents: AGENTS });
  const launched: TestTask[] = [];
  const killed = new Set<TestTask>();
  const named = (name: string) => launched.filter(({ info }) => info.name?.startsWith(name));
  const live = (name: string) => named(name).filter(({ isLive }) => isLive);
  const watch = ({ cluster }: Shell) => {
    cluster.onLaunch = (task) => {
      launched.push(task);
      task.run();
    };
    cluster.onKill = (task) => void killed.add(task);
  };
  const finish = async (tasks: readonly TestTask[]) => {
    for (const task of tasks) task.end("TASK_FINISHED");
    await shell.cluster.advance(1_000);
  };
  watch(shell);
  const { cluster, operator } = shell;
  await shell.start(`role preemptible batch=${NOTICE_MS / 1_000}s`).end();
  await shell.start("quota set prod --guarantee cpus=2 --lend").end();
  await shell.deploy(app("/worker", { cpus: 0.25, rimrock: { pool: { max: 5 } } }));
  await shell.run("demand worker 4");
  const array = await operator.runs.create({ role: "batch", cpus: 1, each: EACH, command: "a" });
  for (let round = 0; round < 7; round++) await finish(live("a"));
  await cluster.advance(3_000);
  const gang = await operator.runs.create({
    role: "lab",
    cpus: 1.5,
    instances: 2,
    gang: { perAgent: 1 },
    command: "gang",
  });
  await cluster.request("POST", "/services", app("/web", { role: "prod", cpus: 2 }));
  await cluster.advance(10_000);
  expect(killed.size).toBe(2);

  return {
    ...{ cluster, killed, named, live, finish },
    rimrock: async (line: string) => (await shell.start(line).end()).out,
    claims: async () =>
      Array.from(
        (await shell.start("claim list").end()).out.matchAll(/^\d .*? (holding|pending)/gm),
        ([line]) => line,
      ),
    async endVictims() {
      for (const task of killed) task.end("TASK_KILLED");
      await shell.cluster.advance(2_000);
    },
    async moveToNewCluster(file: string) {
      for (const agent of cluster.agents) agent.disconnect();
      shell = await openShell({ agents: 0, nowMs: cluster.nowMs() });
      watch(shell);
      await importInto(shell.cluster, file);
      for (const { id } of [gang, array]) {
        if ((await shell.operator.runs.get(id)).held) await shell.operator.runs.retry(id);
      }
      for (const agent of cluster.agents) agent.moveTo(shell.cluster);
      await shell.cluster.advance(20_000);
    },
    /** Returns the array's counts. */
    async expectEachRanOnce() {
      for (let round = 0; round < 25; round++) await finish([...live("a"), ...live("gang")]);
      expect(checkInvariants(shell.cluster.plane.state)).toEqual([]);
      const finished = named("a").filter(({ state }) => state === "TASK_FINISHED");
      expect(finished.map(parameterOf).sort()).toEqual(EACH.toSorted());
      expect((await shell.operator.runs.get(gang.id)).state).toBe("FINISHED");
      expect([named("gang").length, named("worker").length, killed.size]).toEqual([2, 4, 2]);
      expect([live("web").length, live("worker").length]).toEqual([1, 4]);
      expect((await shell.services.get("/worker")).pool).toMatchObject({ demand: 4, desired: 4 });
      return (await shell.operator.runs.get(array.id)).counts;
    },
  };
}

test("a new cluster continues with the claims, notices and queues of an export", async () => {
  const it = await busyCluster();
  const claims = await it.claims();
  expect(claims).toHaveLength(3);
  await it.moveToNewCluster(await exported(it.cluster));
  expect(await it.claims()).toEqual(claims);
  await it.endVictims();
  expect(it.live("web")).toHaveLength(1);
  expect(await it.expectEachRanOnce()).toMatchObject({ FINISHED: EACH.length });
});

test.each(["restore", "import"])("the %s of a past state repeats nothing", async (way) => {
  const it = await busyCluster();
  const { cluster } = it;
  const to = new Date(Date.now() - 1_000);
  cluster.plane.recovery.mark(to.toISOString());
  const file = await exported(cluster);
  await it.endVictims();
  for (let round = 0; round < 2; round++) await it.finish(it.live("a"));
  expect(it.named("gang")).toHaveLength(2);
  if (way === "import") await importInto(cluster, file);
  else await cluster.site.json("/restore", { body: { to: to.getTime() / 1_000 } });
  await cluster.advance(20_000);
  expect(await it.expectEachRanOnce()).toMatchObject({ FINISHED: EACH.length });
});

test("with deactivated agents, a move repeats nothing, and only late results are unknown", async () => {
  const it = await busyCluster();
  await it.endVictims();
  await it.rimrock("agent deactivate agent-1 agent-2");
  const file = await exported(it.cluster);
  await it.finish(it.live("a").slice(0, 2));
  await it.moveToNewCluster(file);
  await it.rimrock("agent reactivate agent-1 agent-2");
  expect(await it.expectEachRanOnce()).toMatchObject({ FINISHED: EACH.length - 2, FAILED: 2 });
});
