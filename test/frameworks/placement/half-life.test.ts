/** With a half-life, shares remember past use. */
import { expect, test } from "vitest";
import { runsAllCases } from "../../support/repetitions.ts";
import { openShell } from "../api/shell.ts";
import { machines, teams } from "./teams.ts";

test("two teams whose gangs fill the cluster get about equal time", async () => {
  const all = await teams(machines(2, "cpus:8"), "policy set drf --half-life 1h");
  for (let at = 0; at < 70; at++) {
    const gang = { instances: 2, cpus: 8, gang: {} };
    if (at < 15) await all.queue("long", 600, gang);
    await all.queue("short", 60, gang);
  }
  await all.cluster.advance("100min");
  const secondsOf = (role: string) =>
    all.tasksOf(role).reduce((sum, it) => sum + ((it.endedMs ?? it.startedMs) - it.startedMs), 0);
  expect(secondsOf("long") / (secondsOf("long") + secondsOf("short"))).toBeLessThan(0.62);
  expect(secondsOf("long") / (secondsOf("long") + secondsOf("short"))).toBeGreaterThan(0.45);
});

if (runsAllCases)
  test("a team that was alone gets less for a while, also after a restart, but never nothing", async () => {
    const setUp = "policy set drf --half-life 6min";
    const { cluster, queue, means } = await teams(machines(1, "cpus:12"), setUp);
    await queue("early", 97);
    await cluster.advance("12min");
    cluster.master.restart();
    await queue("late", 89);
    await cluster.advance("2min");
    const [first] = await means(120, "early");
    expect(first).toBeGreaterThan(2.5);
    expect(first).toBeLessThan(5.25);
    await cluster.advance("18min");
    expect((await means(200, "early"))[0]).toBeGreaterThan(5.25);
  });

test("policy set replaces all settings, and refuses wrong ones", async () => {
  const { start } = await openShell();
  const run = (line: string) => start(line).end();
  const set = await run("policy set drf --reclaim-after 150s --half-life 24h");
  expect(set.err).toContain("no team is preemptible yet");
  expect((await run("policy show")).out).toMatch(
    /^drf --reclaim-after 150secs --half-life 1days\n/,
  );
  const again = await run("policy set drf --half-life 2h");
  expect(again.err).toContain("dropped --reclaim-after 150secs");
  for (const [flags, problem] of [
    ["--min-run-time 1h", "only together with --reclaim-after"],
    ["--half-life 5s", "--half-life"],
    ["--half-life 9000h", "one year"],
  ]) {
    const { code, err } = await run(`policy set drf ${flags}`);
    expect([code > 0, err]).toEqual([true, expect.stringContaining(problem)]);
  }
  expect((await run("policy show")).out).toMatch(/^drf --half-life 2hrs\n/);
});
