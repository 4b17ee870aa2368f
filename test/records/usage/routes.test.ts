import { expect, test } from "vitest";
import { usageCsv } from "../../../agent/cli/commands/usage/table.ts";
import { csvText } from "../../../agent/cli/toolkit/terminal/csv.ts";
import { parsePrices } from "../../../worker/config/prices.ts";
import { HOUR_MS } from "../../../worker/std/periods.ts";
import { Lab, ROLE, TASK } from "../../access/walk/lab.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";

test("usage is priced, and hidden with its framework", async () => {
  const site = await TestDeployment.start({ prices: { cpus: 100 } });
  const lab = await Lab.start(site);
  const stranger = { as: await lab.token("framework", "stranger", ["other"]) };
  await site.clock.runUntil(site.clock.nowMs + 36_000);
  const report = await lab.json("/history/usage?since=7d", { as: lab.tokens.framework });
  expect(usageCsv(report, ["role"]).map((row) => [row[0], row[1], row.at(-1)])).toEqual([
    ["role", "allocated_cpus_hours", "cost"],
    [ROLE, 0.01, 1],
    ["total", 0.01, 1],
  ]);
  expect(await lab.json("/history/usage", stranger)).toMatchObject({
    usage: [],
    total: { cost: 0 },
  });
  expect(
    await site.status(`/series/task?framework=${lab.framework.frameworkId}&task=${TASK}`, stranger),
  ).toBe(404);
  const owner = { as: lab.tokens.framework };
  expect(await lab.json("/series/tasks", owner)).toMatchObject({ count: 1 });
  expect(await lab.json("/series/tasks", stranger)).toMatchObject({ count: 0, time: [] });
  expect(JSON.stringify(await lab.json("/series/resources?by=role"))).toContain(ROLE);
  expect(JSON.stringify(await lab.json("/series/resources?by=role", stranger))).not.toContain(ROLE);
  await site.clock.runUntil(site.clock.nowMs + 1.3 * HOUR_MS);
  expect((await lab.json(`/events/search?types=usage&role=${ROLE}`)).events).not.toEqual([]);
  expect((await lab.json("/events/search?types=usage", stranger)).events).toEqual([]);
});

test("watchers of a task send its agent one command, of a type that every release knows", async () => {
  const lab = await Lab.start();
  for (let look = 0; look < 3; look++)
    await lab.json(`/series/task?framework=${lab.framework.frameworkId}&task=${TASK}`);
  const body = { ...lab.session, poll_number: 1, acknowledged_command: 0 };
  const { commands } = await lab.json("/agent-link/v1/relay/relay-1/poll", {
    as: lab.tokens.agent,
    body,
  });
  expect(commands.filter(({ watch_usage_ms }) => watch_usage_ms)).toEqual([
    { type: "UNKNOWN", watch_usage_ms: 30_000 },
  ]);
});

test("wrong parameters are refused", async () => {
  const site = await TestDeployment.start();
  for (const path of [
    "/history/usage?by=colour",
    "/history/usage?since=1d&until=2d",
    "/series/resources?step=day",
    "/series/resources?since=1d&until=2d",
    "/series/resources?by=agent",
    "/series/tasks?since=soon",
    "/series/task?task=t",
  ]) {
    expect(await site.status(path, { as: site.admin }), path).toBe(400);
  }
});

test("prices are per core or megabyte, unless they name a unit", () => {
  expect(parsePrices("cpus=0.04, mem=1/GB;gpus:2")).toEqual({
    ok: true,
    value: { cpus: 0.04, mem: 1 / 1_024, gpus: 2 },
  });
  for (const text of ["cpus", "cpus=-1", "cpus=0,04", "cpus=1/GB", "cpus=1,cpus=2", "cpus=1e999"]) {
    expect(parsePrices(text).ok, text).toBe(false);
  }
});

test("CSV holds neither formulas nor terminal escapes, and numbers stay numbers", () => {
  expect(csvText([["=1+1", " @x", "-2", -2, "a;=b", 'c,"d"', "\u001b[2J", undefined, "a-b"]])).toBe(
    `'=1+1,' @x,'-2,-2,"a;'=b","c,""d""",?[2J,,a-b\n`,
  );
});
