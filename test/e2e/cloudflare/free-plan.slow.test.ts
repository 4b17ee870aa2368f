/** Three agents, three services and hourly jobs under the imitation of the Free plan. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, onTestFinished, test } from "vitest";
import {
  DAILY_LIMITS,
  DAY_MS,
  midnightAfter,
} from "../../../worker/protocol/cloudflare/free-plan.ts";
import { OBJECT_KINDS } from "../../../worker/protocol/cloudflare/strict.ts";
import { Operator, Scheduler } from "../../../worker/sdk/index.ts";
import { endEverything, logsOf, newFolder, rimrock, startCluster, textOf } from "../harness.ts";
import { strictControl } from "./strict.ts";

afterEach(endEverything);

const HOUR_MS = 3_600_000;
const JOBS = 3;
const patience = { timeout: 90_000, interval: 250 };
const small = { cpus: 0.1, mem: 32 };

async function open(env = {}) {
  const cluster = await startCluster({
    agents: 3,
    args: ["--strict"],
    env: { RIMROCK_PLAN: "free", ...env },
  });
  const { url } = cluster;
  const folder = newFolder();
  const operator = new Operator({ master: url });
  const lines = (name) =>
    existsSync(join(folder, name))
      ? readFileSync(join(folder, name), "utf8").split("\n").length - 1
      : 0;
  const control = (order) => strictControl(url, order);
  const jumpTo = (atMs, order = {}) => control({ clockAheadMs: atMs - Date.now(), ...order });
  const command = async (...args) => {
    const started = rimrock([...args, "--master", url]);
    return { code: await started.ended, text: textOf(started) };
  };
  const dayMs = midnightAfter(Date.now());
  await jumpTo(dayMs + HOUR_MS / 6, { cutAfterMs: 0, evict: OBJECT_KINDS });
  for (const id of ["a", "b", "c"])
    await operator.services.deploy({
      id: `/${id}`,
      cmd: `echo >> ${folder}/starts; sleep 900`,
      ...small,
    });
  for (let at = 0; at < JOBS; at++) {
    const job = { name: `job-${at}`, schedule: "0 * * * *", command: `echo >> ${folder}/runs` };
    await operator.jobs.save({ ...job, ...small });
  }
  await expect.poll(() => lines("starts"), patience).toBe(3);
  const get = async (path) => await (await fetch(url + path)).json();
  return { cluster, url, folder, operator, dayMs, lines, control, jumpTo, command, get };
}

// The clock jumps from hour to hour, and each hour restarts all objects and connections.
test("a day stays within every limit", { timeout: 400_000 }, async () => {
  const { operator, dayMs, lines, control, jumpTo, command, get } = await open();
  const states = async () => (await operator.jobs.list()).jobs.map((it) => it.last_run?.state);
  for (let hour = 1; hour < 24; hour++) {
    await jumpTo(dayMs + hour * HOUR_MS, { evict: OBJECT_KINDS });
    await expect.poll(() => lines("runs"), patience).toBe(hour * JOBS);
    await expect
      .poll(async () => (await get("/tasks?limit=500")).tasks.filter(isLive).length, patience)
      .toBe(3);
    // A job skips its next run unless it has heard that this one has ended.
    await expect.poll(states, patience).toEqual(Array(JOBS).fill("succeeded"));
  }
  const { today, refusedCalls } = (await control({})).meter;
  // The jumps skip a relay's alarm and a master's note each minute, and 144 counts of the use.
  const skipped = { worker_requests: 1_440, object_requests: 4 * 1_440, rows_written: 4 * 1_440 };
  // At worst, the master is awake for all of that time.
  const most = { ...skipped, rows_read: 1_440 * 1_000, awake_seconds: DAY_MS / 1_000 };
  for (const [item, { amount }] of Object.entries(DAILY_LIMITS))
    expect(today[item] + most[item], item).toBeLessThan(0.9 * amount);
  expect([lines("starts"), refusedCalls]).toEqual([3, 0]);
  expect(today.stored_bytes).toBeLessThan(1e7);
  expect((await command("cost")).text).toMatch(/\d+ % +of 100,000 rows written/);
  expect((await command("status")).text).toContain("Nothing needs attention");
});

const isLive = ({ state }) => !/FINISHED/.test(state);

// One limit of each kind: of the Worker, of calls to objects, and of their storage.
test.each(["worker_requests", "object_requests", "rows_written"])(
  "a cluster that has used up its %s loses nothing, and recovers the next day",
  { timeout: 300_000 },
  async (limit) => {
    const { cluster, url, folder, operator, dayMs, lines, control, jumpTo, command, get } =
      await open({ RIMROCK_AGENT_PING_TIMEOUT: "2secs", RIMROCK_MIN_FAILOVER_TIMEOUT: "25secs" });
    const waits = `echo >> ${folder}/waiting; until [ -e ${folder}/go ]; do sleep 0.2; done`;
    await operator.runs.create({ name: "ends", command: waits, ...small });
    await expect.poll(() => lines("waiting"), patience).toBe(1);
    const scheduler = new Scheduler({ master: url, framework: { user: "", name: "mine" } });
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    let subscriptions = 0;
    void (async () => {
      for await (const { type } of scheduler.subscribe({ signal: ending.signal }))
        if (type === "SUBSCRIBED") [subscriptions++, await scheduler.suppress()];
    })().catch(() => {});
    await expect.poll(() => subscriptions, patience).toBe(1);
    await sleep(1_000);

    await control({ useUp: [limit] });
    await control({ cut: ["sockets", "streams"] });
    writeFileSync(join(folder, "go"), "");
    const message = `${DAILY_LIMITS[limit].name}. Tasks keep running, but nothing new starts until midnight UTC`;
    // Longer than the timeouts of the agents and the framework.
    await sleep(28_000);
    const status = await command("status");
    expect([status.code, status.text]).toEqual([1, expect.stringContaining(message)]);
    expect(logsOf(cluster.dataDir)).toContain(message);
    expect(logsOf(cluster.dataDir)).not.toContain("using long polling");
    await jumpTo(dayMs + 23.5 * HOUR_MS, { reset: true });
    await sleep(5_000);
    const { calls } = (await control({})).meter;
    expect(Object.values(calls).reduce((sum, count) => sum + count, 0)).toBeLessThan(60);
    expect(lines("runs")).toBe(0);

    // Nothing but the agents and the framework calls the cluster until the missed jobs have run.
    await jumpTo(dayMs + DAY_MS + 5_000);
    await expect.poll(() => lines("runs"), patience).toBe(JOBS);
    await expect.poll(() => subscriptions, patience).toBeGreaterThan(1);
    const states = async () => {
      const { tasks, completed_tasks = [] } = await get("/tasks?limit=500");
      return [...tasks, ...completed_tasks].map(({ state }) => state).sort();
    };
    await expect
      .poll(states, patience)
      .toEqual([...Array(JOBS + 1).fill("TASK_FINISHED"), ...Array(3).fill("TASK_RUNNING")]);
    expect([lines("starts"), lines("waiting")]).toEqual([3, 1]);
    const { events } = await get("/events/search?types=agent.down,framework.removed");
    expect(events).toEqual([]);
  },
);
