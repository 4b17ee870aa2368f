/** What one principal's frameworks and tasks may take of the master. */
import { expect, test } from "vitest";
import { shareOf, Tally, TOTALS, type TotalName } from "../../worker/api/totals.ts";
import { statusTexts } from "../../worker/core/state/kept-statuses.ts";
import { appendStatus, withShortStatuses } from "../../worker/core/task/complete.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { defined } from "../../worker/std/assert.ts";
import { fill, startTeams } from "../frameworks/limits/teams.ts";
import { play } from "../scenarios/play.ts";
import { subscribeAs } from "../scenarios/raw-calls.ts";
import { World } from "../scenarios/world.ts";

function subscribe(world: World, name: string, info: Partial<mesos.FrameworkInfo>): string {
  const id = world.frameworks.get(name)?.id;
  const framework_info = { user: "u", name, id: id ? { value: id } : undefined, ...info };
  return subscribeAs(world, name, { framework_info }).join("\n");
}

test("each principal that takes all that it can leaves something to the next", () => {
  const tally = new Tally("deployments");
  for (const holder of ["a", "b", "c", "d"]) while (!tally.refusal(holder, 1)) tally.add(holder, 1);
  expect([...tally.entries()].map(([, held]) => held)).toEqual([100, 34, 11, 4]);
});

test("however principals divide what one alone may have, none is refused", () => {
  for (let others = 0; others <= shareOf("deployments"); others++)
    expect(shareOf("deployments", others)).toBeGreaterThanOrEqual(shareOf("deployments") - others);
});

test.each(["frameworks", "frameworkRoles", "frameworkBytes"] satisfies TotalName[])(
  "a principal at its share of %s can return, but not add a framework",
  (name) => {
    const world = new World();
    subscribe(world, "old", { principal: "greedy" });
    fill(world.host.state.index.usage.holdings, name);
    expect(subscribe(world, "new", { principal: "greedy" })).toContain(
      `ERROR Limit reached for ${TOTALS[name].what}:`,
    );
    expect(subscribe(world, "old", { principal: "greedy" })).toContain("SUBSCRIBED");
    expect(subscribe(world, "other", { principal: "modest" })).toContain("SUBSCRIBED");
  },
);

test("removed frameworks with large descriptions are forgotten sooner", () => {
  const world = new World();
  for (let at = 0; at < 7; at++) {
    subscribe(world, `f${at}`, { hostname: "x".repeat(390_000) });
    world.call(`f${at}`, { type: "TEARDOWN" });
  }
  const { tables, index } = world.host.state;
  expect([
    tables.completedFramework.size,
    index.usage.holdings.tally("frameworkBytes").sum,
  ]).toEqual([5, 0]);
});

test("a launch beyond its author's share is a TASK_ERROR, and another team's task runs", async () => {
  const { cluster, greedy, modest } = await startTeams({ agents: 1 });
  const run = async (team: typeof greedy) => {
    const { id } = (await team("POST", "/runs", { command: "./work" })).json;
    await cluster.advance(2_000);
    return (await team("GET", `/runs/${id}`)).text;
  };
  expect(await run(greedy)).toContain('"RUNNING"');
  await cluster.restartMaster();
  const { holdings } = cluster.plane.state.index.usage;
  expect(holdings.tally("tasks").of("greedy")).toBe(1);
  fill(holdings, "tasks");
  expect(await run(greedy)).toContain(
    "Limit reached for tasks, executors and operations: 'greedy'",
  );
  expect(await run(modest)).toContain('"RUNNING"');
});

test("the executors, operations and volumes of services count for their own team", async () => {
  const { cluster, greedy, modest } = await startTeams({ agents: 1 });
  const { holdings } = cluster.plane.state.index.usage;
  fill(holdings, "taskBytes");
  const container = {
    name: "c",
    resources: { cpus: 1, mem: 64 },
    exec: { command: { shell: "./x" } },
  };
  const volumes = [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }];
  for (const [name, team] of Object.entries({ greedy, modest })) {
    const pod = { id: `/${name}-pod`, containers: [container] };
    const database = {
      id: `/${name}-db`,
      role: `${name}/db`,
      cmd: "./db",
      container: { type: "MESOS", volumes },
    };
    expect((await team("POST", "/services", [pod, database])).status).toBe(200);
  }
  await cluster.advance(10_000);
  expect(
    cluster
      .tasks()
      .map(({ id }) => id.split(".")[0])
      .sort(),
  ).toEqual(["modest-db", "modest-pod"]);
  const holdersOf = (name: TotalName) =>
    Array.from(holdings.tally(name).entries(), ([holder]) => holder);
  expect([holdersOf("tasks"), holdersOf("reservationBytes")]).toEqual([
    ["modest"],
    ["role modest"],
  ]);
});

test("long statuses count, and are cut once their principal's share is used", async () => {
  const { cluster, greedy } = await startTeams({ agents: 1 });
  await greedy("POST", "/runs", { command: "./work" });
  const { state } = cluster.plane;
  const { holdings } = state.index.usage;
  let task = defined(state.tables.task.rows()[0], "the run has a task");
  for (let at = 0; at < 10; at++) {
    const status = { task_id: { value: task.id }, message: "x".repeat(15_000) };
    task = appendStatus(task, { ...status, state: at % 2 ? "TASK_RUNNING" : "TASK_STARTING" });
  }
  state.tables.task.put(task);
  expect(holdings.tally("taskBytes").of("greedy")).toBeGreaterThan(140_000);
  expect(withShortStatuses(state, task)).toBe(task);
  fill(holdings, "taskBytes");
  const short = statusTexts(withShortStatuses(state, task));
  expect([short.join().length < 6_000, JSON.parse(short.at(-1) ?? "").state]).toEqual([
    true,
    "TASK_RUNNING",
  ]);
});

test("updates beyond a principal's share stay on the agent, and arrive later in order", () => {
  const world = new World();
  for (const line of [
    "agent a1 cpus=1 mem=64",
    "framework f1 --principal=greedy",
    "accept f1 o1 launch t1 cpus=1 mem=32",
  ])
    play(world, line);
  const agent = world.agents.get("a1");
  const agent_id = { value: agent.id };
  const task_id = { value: "t1" };
  const updates = [1, 1, 1, 1, 1, 0].map((megabytes, at) => ({
    framework_id: { value: world.frameworkId("f1") },
    run_number: world.runs.get("f1/t1").run,
    latest_state: "TASK_RUNNING",
    status: {
      task_id,
      agent_id,
      state: "TASK_RUNNING",
      message: `m${at}`,
      data: new Uint8Array(megabytes * 900_000),
      uuid: world.newUuid(),
    },
  }));
  const { tables, index } = world.host.state;
  const queued = () => tables.update.rows().map(({ status }) => JSON.parse(status).message);
  const report = (from) =>
    world.relay("a1", {
      type: "REPORT",
      report: {
        agent_id,
        session_id: agent.sessionId,
        report_number: 1,
        updates: updates.slice(from),
      },
    });
  const acknowledge = ({ status: { uuid } }) =>
    world.call("f1", { type: "ACKNOWLEDGE", acknowledge: { agent_id, task_id, uuid } });
  fill(index.usage.holdings, "updateBytes", 4 * 1024 ** 2);
  const before = index.usage.holdings.tally("updateBytes").sum;
  report(0);
  expect(queued()).toEqual(["m0", "m1", "m2"]);
  updates.slice(0, 3).forEach(acknowledge);
  report(3);
  expect(queued()).toEqual(["m3", "m4", "m5"]);
  updates.slice(3).forEach(acknowledge);
  expect(index.usage.holdings.tally("updateBytes").sum).toBe(before);
});
