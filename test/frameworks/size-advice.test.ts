/** Advice on size: the rule, and what the commands say on a cluster whose agent sends samples. */

import { expect, test } from "vitest";
import { adviseSize } from "../../worker/sdk/size-advice.ts";
import { HOUR_MS, MINUTE_MS } from "../../worker/std/periods.ts";
import { FakeCli } from "../sdk/cli/fake-cli.ts";
import { startCluster } from "./support/cluster.ts";

const task = (cpu_peak, mem_peak, { ms = HOUR_MS, cpus = 4, name = "web" } = {}) => ({
  name,
  resources: { cpus, mem: 1_024 },
  launched: new Date(0).toISOString(),
  status: { time: new Date(ms).toISOString() },
  used: { cpu_seconds: 1, cpu_peak, mem_peak },
});
const advise = (tasks) => adviseSize(tasks, { partOf: ({ name }) => name, leastMs: HOUR_MS });

test.each([
  ["an idle task gets the smallest size", [task(0, 1)], { cpus: 0.1, mem: 32 }],
  ["the highest task counts", [task(1, 10), task(0.1, 500, { ms: 1 })], { cpus: 1.3, mem: 672 }],
  ["a quarter is worth saving", [task(2.3, 590)], { cpus: 3, mem: 768 }],
  ["less is not", [task(2.4, 591)], {}],
  ["a task that ran out of memory counts", [task(4, 10), task(4, 1_024, { ms: 1 })], {}],
  ["a short measurement is not enough", [task(0, 1, { ms: HOUR_MS - 1 })], {}],
  ["an earlier request does not count", [task(0, 1, { ms: 1 }), task(0, 1, { cpus: 8 })], {}],
  ["its memory does", [task(0, 1), task(0, 900, { cpus: 8 })], { cpus: 0.1 }],
  ["an older agent has no CPU peak", [task(0, 1, { ms: 1 }), task(undefined, 1)], { mem: 32 }],
  ["unmeasured memory stays", [task(0, undefined)], { cpus: 0.1 }],
])("%s", (_, tasks, suggested) => {
  expect(advise(tasks).map((it) => it.suggested)).toEqual([suggested]);
});

test("tasks on spare CPUs count for memory, and rule out advice on CPUs", () => {
  const spare = { ...task(0, 100), resources: { cpus_revocable: 4, mem: 1_024 } };
  expect(advise([task(0, 1), spare])[0].suggested).toEqual({ mem: 160 });
});

test("each task of a pod gets its own advice", () => {
  const tasks = [task(0, 1), task(0, 100, { name: "proxy" })];
  expect(advise(tasks).map((it) => [it.part, it.suggested])).toEqual([
    ["web", { cpus: 0.1, mem: 32 }],
    ["proxy", { cpus: 0.1, mem: 160 }],
  ]);
});

async function start({ cpus = 4 } = {}) {
  const cluster = await startCluster({
    agents: [{ resources: "cpus:4;mem:2048;disk:1000;ports:[31000-31099]" }],
  });
  const [agent] = cluster.agents;
  const rimrock = async (line) => {
    const cli = new FakeCli();
    cli.master.other = (request) => cluster.fetch(request);
    await cli.run(...line.split(" "));
    await cluster.advance(6_000);
    return cli.out + cli.err;
  };
  await cluster.request("POST", "/v2/apps", { id: "/shop/web", cmd: "serve", cpus, mem: 1_024 });
  await cluster.advance(2_000);
  const measure = async (minutes) => {
    await cluster.advance(minutes.length * MINUTE_MS);
    agent.measureMinutes([...agent.tasks.values()].at(-1), minutes);
    await cluster.advance(2_000);
  };
  return { cluster, agent, rimrock, measure };
}

const IDLE = { cpus: 0.02, mem: 40 };
const HINT = "Services hold idle CPUs: /shop/web uses 0.02 of 4.";

test("no hint is given for work that lacks memory too", async () => {
  const { rimrock, measure } = await start();
  await measure([IDLE, IDLE]);
  await rimrock("run -d --name batch --cpus 4 --mem 2000 work");
  expect(await rimrock("status")).not.toContain("idle");
});

test("why and status name the idle service behind which a run or job waits", async () => {
  const { rimrock, measure } = await start();
  await measure([IDLE, IDLE]);
  expect(await rimrock("status")).not.toContain("idle");
  await rimrock("run -d --name batch --cpus 4 work");
  expect(await rimrock("why batch")).toContain(`${HINT} To run on them, use --spare`);
  expect(await rimrock("status")).toMatch(/hint +Services hold idle.*\n.*rimrock why run batch-/);
  await rimrock("job create nightly --command work");
  await rimrock("job run nightly");
  expect(await rimrock("why nightly")).toContain(HINT);
});

test.each([
  ["the service is busy", "--cpus 1", [IDLE, { cpus: 3.5, mem: 40 }]],
  ["the service has no sample", "--cpus 1", []],
  ["memory is short too", "--cpus 1 --mem 2000", [IDLE]],
  ["the run is a gang", "--cpus 1 --gang 1", [IDLE]],
  ["the run has the flag", "--cpus 1 --spare", [IDLE]],
])("why does not suggest --spare if %s", async (_, flags, minutes) => {
  const { rimrock, measure } = await start();
  await measure(minutes);
  await rimrock(`run -d --name batch ${flags} work`);
  const text = await rimrock("why batch");
  expect(text).toContain("Insufficient");
  expect(text).not.toContain("--spare");
  expect(text.includes("enough spare CPUs")).toBe(flags.includes("--spare"));
});

test("a service's early peak outlasts its samples, and is advised on after an hour", async () => {
  const { rimrock, measure } = await start();
  expect(await rimrock("service show web")).not.toContain("peak use");
  await measure([IDLE]);
  expect(await rimrock("service show web")).toContain("none (measured for less than 60 min)");
  expect(await rimrock("usage")).not.toContain("request less");
  await measure([{ cpus: 0.5, mem: 200 }, ...Array(118).fill(IDLE)]);
  const shown = await rimrock("service show web");
  expect(shown).toMatch(/peak use +0.5 of 4 cpus, 200 MB of 1 GB mem \(1 task, 2 h/);
  expect(shown).toMatch(/suggested size +cpus: 0.7, mem: 288\n/);
  expect(await rimrock("usage")).toMatch(/\/shop\/web +0.5 of 4 cpus.* cpus: 0.7, mem: 288\n/);
  expect(await rimrock("usage --role other")).not.toContain("request less");
});

test("a run gets a suggestion once it has succeeded", async () => {
  const { cluster, agent, rimrock, measure } = await start({ cpus: 1 });
  await rimrock("run -d --name batch --cpus 3 --mem 512 work");
  await measure([IDLE, { cpus: 1, mem: 100 }]);
  expect(await rimrock("runs show batch")).toMatch(
    /peak use +1 of 3 cpus, 100 MB of 512 MB mem.*\n.*none \(the run has not succeeded\)/,
  );
  [...agent.tasks.values()].at(-1).end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(await rimrock("runs show batch")).toMatch(/suggested size +cpus: 1.3, mem: 160\n/);
});

test("a service that is named without its first slash gets the same advice", async () => {
  const { rimrock, measure } = await start();
  await measure([IDLE, IDLE]);
  for (const name of ["/shop/web", "shop/web"])
    expect(await rimrock(`service show ${name}`), name).toContain("peak use");
});
