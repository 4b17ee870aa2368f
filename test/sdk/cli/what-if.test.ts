/** `rimrock what-if`: what a line asks for, and how the outcome is reported. */
import { expect, test } from "vitest";
import { trialOf } from "../../../agent/cli/commands/what-if.ts";
import { cliOf, printed } from "./cli-of-world.ts";
import { FakeCli } from "./fake-cli.ts";

const twoOnTwo = [
  "framework f1 --roles=web",
  "agent a1 cpus=4 mem=1024",
  "accept f1 o1 launch t1 cpus=1 mem=128",
  "framework f2 --roles=batch",
  "agent a2 cpus=4 mem=1024",
] as const;

test("tasks that would run, and where; the rest with the reasons", async () => {
  const asked = cliOf(...twoOnTwo);
  const line = ["--agents", "1@a1", "--tasks", "6xcpus:1;mem:128@ops"];
  expect(await asked.cli.run("what-if", ...line)).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "4 of 6 tasks (cpus:1;mem:128 each) would run in team ops
      4 on what-if-1 (S2)
      2 more would run if other schedulers leave the free resources that they are now offered unused
    1 agent  LOWER_SHARE  Offered to framework 'f2' (f2, role 'batch') just now, because its share plus its open offers was lower by 33.33 % (0 % vs. 33.33 %).
             a1 (S0)
             → Wait until that offer is declined or times out. To give a role a larger fair share, raise its weight: rimrock weight set ROLE=2
    1 agent  LOWER_SHARE  Offered to framework 'f1' (f1, role 'web') just now, because its share plus its open offers was lower by 25 % (8.33 % vs. 33.33 %).
             a2 (S1)
             → Wait until that offer is declined or times out. To give a role a larger fair share, raise its weight: rimrock weight set ROLE=2
    1 agent  IN_USE       Insufficient free resources for cpus:1; mem:128: the rest is allocated to tasks, mostly of framework 'what-if-1' (07a1e3a3-4ef7-4899-af3e-ea72e0e60feb-0002, role 'ops').
             what-if-1 (S2)
             → Wait for tasks to finish, stop some tasks, or add agents.

    2 resource offers would be sent to frameworks, 0 withdrawn

    TEAM   USES                    FAIR SHARE              WAITS FOR  OFFERED                           UNMET GUARANTEE
    batch  -                       -                       -          cpus:3;mem:896 → cpus:3;mem:1408  -
    ops    - → 4 cpus, 512 MB mem  - → 4 cpus, 512 MB mem  -          -                                 -
    web    1 cpu, 128 MB mem       1 cpu, 128 MB mem       -          cpus:4;mem:1024                   -

    FRAMEWORK        TEAM   ALLOCATED           OFFERED
    f1               web    cpus:1;mem:128      cpus:4;mem:1024
    f2               batch  -                   cpus:3;mem:896 → cpus:3;mem:1408
    what-if-1 (new)  ops    - → cpus:4;mem:512  -

    this is one possible outcome: the scheduler considers agents in random order
    "
  `);
});

test("a quota: what each role has now, and would have", async () => {
  const asked = cliOf(...twoOnTwo);
  expect(await asked.cli.run("what-if", "--quota", "web=cpus:2;mem:256")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "2 resource offers would be sent to frameworks, 1 withdrawn

    TEAM   USES               FAIR SHARE         WAITS FOR  OFFERED                           UNMET GUARANTEE
    batch  -                  -                  -          cpus:3;mem:896 → cpus:6;mem:1792  -
    web    1 cpu, 128 MB mem  1 cpu, 128 MB mem  -          cpus:4;mem:1024 → cpus:1;mem:128  -

    FRAMEWORK  TEAM   ALLOCATED       OFFERED
    f1         web    cpus:1;mem:128  cpus:4;mem:1024 → cpus:1;mem:128
    f2         batch  -               cpus:3;mem:896 → cpus:6;mem:1792

    this is one possible outcome: the scheduler considers agents in random order
    "
  `);
});

test("what changes nothing says so", async () => {
  const { cli } = cliOf("agent a1 cpus=4 mem=1024");
  expect(await cli.run("what-if", "--drained", "a1")).toBe(0);
  expect(cli.out).toBe(
    "0 resource offers would be sent to frameworks, 0 withdrawn\nnothing else would change\n",
  );
});

test("--json is the endpoint's answer", async () => {
  const { cli } = cliOf("agent a1 cpus=4 mem=1024");
  expect(await cli.run("what-if", "--tasks", "2xcpus:1@ops", "--json")).toBe(0);
  expect(JSON.parse(cli.out)).toMatchObject({
    is_complete: true,
    is_one_of_many: false,
    tasks: [{ count: 2, placed: 2, agents: [{ agent: { hostname: "a1" }, count: 2 }] }],
    roles: [{ role: "ops", after: { used: { cpus: 2 } } }],
  });
});

test("what the master refuses is its sentence", async () => {
  const { cli } = cliOf("agent a1 cpus=4 mem=1024");
  expect(await cli.run("what-if", "--quota", "web/x=cpus:1")).toBe(1);
  expect(cli.err).toContain("web/x");
  expect(await cli.run("what-if", "--agents", "5@a9")).toBe(1);
  expect(cli.err).toContain("There is no agent 'a9'. Did you mean 'a1'?");
});

const none = {
  quota: [],
  guarantee: [],
  limit: [],
  weight: [],
  priority: [],
  agents: [],
  gone: [],
  drained: [],
  claim: [],
  "per-agent": undefined,
  tasks: [],
  framework: undefined,
} as const;

test.each([
  [{ quota: ["eng=cpus:2;mem:64.5"] }, "quotas", [both({ cpus: 2, mem: 64.5 })]],
  [
    { guarantee: ["eng=cpus:1"], limit: ["eng=cpus:2"] },
    "quotas",
    [{ role: "eng", guarantees: { cpus: 1 }, limits: { cpus: 2 } }],
  ],
  [{ weight: ["eng=0.5"] }, "weights", [{ role: "eng", weight: 0.5 }]],
  [{ priority: ["eng=-3"] }, "priorities", [{ role: "eng", priority: -3 }]],
  [{ agents: ["5@S1", "S2"] }, "agents", [like("S1", 5), like("S2", 1)]],
  [{ tasks: ["20xcpus:1;mem:128@a/b"] }, "tasks", [tasks(20, "a/b")]],
  [{ tasks: ["cpus:1;mem:128"], framework: "f1" }, "tasks", [tasks(1, undefined, "f1")]],
] as const)("%o is %s", (flags, field, expected) => {
  const trial = trialOf({ ...none, ...flags });
  expect(trial.ok && trial.value[field]).toEqual(expected);
});

function both(amounts: Record<string, number>): unknown {
  return { role: "eng", guarantees: amounts, limits: amounts };
}

function like(name: string, count: number): unknown {
  return { like: name, count };
}

function tasks(count: number, role?: string, framework?: string): unknown {
  return { resources: "cpus:1;mem:128", count, role, framework };
}

test.each([
  ["what-if", "specify a change to simulate, such as --quota, --agents or --tasks"],
  ["what-if --quota eng", "--quota must be TEAM=RESOURCES"],
  ["what-if --limit eng=cpus", "--limit must be TEAM=RESOURCES"],
  ["what-if --limit eng=cpu:1", "did you mean cpus?"],
  ["what-if --weight eng", "--weight must be TEAM=NUMBER"],
  ["what-if --agents 0@S1", "--agents must be N@AGENT"],
  ["what-if --tasks 20@batch", "--tasks must be NxRESOURCES@TEAM"],
  ["what-if --tasks 0xcpus:1@batch", "--tasks must be NxRESOURCES@TEAM"],
  ["what-if --gone S1 --framework f1", "--framework requires --tasks"],
])("%s is wrong usage", async (line, problem) => {
  const cli = new FakeCli();
  expect(await cli.run(...line.split(" "))).toBe(2);
  expect(cli.err).toContain(problem);
});
