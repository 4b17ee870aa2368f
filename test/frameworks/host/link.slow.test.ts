/** The link between the master and a built-in framework: sleep, crashes and lost calls. */
import { expect, test } from "vitest";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import { startKeeper } from "./keeper.ts";

test("a cluster that only reads has no framework, row or alarm", async () => {
  const c = await startKeeper();
  const { plane } = c;
  expect(await c.wishes()).toEqual([]);
  await c.request("POST", "/export", {});
  expect([plane.state.tables.framework.size, plane.state.tables.builtIn.size]).toEqual([0, 0]);
  expect([
    plane.texts("services").rowsWritten,
    plane.framework("services").billed.alarmsSet,
  ]).toEqual([0, 0]);
});

test("an idle framework gets no call through restarts of both objects, and a dying task wakes it at once", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a" });
  expect(c.taskIds()).toEqual(["a.0"]);
  await c.advance(20_000);
  const { billed } = c.plane.framework("services");
  const before = { ...billed };
  const frameworks = c.plane.state.tables.framework.rows();
  expect(frameworks).toMatchObject([{ principal: "rimrock:marathon", suppressedRoles: ["*"] }]);
  c.restartFramework();
  await c.restartMaster();
  await c.advance(3_600_000);
  expect(billed).toEqual(before);
  c.tasks()[0]?.end();
  await c.settle();
  expect(c.taskIds()).toEqual(["a.1"]);
  expect(c.plane.state.tables.framework.rows()).toEqual(frameworks);
  expect(checkInvariants(c.plane.state)).toEqual([]);
});

const FAULTS = ["network", "framework", "master", "both"].flatMap((what) => [
  [what, "before"],
  [what, "after"],
]);

test.each(FAULTS)("nothing is lost or doubled if %s fails %s any one call", async (what, when) => {
  for (let fatal = 1, calls = 1; fatal <= calls; fatal++) {
    const c = await startKeeper();
    calls = 0;
    c.network = async (call) => {
      if (++calls !== fatal) return call();
      await (when === "after" && call());
      if (what === "framework" || what === "both") c.restartFramework();
      if (what === "master" || what === "both") c.plane.master.evict();
      throw new Error("lost");
    };
    for (const id of ["a", "b"]) {
      // The answer may be lost too.
      await c.fetch("/services", { method: "POST", body: JSON.stringify({ id }) });
      await c.advance(80_000);
    }
    const names = c.tasks().map(({ info }) => info.name);
    expect(
      [names, await c.announced(), c.plane.state.tables.framework.size],
      `call ${fatal}`,
    ).toEqual([["a", "b"], ["a", "b"], 1]);
    expect(c.plane.state.tables.offer.size).toBe(0);
  }
});

test("news that no agent repeats survives a crash of the master that had just ended its rest", async () => {
  const c = await startKeeper({ agents: 2 });
  await c.wish({ id: "a" });
  await c.advance(20_000);
  c.network = () => new Promise(() => {});
  const mark_agent_gone = { agent_id: c.tasks()[0]?.info.agent_id };
  c.tasks()[0]?.agent.disconnect();
  await c.request("POST", "/api/v1", { type: "MARK_AGENT_GONE", mark_agent_gone });
  c.loseCalls(0);
  await c.restartMaster();
  await c.advance(1_000);
  expect(c.taskIds()).toContain("a.1");
});

test("a call that never returns is given up", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a" });
  c.network = () => new Promise(() => {});
  c.tasks()[0]?.end();
  await c.settle();
  c.loseCalls(0);
  await c.advance(31_000);
  expect(c.taskIds()).toEqual(["a.1"]);
});

test("many tasks travel in few calls, and in portions", async () => {
  const c = await startKeeper({
    settings: { outflow: { all: 20_000, most: 10_000, least: 10_000 } },
  });
  const wishes = Array.from({ length: 250 }, (_, at) => ({ id: `w${at}` }));
  await c.wish(wishes);
  await c.advance(100);
  expect(c.tasks().filter(({ unacknowledged }) => unacknowledged.length === 0)).toHaveLength(250);
  expect(await c.announced()).toEqual(wishes.map(({ id }) => id));
  expect(c.plane.framework("services").billed.requests).toBeLessThan(25);
});

test("a due time wakes an evicted object on time", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a", notBeforeMs: c.nowMs() + 60_000 });
  c.restartFramework();
  await c.advance(59_999);
  expect(c.taskIds()).toEqual([]);
  await c.advance(1);
  expect(c.taskIds()).toEqual(["a.0"]);
});

test("a step that throws leaves nothing, not even in a cold table", async () => {
  const c = await startKeeper();
  c.site.expectsErrors = true;
  await c.wish({ id: "a" });
  expect((await c.wish([{ id: "b" }, { id: "c", isPoison: true }])).status).toBe(500);
  expect((await c.wish({ id: "d" })).json.past).toEqual(["a", "d"]);
  await c.advance(1_000);
  expect([c.taskIds(), await c.announced()]).toEqual([
    ["a.0", "d.0"],
    ["a", "d"],
  ]);
});

test("a task that the edge would refuse fails alone", async () => {
  const c = await startKeeper();
  const health_check = { type: "TCP", tcp: { port: 0.5 } } as const;
  await c.wish([
    { id: "long", task: { name: "x".repeat(1_500_000) } },
    { id: "odd", task: { health_check } },
    { id: "a" },
  ]);
  expect(c.taskIds()).toEqual(["a.0"]);
  expect((await c.wishes()).map(({ error }) => error)).toEqual([
    expect.stringContaining("1500000"),
    expect.stringContaining("uint32"),
    undefined,
  ]);
});

test("TEARDOWN is refused with advice; if it hits a disconnected framework, that starts over", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a" });
  const framework_id = { value: c.plane.state.tables.framework.rows()[0]?.id };
  const teardown = () =>
    c.request("POST", "/api/v1", { type: "TEARDOWN", teardown: { framework_id } });
  expect(await teardown()).toMatchObject({
    status: 409,
    text: expect.stringContaining("delete its services"),
  });
  c.loseCalls();
  await c.restartMaster();
  expect((await teardown()).status).toBe(200);
  await c.advance(5_000);
  expect(c.taskIds()).toEqual(["a.1"]);
});

test("a launch on which the master fails is tried again after a pause, and then ends with an error", async () => {
  const c = await startKeeper();
  c.site.expectsErrors = true;
  const { store } = c.plane;
  const save = store.save.bind(store);
  let faults = 0;
  store.save = (changes, texts) => {
    if (changes.some(({ key }) => key.includes("/fatal.")) && faults++ < 20) throw new Error("bug");
    save(changes, texts);
  };
  await c.wish({ id: "fatal" });
  await c.advance(999);
  expect(faults).toBe(1);
  await c.advance(20_000);
  await c.wish({ id: "a" });
  expect([faults, c.taskIds()]).toEqual([3, ["a.0"]]);
  expect((await c.wishes())[0]?.error).toContain("Internal error in the master while launching");
});

test("a rejected REQUEST disturbs neither the calls after it nor the subscription", async () => {
  const c = await startKeeper();
  await c.wish({ id: "a" });
  const streams = c.plane.state.tables.stream.rows();
  await c.wish({ id: "b", requests: { budgets: [{ key: "", keep: 1 }] } });
  await c.advance(1_000);
  expect(c.taskIds()).toEqual(["a.0", "b.0"]);
  expect(c.plane.state.tables.stream.rows()).toEqual(streams);
});
