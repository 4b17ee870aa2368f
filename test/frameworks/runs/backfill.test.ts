/** Work that delays no earlier work starts at once. Machines have 4 CPUs, and times are minutes. */
import { expect, test } from "vitest";
import { VirtualCluster } from "../../bench/sharing/virtual.ts";

async function startSite(machines: number) {
  const site = await VirtualCluster.start(machines, 4);
  const zeroMs = site.cluster.nowMs();
  const wait = (minutes: number) => site.cluster.advance(minutes * 60_000);
  async function submit(name: string, size: number, minutes: number, fields = {}) {
    const run = { name, command: `sleep ${60 * minutes}`, timeLimitSeconds: 60 * minutes, cpus: 4 };
    await site.submit({ ...run, instances: size, ...(size > 1 && { gang: {} }), ...fields });
    await wait(0.05);
  }
  const startOf = (name: string) =>
    Math.floor((site.named(`${name}-`)[0]?.startMs - zeroMs) / 60_000);
  const starts = (...names: string[]) => names.map(startOf);
  const quota = (role: string, kind: string, value: number) =>
    site.send("POST", "/api/v1", {
      type: "UPDATE_QUOTA",
      update_quota: { force: true, quota_configs: [{ role, [kind]: { cpus: { value } } }] },
    });
  const shown = async (name: string) =>
    (await site.send("GET", "/runs/queue")).runs.find((it) => it.name === name).expectedStart;
  return { site, wait, submit, starts, quota, shown };
}

/** Three machines become idle one by one, while a gang of four waits an hour for the last. */
async function behindWideGang(machines = 4) {
  const lab = await startSite(machines);
  if (machines > 4) await lab.quota("absent", "guarantees", 4 * (machines - 4));
  for (const minutes of [60, 3, 4, 5]) await lab.submit("early", 1, minutes, { role: "old" });
  await lab.submit("wide", 4, 10, { role: "lab" });
  return lab;
}

test.each([{ role: "lab" }, { role: "lab", user: "bob" }, { role: "bio" }])(
  "a short gang passes a wide one and a queue of long work: %j",
  async (owner) => {
    const { submit, wait, starts } = await behindWideGang();
    await submit("queue", 1, 90, { ...owner, instances: 500 });
    await submit("long", 2, 90, owner);
    await submit("short", 2, 5, owner);
    await wait(61);
    expect(starts("short", "wide", "long", "queue")).toEqual([4, 60, NaN, NaN]);
  },
);

test("a gang passes from behind twenty other sizes, also after restarts", async () => {
  const { site, submit, wait, starts } = await behindWideGang();
  for (let mem = 100; mem < 120; mem++) await submit("long", 3, 90, { role: "lab", mem });
  await submit("short", 2, 5, { role: "lab" });
  await site.cluster.restartMaster();
  site.cluster.restartFramework("runs");
  await wait(61);
  expect(starts("short", "wide")).toEqual([4, 60]);
});

test("a gang does not pass beyond its team's limit", async () => {
  const { submit, wait, starts, quota } = await behindWideGang();
  await quota("old", "limits", 8);
  await submit("short", 2, 5, { role: "old" });
  await wait(61);
  expect(starts("short", "wide")).toEqual([NaN, 60]);
});

test("a gang passes one that waits for their team's limit", async () => {
  const { submit, wait, starts, quota } = await startSite(8);
  await quota("lab", "limits", 16);
  await submit("early", 1, 60, { role: "lab" });
  await submit("wide", 4, 10, { role: "lab" });
  await submit("long", 3, 90, { role: "lab" });
  await submit("short", 2, 5, { role: "lab" });
  await wait(61);
  expect(starts("short", "wide", "long")).toEqual([0, 60, NaN]);
});

test("a gang passes while another team's guarantee is unused", async () => {
  const { submit, wait, starts } = await behindWideGang(5);
  await submit("short", 2, 5, { role: "lab" });
  await wait(61);
  expect(starts("short", "wide")).toEqual([4, 60]);
});

test.each([
  [2, {}],
  [2, { timeLimitSeconds: undefined }],
  [2, { role: "bio" }],
  [1, {}],
])(
  "long work of %i takes the machines that the first gang can do without: %j",
  async (size, fields) => {
    const { submit, wait, starts } = await startSite(9);
    await submit("early", 5, 60, { role: "old" });
    await submit("wide", 7, 10);
    await submit("long", size, 600, fields);
    await wait(1);
    await submit("more", 2, 600, fields);
    await wait(60);
    expect(starts("long", "wide", "more")).toEqual([0, 60, NaN]);
  },
);

test("long work takes the CPUs of a machine that the first run can do without", async () => {
  const { submit, wait, starts } = await startSite(1);
  await submit("early", 1, 60, { cpus: 2 });
  await submit("large", 1, 10, { cpus: 3 });
  await wait(0.2);
  for (const name of ["long", "more"]) await submit(name, 2, 600, { cpus: 0.5 });
  await wait(61);
  expect(starts("long", "large", "more")).toEqual([0, 60, NaN]);
});

test("long work does not take the quota that the first gang will need", async () => {
  const { submit, wait, starts, quota } = await startSite(10);
  await quota("lab", "limits", 36);
  await submit("own", 1, 600, { role: "lab" });
  await submit("early", 5, 60, { role: "old" });
  await submit("wide", 7, 10, { role: "lab" });
  await submit("long", 2, 600, { role: "lab" });
  await wait(61);
  expect(starts("long", "wide")).toEqual([NaN, 60]);
});

test("held room goes to the highest priority, and then to the shortest run", async () => {
  const { submit, wait, starts } = await startSite(2);
  for (const minutes of [60, 3]) await submit("early", 1, minutes);
  await submit("wide", 2, 10, { priority: 2 });
  await submit("older", 1, 20);
  await submit("shorter", 1, 5);
  await submit("urgent", 1, 10, { priority: 1 });
  await wait(61);
  expect(starts("urgent", "shorter", "older", "wide")).toEqual([3, 13, 18, 60]);
});

test("a wide gang keeps its machines behind a time limit of two days, and sends nothing", async () => {
  const { site, submit, wait, starts } = await startSite(2);
  await submit("early", 1, 2_880);
  await submit("wide", 2, 10);
  await submit("queue", 1, 4_000, { instances: 500 });
  await wait(1);
  const { network } = site.cluster;
  let calls = 0;
  site.cluster.network = (call) => {
    calls++;
    return network(call);
  };
  await wait(600);
  expect(calls).toBe(0);
  await submit("short", 1, 5);
  await wait(2_280);
  expect(starts("short", "wide")).toEqual([601, 2_880]);
});

test.each([
  ["a gang", 2, {}, true],
  ["a run with a higher priority", 1, { priority: 1 }, true],
  ["another run", 1, {}, false],
])(
  "%s has an expected start only if no waiting colleague can pass it",
  async (_, size, fields, isKnown) => {
    const { submit, wait, starts, shown } = await startSite(5);
    for (const minutes of [10, 10, 200]) await submit("early", 1, minutes, { user: "bob" });
    await submit("early", 2, 100, { user: "ann" });
    await submit("first", size, 10, { user: "ann", ...fields });
    await wait(0.2);
    expect(await shown("first")).toBeDefined();
    await submit("later", 1, 120, { user: "bob", instances: 500 });
    expect((await shown("first")) !== undefined).toBe(isKnown);
    await wait(11);
    if (isKnown) expect(starts("first")).toEqual([10]);
  },
);

test.each([
  ["all its holds move", false],
  ["the master restarts", true],
])("a gang keeps its expected start beside its team's backfill when %s", async (_, restarts) => {
  const { site, submit, wait, starts, shown } = await startSite(5);
  // With "short", the team uses as much as "first" needs, which would end its precedence.
  await submit("long", 2, 30, { role: "ours" });
  await submit("early", 3, 10, { role: "theirs", timeLimitSeconds: 3_600 });
  await submit("first", 3, 10, { role: "ours" });
  await submit("rival", 3, 100, { role: "theirs" });
  await submit("short", 1, 5, { role: "ours" });
  await wait(restarts ? 12 : 1);
  expect(await shown("first")).toBeDefined();
  if (restarts) await site.cluster.restartMaster();
  await wait(16);
  expect(starts("short", "first")).toEqual([10, 15]);
});
