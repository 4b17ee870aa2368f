/** What a failed wait says about the usual mistakes. */
import { expect, onTestFinished, test } from "vitest";
import { TestCluster, type TestClusterOptions } from "../../agent/testing/index.ts";
import { conditionText, describeCluster } from "../../agent/testing/report.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { inProcessTransport, Operator, Scheduler, takeResources } from "../../worker/sdk/index.ts";

function newCluster(options: TestClusterOptions = {}): TestCluster {
  const cluster = new TestCluster({ agents: { a1: "cpus:2;mem:1024" }, ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

type OnOffer = (scheduler: Scheduler, offer: mesos.Offer) => Promise<unknown> | undefined;

function subscribe(cluster: TestCluster, onOffer: OnOffer, { name = "app", role = "*" } = {}) {
  const framework = { name, user: "", role };
  const scheduler = new Scheduler({ ...cluster.connection, framework });
  const ended = (async () => {
    for await (const event of scheduler.subscribe())
      if (event.type === "OFFERS")
        for (const offer of event.offers) await onOffer(scheduler, offer);
  })();
  // Closing the cluster ends the subscription.
  ended.catch(() => {});
  return scheduler;
}

async function failureOf(wait: Promise<unknown>): Promise<string> {
  const error = await wait.then(
    () => new Error("it has not failed"),
    (thrown: Error) => thrown,
  );
  return error.message;
}

const reportOf = (cluster: TestCluster): Promise<string> =>
  failureOf(cluster.until(() => cluster.ran().length > 99, { within: "3min" }));

const decline: OnOffer = (scheduler, offer) => scheduler.decline({ offer_ids: [offer.id] });

test("a scheduler that never subscribed: the condition, the time and the agents", async () => {
  const cluster = newCluster();
  await cluster.advance("1min");
  new Scheduler({ ...cluster.connection, framework: { name: "app", user: "" } });
  const [state] = (await reportOf(cluster)).split("\nTrace: ");
  expect(state).toMatchInlineSnapshot(`
    "The condition did not hold within 3 min of virtual time:
      () => cluster.ran().length > 99

    Virtual time: 2026-01-01T00:04:00.000Z, 4 min after the start
    Agents: 1 active
      a1  active  total: 2 cpus, 1 GB mem; free: 2 cpus, 1 GB mem
    Frameworks: none; no scheduler has subscribed, and no service, job or run was created
    Tasks: none"
  `);
});

test("a scheduler whose subscription was rejected", async () => {
  const cluster = newCluster();
  subscribe(cluster, decline, { role: "no spaces" });
  expect(await reportOf(cluster)).toMatch(/no scheduler has subscribed.*sends ERROR: .*no spaces/s);
});

test("faults that are armed do not affect the report", async () => {
  const cluster = newCluster();
  cluster.lose("SUBSCRIBE", { times: 1_000 });
  subscribe(cluster, decline);
  expect(await reportOf(cluster)).toMatch(
    /Agents: 1 active.*no scheduler has subscribed.*SUBSCRIBE/s,
  );
});

test("a framework that declines because its task is too large", async () => {
  const cluster = newCluster();
  subscribe(cluster, (scheduler, offer) =>
    takeResources(offer.resources, { cpus: 8 }).ok ? undefined : decline(scheduler, offer),
  );
  const report = await reportOf(cluster);
  expect(report).toContain("a1  active  total: 2 cpus, 1 GB mem; free: 2 cpus, 1 GB mem");
  expect(report).toContain("app: connected, role *, 0 tasks, declined the resources of 1 agent");
  expect(report).toMatch(/1 agent {2}REFUSED .*\n.*send REVIVE/);
});

test("a task that is launched with more than was offered", async () => {
  const cluster = newCluster();
  let launches = 0;
  subscribe(cluster, (scheduler, offer) => {
    const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 8 } } as const];
    const task = { name: "big", task_id: "1", command: { value: "true" }, resources };
    return launches++ === 0 ? scheduler.launch(offer, [task]) : decline(scheduler, offer);
  });
  expect(await reportOf(cluster)).toMatch(/Tasks: 1 error\n {2}big {2}error {2}on a1: .*cpus/);
});

test("a forgotten revive after suppress", async () => {
  const cluster = newCluster();
  subscribe(cluster, (scheduler, offer) =>
    scheduler.suppress().then(() => decline(scheduler, offer)),
  );
  const report = await reportOf(cluster);
  expect(report).toContain("app: connected, role *, 0 tasks, suppressed for *");
  expect(report).toMatch(/SUPPRESSED .*\n.*sending REVIVE for '\*'/);
});

test("offers that are never answered, and the framework that starves by it", async () => {
  const cluster = newCluster();
  subscribe(cluster, () => undefined, { name: "hoarder" });
  await cluster.advance("1s");
  subscribe(cluster, decline);
  const report = await reportOf(cluster);
  expect(report).toContain("offered: 2 cpus, 1 GB mem");
  expect(report).toContain("holds 1 offer that it has not accepted or declined");
  expect(report).toMatch(/app: connected.*\n.*hoarder/);
});

test("a wrong role", async () => {
  const resources = "cpus(prod):2;mem(prod):1024;disk(prod):10;ports(prod):[31000-31001]";
  const cluster = newCluster({ agents: { a1: resources } });
  subscribe(cluster, decline, { role: "prd" });
  const report = await reportOf(cluster);
  expect(report).toContain("reserved for prod: 2 cpus, 1 GB mem");
  expect(report).toMatch(/app: connected, role prd, 0 tasks\n.*RESERVED .*prod/);
});

test("pending services, jobs and runs have the reasons of rimrock why", async () => {
  const cluster = newCluster();
  await cluster.apply([
    { kind: "service", name: "db", cpus: 2, command: "./db" },
    { kind: "service", name: "web", cpus: 1, command: "./web", dependencies: ["db"] },
    { kind: "job", name: "report", cpus: 1, command: "./report" },
  ]);
  await cluster.advance("1min");
  await cluster.cli("job run report");
  await cluster.operator.runs.create({ name: "big", cpus: 8, command: "./big" });
  const report = await reportOf(cluster);
  expect(report).toContain("active: db on a1");
  for (const subject of ["service web", "job report", "run big"]) {
    const { reason } = JSON.parse(await cluster.cli(`why ${subject} --json`));
    expect(reason).toMatch(/cpu/i);
    expect(report).toContain(reason);
  }
});

test("the report on a large cluster fits on a screen, and names the agent in trouble", async () => {
  const cluster = newCluster({ agents: 12 });
  cluster.tasks(({ name }) => (name === "bad" ? { failsToStart: `no\n${"x".repeat(5_000)}` } : {}));
  for (let n = 0; n < 5; n++) subscribe(cluster, decline, { name: `app-${n}` });
  await cluster.apply([
    { kind: "service", name: "bad", instances: 4, command: "./bad" },
    { kind: "service", name: "web", instances: 20, cpus: 0.1, command: "./web" },
  ]);
  cluster.agent("a9").cut();
  const lines = (await failureOf(cluster.until(() => false, { within: "90s" }))).split("\n");
  expect(lines.length).toBeLessThan(50);
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(240);
  expect(lines).toContainEqual(expect.stringMatching(/^ {2}a9 +unreachable/));
  expect(lines).toContain("  and 8 more agents");
  expect(lines).toContain("  and 2 more frameworks");
});

test("a master that is down leaves the condition and the trace", async () => {
  const cluster = newCluster();
  await cluster.advance("1s");
  cluster.master.restart("1h");
  const report = await reportOf(cluster);
  expect(report).toContain("cluster.ran().length");
  expect(report).toContain("The master is not responding");
  expect(report).toContain("Trace: ");
});

test("another failure during the report does not hide the first", async () => {
  const cluster = newCluster();
  // The report reads the condition's text first.
  const source = (): string => {
    cluster.connection.clock.after(0, () => {
      throw new Error("a bug in a timer");
    });
    return "never";
  };
  const report = await failureOf(cluster.until(Object.assign(() => false, { toString: source })));
  expect(report).toMatch(/^The condition did not hold.*a bug in a timer.*Trace: /s);
});

test("wait, quiet and cli report the state too", async () => {
  const cluster = newCluster();
  expect(await failureOf(cluster.wait(new Promise(() => {})))).toMatch(/settle.*Agents: 1/s);
  cluster.tasks(() => ({ exits: 1, after: "30s" }));
  await cluster.apply({ kind: "service", name: "web", command: "./web" });
  expect(await failureOf(cluster.quiet({ within: "3min" }))).toMatch(/not quiet.*web {2}failed/s);
  cluster.tasks(() => ({ starts: "1h" }));
  expect(
    await failureOf(cluster.cli("service restart web --wait --force", { within: "1min" })),
  ).toMatch(/^"rimrock service restart web --wait --force" did not end within 60 s.*Services: /s);
});

test("a part that cannot be read does not hide the others", async () => {
  const cluster = newCluster();
  const { transport } = cluster.connection;
  const broken = inProcessTransport((request) =>
    request.url.includes("/tasks/")
      ? new Promise(() => {})
      : transport.send(request, new AbortController().signal),
  );
  const state = await cluster.wait(
    describeCluster(new Operator({ ...cluster.connection, transport: broken })),
  );
  expect(state).toContain("Agents: 1 active");
  expect(state).toContain("Tasks: could not be read: no response within 5 s");
});

test("a long condition is cut", () => {
  const source = () => `() => {\n${"        step();\n".repeat(9)}      }`;
  const text = conditionText(Object.assign(() => {}, { toString: source }));
  expect(text).toBe(`  () => {\n${"    step();\n".repeat(4)}  and 6 more lines`);
});
