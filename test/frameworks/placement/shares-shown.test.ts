/** Commands and metrics show each team's and person's fair share, use and past use. */
import { expect, test } from "vitest";
import { openShell } from "../api/shell.ts";
import { machines, teams } from "./teams.ts";

async function twoTeams(...setUp: string[]) {
  const all = await teams(machines(2, "cpus:4"), ...setUp);
  await all.queue("a", 0, { user: "ann", instances: 20 });
  await all.cluster.advance("60s");
  const { id } = await all.queue("b", 0, { user: "bo", instances: 5 });
  await all.cluster.advance("30s");
  const why = async () => JSON.stringify((await all.cluster.operator.runs.get(id)).why);
  return { ...all, why };
}

test("role list, role people and why show the fair share, use and past use", async () => {
  const { cluster } = await twoTeams("policy set drf --half-life 90s", "quota per-person a cpus=9");
  const roles = await cluster.cli("role list");
  expect(roles).toMatch(/^a .* 8 cpus.* 2\.\d+ cpus.* (49|50)(\.\d)?% .*each person: cpus=9/m);
  expect(roles).toMatch(/^b .* - +5\.\d+ cpus.* 5 cpus.* 0% /m);
  expect(await cluster.cli("role people a")).toMatch(/^a +\S+ +ann +8 +8 +[34][.\d]* +12 +cpus=9/m);
  expect(await cluster.cli("why role a")).toMatch(
    /a uses 8 cpus.*; fair share 2\.\d+ cpus.*past use/,
  );
});

test("why suggests reclaiming once work has waited for tasks that do not end", async () => {
  const { cluster, why } = await twoTeams();
  expect(await why()).not.toContain("reclaim");
  await cluster.advance("2min");
  expect(await why()).toMatch(/uses 0 of a fair share of 4 cpus.*policy set drf --reclaim-after/);
  await cluster.cli("policy set drf --half-life 1h");
  expect(await why()).toContain("--reclaim-after 2min --half-life 1hrs");
  await cluster.cli("policy set drf --reclaim-after 5min --min-run-time 1h");
  await cluster.advance("5s");
  expect(await why()).toContain("only from preemptible teams");
  await cluster.cli("role preemptible a=10s");
  await cluster.advance("60s");
  expect(await why()).toContain("may reclaim that in 4 min");
  expect(await cluster.cli("role list")).toMatch(/ 4 cpus, 64 GB mem \(reclaims in 4 min\)/);
  await cluster.advance("5min");
  expect(await why()).toContain("no task in its way may be preempted yet");
});

test("the metric and sshare count the waiting tasks and the people of each role", async () => {
  const { cluster, operator, start, deploy } = await openShell();
  for (const [user, instances] of [
    ["ann", 6],
    ["bo", 40],
  ] as const) {
    await operator.runs.create({ role: "lab", user, command: "x", cpus: 1, instances });
    await cluster.advance(5_000);
  }
  await deploy({ id: "web", cmd: "x", cpus: 1, instances: 2, role: "prod" });
  await cluster.advance(20_000);
  const { text } = await cluster.request("GET", "/metrics");
  expect(text).toContain('rimrock_tasks_waiting{role="lab"} 38\n');
  expect(text).toContain('rimrock_tasks_waiting{role="prod"} 2\n');
  const fields = "Account,User,NormShares,RawUsage,EffectvUsage";
  const { out } = await start(`slurm exec -- sshare -a -nP -A lab -o ${fields}`).end();
  const { total } = await operator.records.usage({ role: "lab" });
  const rows = out
    .trim()
    .split("\n")
    .map((line) => line.split("|"));
  expect(rows.map((row) => row.toSpliced(3, 1).join("|"))).toEqual([
    "lab||0.500000|1.000000",
    "lab|ann|0.500000|0.750000",
    "lab|bo|0.500000|0.250000",
  ]);
  // RawUsage is in CPU seconds: 8 CPUs have been allocated for more than 20 s.
  const [lab, ann, bo] = rows.map((row) => Number(row[3]));
  expect(lab).toBeGreaterThan(8 * 20);
  expect(lab).toBeLessThanOrEqual(total.allocated.cpus + 1);
  expect(Math.abs(ann + bo - lab)).toBeLessThanOrEqual(1);
});
