/** Runs and jobs on spare CPUs, which most agents here declare instead of estimating them. */

import { expect, onTestFinished, test, vi } from "vitest";
import { usesSpareCpus } from "../../../worker/protocol/agents/spare.ts";
import { FakeCli } from "../../sdk/cli/fake-cli.ts";
import { startRuns } from "./cluster.ts";

const scalar = (name, value) => ({ name, type: "SCALAR", scalar: { value } });
const agent = (hostname, cpus, spare, mem = 1_024) => ({
  hostname,
  resources: JSON.stringify([
    scalar("cpus", cpus),
    { ...scalar("cpus", spare), revocable: {} },
    scalar("mem", mem),
    scalar("disk", 1_000),
  ]),
});

async function start(agents = [agent("a", 2, 2)]) {
  const { cluster, operator, api } = await startRuns({ agents });
  const tasks = [];
  cluster.onLaunch = (task) => {
    tasks.push(task);
    task.run();
  };
  const rimrock = async (line) => {
    const cli = new FakeCli();
    cli.master.other = (request) => cluster.fetch(request);
    await cli.run(...line.split(" "));
    await cluster.advance(2_000);
    return cli.out + cli.err;
  };
  const kinds = () => tasks.map((it) => (usesSpareCpus(it.info.resources) ? "spare" : "ordinary"));
  const asksForSpare = async () =>
    JSON.stringify(await operator.ask({ type: "GET_FRAMEWORKS" }), (_, it) =>
      typeof it === "bigint" ? 0 : it,
    ).includes("REVOCABLE_RESOURCES");
  return { cluster, operator, api, tasks, rimrock, kinds, asksForSpare };
}

test("a run takes the ordinary CPUs of all agents before any spare ones", async () => {
  const { rimrock, kinds } = await start([agent("a", 1, 1), agent("b", 1, 1)]);
  await rimrock("run -d --name batch --spare --cpus 1 --instances 5 work");
  expect(kinds().sort()).toEqual(["ordinary", "ordinary", "spare", "spare"]);
  const shown = await rimrock("runs show batch");
  expect(shown).toContain("may use spare CPUs");
  expect(shown).toMatch(/batch-\w+\.2\S* +TASK_RUNNING +[ab]\n/);
  expect(shown).toMatch(/batch-\w+\.3\S* +TASK_RUNNING +[ab] \(spare CPUs\)/);
});

test("a task does not mix the two kinds, and other work gets no spare CPUs", async () => {
  const { rimrock, kinds } = await start([agent("a", 2, 1.5)]);
  await rimrock("run -d --cpus 1 work");
  await rimrock("run -d --spare --cpus 2 work");
  await rimrock("run -d --cpus 1.5 work");
  expect(kinds()).toEqual(["ordinary"]);
});

test("a group and its executor run on spare CPUs together", async () => {
  const { rimrock, api, cluster, kinds } = await start();
  await rimrock("run -d --cpus 1.8 work");
  const tasks = ["one", "two"].map((name) => ({ name, command: "work", cpus: 0.5 }));
  const { id } = await api.create({ tasks, spare: true });
  await cluster.advance(2_000);
  expect(kinds()).toEqual(["ordinary", "spare", "spare"]);
  expect((await api.get(id)).state).toBe("RUNNING");
});

test("memory goes first to the work that can have ordinary CPUs", async () => {
  const { rimrock, tasks, kinds, cluster } = await start();
  await rimrock("run -d --cpus 1 --mem 64 work");
  await rimrock("run -d --cpus 0.5 --mem 900 work");
  await rimrock("run -d --spare --cpus 2 --mem 600 work");
  await rimrock("run -d --cpus 1 --mem 600 work");
  tasks[1].end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(kinds()).toEqual(["ordinary", "ordinary", "ordinary"]);
});

test.each([
  ["runs", ["run -d --spare --cpus 2 work"], "runs show work"],
  ["jobs", ["job create work --spare --cpus 2 --command work", "job run work"], "job history work"],
])("%s ask for spare CPUs only while they have such work", async (_, lines, show) => {
  const { rimrock, tasks, kinds, cluster, asksForSpare } = await start();
  await rimrock("run -d --name owner --cpus 2 work");
  expect(await asksForSpare()).toBe(false);
  for (const line of lines) await rimrock(line);
  expect(kinds()).toEqual(["ordinary", "spare"]);
  expect(await rimrock(show)).toContain("a (spare CPUs)");
  expect(await asksForSpare()).toBe(true);
  tasks[1].end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(await asksForSpare()).toBe(false);
});

test("spare work may exceed its role's CPU quota, but not its memory quota", async () => {
  const { rimrock, api, kinds } = await start();
  await rimrock("quota set batch --limit cpus=1 --limit mem=512");
  const run = { command: "work", role: "batch", cpus: 2 };
  expect((await api.plan(run)).starts).toBe("NEVER");
  expect((await api.plan({ ...run, spare: true })).starts).toBe("LATER");
  expect((await api.plan({ ...run, spare: true, mem: 600 })).starts).toBe("NEVER");
  await rimrock("run -d --spare --role batch --cpus 2 work");
  expect(kinds()).toEqual(["spare"]);
});

test("a gang cannot use spare CPUs", async () => {
  const { rimrock } = await start();
  expect(await rimrock("run -d --spare --gang 2 work")).toContain("conflicts with 'gang'");
});

test.each([
  ["run", ["run -d --spare --cpus 2 --mem 600 work"], "runs show work"],
  [
    "job",
    ["job create work --spare --cpus 2 --mem 600 --retries 0 --command work", "job run work"],
    "job history work --json",
  ],
])("a starved %s starts again without a retry, and says why", async (_, lines, show) => {
  const { rimrock, tasks, kinds, cluster } = await start([{ resources: "cpus:2;mem:1024" }]);
  const estimate = async (cpus) => {
    cluster.agents[0].estimateSpare(cpus);
    await cluster.advance(60_000);
  };
  // There is memory for one instance, which a claim of the waiting work would hold.
  await rimrock("run -d --name owner --cpus 2 --limit 1h work");
  for (const line of lines) await rimrock(line);
  await estimate(0);
  expect(kinds()).toEqual(["ordinary"]);
  await estimate(2);
  expect(kinds()).toEqual(["ordinary", "spare"]);
  await estimate(0);
  tasks[1].report({
    state: "TASK_KILLED",
    source: "SOURCE_AGENT",
    reason: "REASON_CONTAINER_PREEMPTED",
  });
  await cluster.advance(60_000);
  expect(await rimrock(show)).toContain("the tasks that own its spare CPUs kept using them");
  expect(kinds()).toHaveLength(2);
  await estimate(2);
  expect(kinds()).toEqual(["ordinary", "spare", "spare"]);
});

test("a held run asks for no spare CPUs", async () => {
  const { api, cluster, rimrock, asksForSpare } = await start();
  const { id } = await api.create({ command: "work", spare: true, hold: true });
  await cluster.advance(2_000);
  expect(await asksForSpare()).toBe(false);
  await rimrock(`runs release ${id}`);
  expect(await asksForSpare()).toBe(true);
});

test("runs that wait for spare CPUs leave the claims to others, and status reports them", async () => {
  const { rimrock, cluster } = await start([{ resources: "cpus:2;mem:1024" }]);
  await rimrock("run -d --cpus 2 work");
  for (let size = 0; size < 9; size++)
    await rimrock(`run -d --spare --cpus 1 --mem ${64 + size} work`);
  await rimrock("run -d --name ordinary --cpus 1 work");
  await cluster.advance(660_000);
  expect(await rimrock("claim list")).toContain("ordinary");
  vi.useFakeTimers({ toFake: ["Date"], now: cluster.nowMs() });
  onTestFinished(() => void vi.useRealTimers());
  expect(await rimrock("status")).toContain("is waiting for spare CPUs");
});

test("a job's run on an unreachable agent is replaced on spare CPUs", async () => {
  const sizes = ["cpus:2;mem:1024", "cpus:2;mem:1024"].map((resources) => ({ resources }));
  const { rimrock, cluster, kinds, tasks } = await start(sizes);
  await rimrock("run -d --name owner --cpus 2 work");
  await rimrock("job create work --spare --cpus 2 --unreachable 1m --command work");
  await rimrock("job run work");
  expect(kinds()).toEqual(["ordinary", "ordinary"]);
  const [owners, lost] = tasks.map((task) =>
    cluster.agents.find(({ id }) => id === task.info.agent_id.value),
  );
  lost.disconnect();
  await cluster.advance(300_000);
  owners.estimateSpare(2);
  await cluster.advance(60_000);
  expect(kinds()).toEqual(["ordinary", "ordinary", "spare"]);
});

test("status reports a job that waits for spare CPUs", async () => {
  const { rimrock, cluster } = await start([{ resources: "cpus:2;mem:1024" }]);
  await rimrock("run -d --cpus 2 work");
  await rimrock("job create work --spare --cpus 1 --command work");
  await rimrock("job run work");
  await cluster.advance(660_000);
  expect(await rimrock("status")).toContain("Job work is behind schedule");
});

test("a drain moves a run from one agent's spare CPUs to another's", async () => {
  const { rimrock, cluster, tasks, kinds } = await start([agent("a", 1, 2), agent("b", 1, 2)]);
  await rimrock("run -d --name work --spare --cpus 2 --retries 0 work");
  const first = cluster.agents.find(({ id }) => id === tasks[0].info.agent_id.value);
  await rimrock(`agent deactivate ${first.hostname}`);
  tasks[0].report({
    state: "TASK_KILLED",
    source: "SOURCE_AGENT",
    reason: "REASON_AGENT_DRAINING",
  });
  await cluster.advance(60_000);
  expect(kinds()).toEqual(["spare", "spare"]);
  expect(tasks.map((it) => it.isLive)).toEqual([false, true]);
  expect(tasks[1].info.agent_id.value).not.toBe(first.id);
});

test("a run that is starved 200 times still finishes, without a retry", async () => {
  const { api, cluster, tasks } = await start([agent("a", 1, 2)]);
  const { id } = await api.create({ command: "work", cpus: 2, spare: true });
  for (let round = 0; round < 200; round++) {
    await cluster.advance(60_000);
    expect(tasks).toHaveLength(round + 1);
    const reason = "REASON_CONTAINER_PREEMPTED";
    tasks[round].report({ state: "TASK_KILLED", source: "SOURCE_AGENT", reason });
  }
  await cluster.advance(60_000);
  tasks[200].report({ state: "TASK_FINISHED" });
  await cluster.advance(2_000);
  expect((await api.get(id)).state).toBe("FINISHED");
});

test("people share one offer of spare CPUs", async () => {
  const { cluster, operator } = await start([agent("a", 1, 8)]);
  const run = { command: "work", cpus: 1, spare: true };
  const blocker = await operator.runs.create({ command: "work", cpus: 1, mem: 1_024 });
  await cluster.advance(2_000);
  for (const user of ["ann", "bo"]) await operator.runs.create({ ...run, user, instances: 20 });
  await operator.runs.kill(blocker.id);
  await cluster.advance(10_000);
  const { people } = await operator.runs.people();
  expect(people.map(({ use }) => use).sort()).toEqual([4, 5]);
});
