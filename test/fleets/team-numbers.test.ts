/** What a team uses, its fair share and what it waits for are the same wherever they are shown. */
import { expect, test } from "vitest";
import { commands } from "../../agent/cli/commands/index.ts";
import { runInProcess } from "../../agent/testing/command-line.ts";
import { formatAmount, formatAmounts } from "../../worker/std/readable.ts";
import { loadUiModule } from "../ui/load-module.ts";
import { open } from "./open.ts";

const MACHINE = "cpus:8;mem:16384";
const TASK = { cpus: 1, mem: 1024, instances: 40, command: "work" };

const amounts = (cpus: number, mem: number, gpus = 0) => ({ cpus, mem, gpus });
const filled = (some = {}) => ({ cpus: 0, mem: 0, gpus: 0, ...some });
const withoutZeros = (all) => Object.fromEntries(Object.entries(all).filter(([, it]) => it));

/** 24 CPUs and 4 GPUs for everyone, and a fleet with 4 CPUs that only team c may use. */
async function fullCluster() {
  const fleet = { name: "cloud", max: 1, resources: "cpus:4;mem:8192", discardOutput: true };
  const agents = { m0: MACHINE, m1: MACHINE, g0: `${MACHINE};gpus:4` };
  const { cluster } = await open([{ ...fleet, roles: ["c"] }], { agents });
  const { runs } = cluster.operator;
  await cluster.cli("team set a --weight 4");
  await cluster.cli("team set b --weight 2");
  await runs.create({ ...TASK, role: "b", gpus: 1, instances: 6 });
  await cluster.advance("10s");
  await runs.create({ ...TASK, role: "a" });
  await cluster.advance("10s");
  const late = await runs.create({ ...TASK, role: "b" });
  await runs.create({ ...TASK, role: "c" });
  await cluster.advance("10min");
  return { cluster, late };
}

/** Weights 4, 2 and 1 divide 28 CPUs, of which c's part is exactly its fleet. */
const EXPECTED = {
  a: { uses: amounts(20, 20480), fairShare: amounts(16, 32768), waitsFor: amounts(20, 20480) },
  b: {
    uses: amounts(4, 4096, 4),
    fairShare: amounts(8, 16384, 4),
    waitsFor: amounts(42, 43008, 2),
  },
  c: { uses: amounts(4, 4096), fairShare: amounts(4, 8192), waitsFor: amounts(36, 36864) },
};

test("every command, page, API and metric shows the same three numbers", async () => {
  const { cluster, late } = await fullCluster();
  const { operator } = cluster;
  const { master, transport, ...timing } = cluster.connection;
  // `cluster.cli` lacks what-if and Slurm's commands.
  const cli = async (line: string) => {
    const ran = runInProcess(line.split(" "), { master, transport, timing, input: "", commands });
    const { exitCode, stdout, stderr } = await cluster.wait(ran);
    expect(exitCode, stderr).toBe(0);
    return stdout;
  };
  const json = async (line: string) => JSON.parse(await cli(`${line} --json`));
  const trial = "what-if --weight a=4 --weight b=2 --weight c=1";
  const scrape = transport.send(new Request(`${master}/metrics`), new AbortController().signal);
  const metrics = await (await cluster.wait(scrape)).text();
  const { columns } = await loadUiModule("pages/teams/teams.tsx");
  const { numberColumns } = await loadUiModule("pages/teams/team.tsx");
  const cells = (all, row) =>
    ["Uses", "Fair share", "Waits for"].map((it) => all.find(({ head }) => head === it).cell(row));
  for (const [name, numbers] of Object.entries(EXPECTED)) {
    const named = (all) => all.find((it) => (it.name ?? it.role) === name);
    expect(named(await operator.teams.list())).toMatchObject(numbers);
    expect(named(await json("team list"))).toMatchObject(numbers);
    expect(named(await json("role list"))).toMatchObject(numbers);
    expect(await json(`team show ${name}`)).toMatchObject(numbers);

    const [uses, fair_share, waits_for] = Object.values(numbers).map(withoutZeros);
    expect(named(await json("role list")).due).toEqual(fair_share);
    const { before, after } = named((await json(trial)).roles);
    for (const { team } of [before, after]) expect(team).toEqual({ uses, fair_share, waits_for });

    const texts = [uses, fair_share, waits_for].map(formatAmounts);
    for (const line of ["team list", "role list", trial])
      expect(await cli(line)).toMatch(new RegExp(`^${name} .* ${texts.join(" +")}`, "m"));
    expect(await cluster.cli(`team show ${name}`)).toMatch(
      new RegExp(`uses +${texts[0]}\n +fair share +${texts[1]}\n +waits for +${texts[2]}\n`),
    );
    for (const kind of ["role", "team"]) {
      const why = await cluster.cli(`why ${kind} ${name}`);
      expect(why).toContain(`uses ${texts[0]}; fair share ${texts[1]}; waits for ${texts[2]}`);
      expect(why).not.toContain("share of the cluster");
    }

    const team = named(await operator.teams.list());
    expect(cells(columns, team)).toEqual(texts);
    for (const kind of ["cpus", "mem", "gpus"])
      expect(cells(numberColumns(team), kind)).toEqual(
        Object.values(numbers).map((it) => formatAmount(kind, it[kind])),
      );

    for (const [metric, own] of Object.entries({ uses, fair_share, waits_for })) {
      const sampleOf = (kind: string) => {
        const line = `^rimrock_team_${metric}\\{team="${name}",resource="${kind}".*\\} (.*)$`;
        return Number(new RegExp(line, "m").exec(metrics)?.[1]);
      };
      const shown = amounts(sampleOf("cpus"), sampleOf("mem") / 2 ** 20, sampleOf("gpus"));
      expect(shown).toEqual(filled(own));
    }

    const fields = "NormShares,EffectvUsage";
    const sshare = await cli(`slurm exec -- sshare -nP -A ${name} -o ${fields}`);
    const partOf = ({ cpus, mem, gpus }) => Math.max(cpus / 28, mem / 57344, gpus / 4).toFixed(6);
    expect(sshare.split("\n")[0]).toBe(`${partOf(numbers.fairShare)}|${partOf(numbers.uses)}`);
  }
  const runs = (await json("framework list")).find(({ name }) => name === "runs");
  expect(runs.allocated).toMatchObject(amounts(20 + 4 + 4, 20480 + 4096 + 4096, 4));
  expect(await cluster.cli(`why ${late.id}`)).toContain("uses 4 of a fair share of 8 cpus");
});

test("a fair share leaves out the machines of a fleet that is closed to the team", async () => {
  const { cluster, late } = await fullCluster();
  const cpus = async () =>
    (await cluster.operator.teams.list()).flatMap((it) => it.fairShare.cpus || []);
  // By weight alone, c would have 2 CPUs, and a and b 26 although they can reach only 24.
  const plan = await cluster.cli("team set a --weight 10 --plan");
  expect(plan).toMatch(/^ {2}a +16 cpus, 32 GB mem → 20 cpus, 40 GB mem$/m);
  expect(plan).not.toMatch(/^ {2}c /m);
  await cluster.cli("team set a --weight 10");
  expect(await cpus()).toEqual([20, 4, 4]);
  // With a larger weight, c has its fleet and a part of the other machines.
  await cluster.cli("team set c --weight 16");
  expect(await cpus()).toEqual([10, 2, 16]);

  await cluster.cli("team set c --weight off");
  await cluster.cli("team set a --weight 8");
  await cluster.cli("team set b --weight 8");
  await cluster.advance("20min");
  expect(await cpus()).toEqual([12, 12, 4]);
  expect(await cluster.cli(`why ${late.id}`)).toContain("uses 4 of a fair share of 12 cpus");
  expect(await cluster.cli("status")).toContain("It uses 4 of a fair share of 12 cpus");
});

test("the CPUs of a GPU fleet count only for the teams that have work with GPUs", async () => {
  const fleet = { name: "gpu", max: 1, resources: `${MACHINE};gpus:1`, discardOutput: true };
  const { cluster } = await open([fleet], { agents: { m0: MACHINE } });
  await cluster.cli("team set cpu --weight 9");
  await cluster.operator.runs.create({ ...TASK, role: "cpu/x" });
  await cluster.operator.runs.create({ ...TASK, role: "ml", gpus: 1 });
  await cluster.advance("5min");
  const teams = await cluster.operator.teams.list();
  const shares = Object.fromEntries(teams.map((it) => [it.name, it.fairShare.cpus]));
  expect(shares).toMatchObject({ cpu: 8, "cpu/x": 8, ml: 8 });
});
