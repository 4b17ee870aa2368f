/** `fleet check` against the real master, on virtual time. */
import { expect, onTestFinished, test } from "vitest";
import { checkFleet } from "../../agent/fleet/check.ts";
import { serveFleets } from "../../agent/fleet/runner.ts";
import type { Shell } from "../../agent/fleet/shell.ts";
import { TestCluster } from "../../agent/testing/test-cluster.ts";
import type { FleetSpec } from "../../worker/protocol/fleets/fleets.ts";
import { sleep } from "../../worker/sdk/clock.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { err, ok } from "../../worker/std/result.ts";

const SIZE = { name: "f", resources: "cpus:8;mem:1000", discardOutput: true, startSeconds: 120 };
const CLOUD = { ...SIZE, max: 5 };
const RACK = { ...SIZE, machines: ["n1", "n2"] };
const commands = { start: "start", stop: "stop", list: "list" };

function begin(spec: FleetSpec) {
  const cluster = new TestCluster({ agents: 0 });
  onTestFinished(() => cluster.close());
  const operator = new Operator(cluster.connection);
  const { clock } = operator;
  const provider = {
    on: new Set<string>(),
    starts: 0,
    size: SIZE.resources,
    start: "WORKS" as "WORKS" | "FAILS" | "NEVER_JOINS",
    stop: "WORKS" as "WORKS" | "FAILS",
    /** `list` and `stop` match nothing, and `start` returns only after the boot. */
    isBlind: false,
  };
  const agents = new Map<string, ReturnType<TestCluster["addAgent"]>>();
  const shell: Shell = async ({ script, variables: { RIMROCK_MACHINE: name } }) => {
    const failure = err({ reason: "exited with 1", output: "" });
    if (provider.isBlind && script !== "start") return ok("");
    if (script === "list") return ok([...provider.on].join("\n"));
    if (script === "stop") {
      if (provider.stop === "FAILS") return failure;
      if (provider.on.delete(name)) agents.get(name)?.kill();
      return ok("");
    }
    provider.starts++;
    provider.on.add(name);
    if (provider.start === "WORKS")
      clock.after(25_000, () => {
        if (!provider.on.has(name)) return;
        if (agents.has(name)) agents.get(name).restart();
        else agents.set(name, cluster.addAgent(name, provider.size));
      });
    if (provider.isBlind) await sleep(clock, 60_000);
    return provider.start === "FAILS" ? failure : ok("");
  };
  const stop = new AbortController();
  const options = { clock, shell, joinUrl: "http://m", log: () => {}, signal: stop.signal };
  const fleet = { spec, commands };
  return {
    ...{ cluster, operator, provider, stop },
    check: () => cluster.wait(checkFleet(fleet, { ...options, operator }), { within: "30m" }),
    serve: () => {
      const sync = operator.fleets.sync.bind(operator.fleets);
      const end = new AbortController();
      void serveFleets([fleet], { ...options, sync, signal: end.signal });
      onTestFinished(() => end.abort());
      return end;
    },
    fleets: async () => (await cluster.operator.fleets.list()).fleets,
  };
}

test.for([CLOUD, RACK])(
  "a check starts one machine, gives it no work, and stops it",
  async (spec) => {
    const { cluster, provider, check, serve, fleets } = begin({ ...spec, min: 2 });
    provider.size = "cpus:8;mem:900";
    await cluster.operator.runs.create({ command: "true" });
    expect(await check()).toMatchObject({ actual: { cpus: 8, mem: 900 }, lacking: ["mem"] });
    expect([provider.starts, provider.on.size, cluster.ran()]).toEqual([1, 0, []]);
    provider.size = SIZE.resources;
    await check();

    // What the check leaves behind must not keep a runner from starting machines.
    serve();
    await cluster.advance("30s");
    expect([provider.on.size, await fleets()]).toMatchObject([2, [{ state: "ACTIVE" }]]);
  },
);

test.for([
  [CLOUD, "FAILS", "the command start failed"],
  [RACK, "FAILS", "the command start failed"],
  [CLOUD, "NEVER_JOINS", "did not join"],
  [RACK, "NEVER_JOINS", "did not join"],
] as const)("a check of %j whose start %s stops the machine", async ([spec, start, message]) => {
  const { cluster, provider, check, fleets } = begin(spec);
  provider.start = start;
  await expect(check()).rejects.toThrow(message);
  expect([provider.starts, provider.on.size]).toEqual([1, 0]);
  provider.start = "WORKS";
  expect(await check()).toMatchObject({ lacking: [] });
  await cluster.advance("3m");
  expect(await fleets()).toEqual([]);
});

test.for([CLOUD, RACK])("an interrupted check does not wait for the boot", async (spec) => {
  const { operator, provider, check, stop } = begin({ ...spec, startSeconds: 3_600 });
  provider.start = "NEVER_JOINS";
  operator.clock.after(15_000, () => stop.abort());
  await expect(check()).rejects.toThrow("interrupted");
  expect([provider.starts, provider.on.size]).toEqual([1, 0]);
});

test("a check says so if its machine does not stop", async () => {
  const { provider, check } = begin(CLOUD);
  provider.stop = "FAILS";
  await expect(check()).rejects.toThrow("the machine has not stopped in 10 min");
});

test.for([CLOUD, RACK])("a check fails if the list never prints its machine", async (spec) => {
  const { provider, check, fleets } = begin(spec);
  provider.isBlind = true;
  await expect(check()).rejects.toThrow(/list never printed \S+, which may still be on/);
  expect([provider.starts, await fleets()]).toEqual([1, []]);
});

test("a check refuses a fleet in use, and otherwise restores its definition", async () => {
  const { cluster, provider, check, serve, fleets } = begin({ ...CLOUD, roles: ["ml"] });
  const runner = serve();
  await cluster.advance("55s");
  await expect(check()).rejects.toThrow("a runner has just served fleet f");
  runner.abort();
  await cluster.advance("80s");
  await cluster.operator.fleets.pause("f");
  await expect(check()).rejects.toThrow("fleet f is paused");
  await cluster.operator.fleets.resume("f");
  await check();
  await cluster.advance("5m");
  expect(await fleets()).toMatchObject([
    { state: "ACTIVE", spec: { roles: ["ml"] }, problems: [] },
  ]);
  expect(provider.starts).toBe(1);
});

test("a check leaves alone the machines that are on", async () => {
  const cloud = begin({ ...CLOUD, min: 1 });
  const runner = cloud.serve();
  await cloud.cluster.advance("1m");
  runner.abort();
  await cloud.cluster.advance("2m");
  await expect(cloud.check()).rejects.toThrow("is on; a check needs");

  const { cluster, provider, check, fleets } = begin(RACK);
  provider.on.add("N2.example.com");
  await expect(check()).rejects.toThrow("machine n2 is on");
  provider.on.clear();
  cluster.addAgent("n2.example.com");
  await cluster.advance("10s");
  await expect(check()).rejects.toThrow("does not print n2, although its agent is connected");
  expect(await fleets()).toEqual([]);
});
