/** The call that asks for offers together with the request for an exchange. */
import { expect, test } from "vitest";
import type { Collected } from "../../../worker/ports/built-in.ts";
import type { ClusterOptions } from "../support/cluster.ts";
import { commitChain, LAUNCHINGS } from "../support/commit-chain.ts";
import { startRuns } from "./cluster.ts";

const command = "./work";

/** A cluster whose framework has subscribed, and is idle again. */
async function idleRuns(options: ClusterOptions = {}) {
  const runs = await startRuns(options);
  const { cluster, api, started } = runs;
  await api.create({ command });
  cluster.tasks()[0]?.end("TASK_FINISHED");
  await cluster.advance(20_000);
  started.length = 0;
  /** Every call between the two objects. The first one can be sent again, as a late copy. */
  const sent: (() => Promise<unknown>)[] = [];
  const collected: (string | undefined)[][] = [];
  cluster.network = async (call) => {
    sent.push(call);
    const response = await call();
    const { calls } = (response ?? {}) as Partial<Extract<Collected, { type: "CALLS" }>>;
    if (calls) collected.push(calls.map((each) => each.call.type));
    return response;
  };
  const standing = ({ tables } = cluster.plane.state) => ({
    roles: tables.framework.rows().flatMap(({ roles }) => roles),
    offers: tables.offer.size,
    isResting: tables.builtIn.get("runs")?.isResting,
  });
  return { ...runs, sent, collected, standing };
}

const IDLE = { roles: [], offers: 0, isResting: true };

test.each([
  ["POST /runs", 3],
  ["starting a job", 4],
  ["creating a service", 4],
] as const)("%s needs %d commits in a row until the launch", async (name, commits) => {
  expect(await commitChain(LAUNCHINGS[name])).toMatchObject({ commits });
});

test("the first exchange launches a new run, and does not repeat the early call", async () => {
  const { api, started, collected } = await idleRuns();
  await api.create({ command });
  expect(started).toHaveLength(1);
  expect(collected[0]).toEqual(["ACCEPT", "UPDATE_FRAMEWORK"]);
});

test("a run launches if the master ignores the early call, as an older one does", async () => {
  const { cluster, api, started } = await idleRuns();
  cluster.network = () => {
    cluster.loseCalls(0);
    const master = cluster.plane.master.stub<{ collect(name: string): Promise<never> }>();
    return master.collect("runs");
  };
  await api.create({ command });
  expect(started).toHaveLength(1);
});

test("an early call whose run cannot be stored launches nothing, and is undone", async () => {
  let failures = 0;
  const textFaults = { failsWrite: () => failures-- > 0, syncMs: () => 0, survivors: () => 0 };
  const { cluster, started, collected, standing } = await idleRuns({ textFaults });
  cluster.site.expectsErrors = true;
  failures = 1;
  expect((await cluster.request("POST", "/runs", { command })).status).toBe(500);
  await cluster.advance(20_000);
  expect(collected[0]?.[0]).toBe("UPDATE_FRAMEWORK");
  expect([started, standing()]).toEqual([[], IDLE]);
});

test("a late copy of an early call is undone", async () => {
  const { cluster, api, started, sent, standing } = await idleRuns();
  await api.create({ command });
  cluster.tasks()[0]?.end("TASK_FINISHED");
  await cluster.advance(20_000);
  await cluster.until(sent[0]?.());
  await cluster.advance(20_000);
  expect([started.length, standing()]).toEqual([1, IDLE]);
});

test("a late copy of an early call does not drop the claims of a newer role", async () => {
  const { cluster, api, sent } = await idleRuns();
  await api.create({ command, cpus: 8 });
  await api.create({ command, role: "later" });
  await cluster.advance(20_000);
  const claims = cluster.plane.state.tables.claim.rows();
  expect(claims).toHaveLength(1);
  await cluster.until(sent[0]?.());
  expect(cluster.plane.state.tables.claim.rows()).toEqual(claims);
});

test("a forbidden or repeated request asks for no offers", async () => {
  const { cluster, api, sent } = await idleRuns({ secure: true });
  const token = await cluster.token({ principal: "team", kind: "framework", roles: ["team"] });
  await api.create({ command }, { key: "once" });
  await cluster.advance(20_000);
  sent.length = 0;
  const forbidden = await cluster.request("POST", "/runs", { command, role: "other" }, { token });
  await api.create({ command }, { key: "once" });
  expect([forbidden.status, sent.length]).toEqual([403, 0]);
});

test.each(["call", "answer", "object", "master"])(
  "an idle framework's new run starts once, wherever the %s is lost",
  async (lost) => {
    for (let nth = 1; nth <= 3; nth++) {
      const { cluster, api, started, standing } = await idleRuns();
      cluster.site.expectsErrors = true;
      let count = 0;
      cluster.network = async (call) => {
        if (++count !== nth) return call();
        if (lost !== "call") await call();
        if (lost === "object") cluster.restartFramework("runs");
        if (lost === "master") cluster.plane.master.evict();
        throw new Error("the call was lost");
      };
      await api.create({ command });
      await cluster.advance(20_000);
      cluster.tasks()[0]?.end("TASK_FINISHED");
      await cluster.advance(20_000);
      expect([count >= nth, started.length, standing()]).toEqual([true, 1, IDLE]);
      expect(cluster.plane.framework("runs").sleep()).toBe(true);
    }
  },
);
