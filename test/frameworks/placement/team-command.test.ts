/** `rimrock team` shows and changes a team's settings. */
import { expect, test } from "vitest";
import { runInProcess } from "../../../agent/testing/command-line.ts";
import { openShell } from "../api/shell.ts";
import { machines, teams } from "./teams.ts";

const DEFAULTS = {
  ...{ weight: 1, guarantee: {}, lends: false, limit: {}, personLimit: {} },
  ...{ priority: 0, noticeSeconds: null },
};

async function twoTeams() {
  const all = await teams(machines(3, "cpus:4"));
  await all.queue("a", 0, { user: "ann", instances: 20 });
  await all.cluster.advance("10s");
  await all.queue("b", 0, { instances: 20 });
  await all.cluster.advance("30s");
  const { operator } = all.cluster;
  const settings = async (name = "a") => (await operator.teams.get(name)).settings;
  return { cli: (line: string) => all.cluster.cli(line), cluster: all.cluster, settings };
}

test("one command sets everything, keeps what it does not name, and clears each", async () => {
  const { cli, settings } = await twoTeams();
  await cli(
    "team set a --weight 2 --guarantee cpus=2 --lend --limit cpus=12 --limit mem=64GB " +
      "--person-limit gpus=0 --priority=-1 --preemptible 30s",
  );
  const all = {
    ...{ weight: 2, guarantee: { cpus: 2 }, lends: true, limit: { cpus: 12, mem: 65536 } },
    ...{ personLimit: { gpus: 0 }, priority: -1, noticeSeconds: 30 },
  };
  expect(await settings()).toEqual(all);
  // The two limits of memory have the same rounded text.
  await cli("team set a --limit mem=65537");
  await cli("team set a --limit cpus=off --no-lend");
  expect(await settings()).toEqual({ ...all, lends: false, limit: { mem: 65537 } });
  const flags = ["weight", "guarantee", "limit", "person-limit", "priority", "preemptible"];
  await cli(`team set a ${flags.map((it) => `--${it} off`).join(" ")}`);
  expect(await settings()).toEqual(DEFAULTS);
  expect(await cli("team set a --weight 1")).toBe("Team a already has these settings.\n");
});

test("a plan shows how the fair shares move, and changes nothing", async () => {
  const { cli, settings } = await twoTeams();
  expect((await cli("team set b --weight 2 --plan")).split("\n")).toEqual([
    "Change team b:",
    "  weight  1 → 2",
    "Fair shares:",
    "  a  6 cpus, 96 GB mem → 4 cpus, 64 GB mem",
    "  b  6 cpus, 96 GB mem → 8 cpus, 128 GB mem",
    "",
  ]);
  expect(JSON.parse(await cli("team set new --weight 2 --plan --json"))).toMatchObject({
    isNew: true,
    fairShares: [],
  });
  expect(await settings("b")).toEqual(DEFAULTS);
});

test("bad input changes nothing", async () => {
  const { cli, settings } = await twoTeams();
  await cli("team set p --preemptible 1s");
  for (const [words, message] of [
    ["a", "specify a setting to change"],
    ["a --priority 1 --weight 0", "the weight must be above 0"],
    ["a --weight much", "--weight must be a number"],
    ["a --weight 2 --priority 1.5", "whole number"],
    ["a --weight 2 --priority 2000000", "1000000"],
    ["a --weight 2 --preemptible 2d", "from 0s to 24h"],
    ["a --weight 2 --limit cpu=off", "did you mean cpus"],
    ["a --weight 2 --limit cpus=-1", "0 or more"],
    ["a --weight 2 --lend", "no guarantee to lend"],
    ["a --guarantee cpus=4 --limit cpus=2", "exceeds the limit of 2 cpus"],
    ["a --weight 2 --guarantee cpus=99", "force"],
    ["a --weight 2 --limit cpus=2", "force"],
    // The master refuses this limit only after it has accepted the guarantee.
    ["a --guarantee cpus=2 --person-limit ports=1", "ports"],
    ["a/x --limit cpus=1", "set it for a"],
    ["p/x --preemptible off", "preemptible because p is"],
    ["a//x --weight 2", "must not contain '//'"],
  ]) {
    await expect(cli(`team set ${words}`), words).rejects.toThrow(message);
    expect(await settings(), words).toEqual(DEFAULTS);
  }
  await cli("team set a --limit cpus=2 --force");
  expect((await settings()).limit).toEqual({ cpus: 2 });
});

test("a team's page has its people and waiting work, and a wrong name lists the teams", async () => {
  const { cli } = await twoTeams();
  const page = await cli("team show a");
  expect(page).toMatch(/ann +uses 12 cpus.* 8 waiting/);
  expect(page).toMatch(/next in the queue\n +run /);
  await expect(cli("team show z")).rejects.toThrow(
    /team z has no work or settings; teams: .*a, b$/,
  );
});

test("against a master of 0.3.0, the commands work and say what they lack", async () => {
  const { cluster } = await twoTeams();
  const { master, transport, ...timing } = cluster.connection;
  const older = {
    async send(request: Request, signal: AbortSignal) {
      request.headers.set("Accept", "application/json");
      const response = await transport.send(request, signal);
      const text = await response.text();
      const known = (key: string, value: unknown) => (key === "team" ? undefined : value);
      return new Response(text ? JSON.stringify(JSON.parse(text), known) : null, response);
    },
  };
  const run = (line: string) =>
    cluster.wait(runInProcess(line.split(" "), { master, transport: older, timing, input: "" }));
  const list = await run("team list");
  expect(list.stdout).toMatch(/^a +1 +12 cpus, 384 MB mem +6 cpus, 96 GB mem +unknown$/m);
  expect(list.stderr).toContain("too old to report what teams wait for");
  const set = await run("team set b --weight 2");
  expect(set.stdout).toBe("Change team b:\n  weight  1 → 2\nChanged team b.\n");
  expect(set.stderr).toContain("fair shares are unknown: the control plane is too old");
});

test("an invited colleague sees only their team, and cannot change it", async () => {
  const { operator, start } = await openShell();
  for (const team of ["a", "b"]) await operator.teams.set(team, { weight: 2 });
  const { token } = JSON.parse((await start("team invite a --user ann --json").end()).out);
  const asAnn = (line: string) => start(line, { environment: { RIMROCK_TOKEN: token } }).end();
  expect(JSON.parse((await asAnn("team list --json")).out)).toMatchObject([{ name: "a" }]);
  expect((await asAnn("team show a")).out).toMatch(/weight +2/);
  await asAnn("team set a --weight 9");
  expect((await operator.teams.get("a")).settings.weight).toBe(2);
});

test("at a terminal, the answer no changes nothing", async () => {
  const { operator, start } = await openShell();
  const { err } = await start("team set a --weight 2", { answer: "n\n" }).end();
  expect(err).toContain("Change team a? [y/N]");
  expect(await operator.teams.list()).toEqual([]);
});
