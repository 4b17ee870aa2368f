/** `rimrock why` on a real master in this process: what it asks, and how the answer is reported. */
import { expect, test } from "vitest";
import { cliOf, printed } from "./cli-of-world.ts";
import { FakeCli } from "./fake-cli.ts";

const twoOnThree = [
  "framework f1 --roles=web",
  "agent a1 cpus=4 mem=1024",
  "agent a2 cpus=4 mem=1024",
  "decline f1 o1 --refuse=3600",
  "framework f2 --roles=batch",
  "agent a3 cpus=4 mem=64",
] as const;

test("a framework: its standing, and a reason for every agent", async () => {
  const asked = cliOf(...twoOnThree);
  expect(await asked.cli.run("why", "framework", "f1")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "f1 (f1) in role web: share of the cluster 0 % (role web: 0 %); 1 pending offer, last offer 0 s ago

    1 agent  REFUSED      The framework declined these resources; not offered again for 60 min, unless more becomes free.
             a1 (S0)
             → The framework can send REVIVE to get offers again now. Its Filters.refuse_seconds sets the delay.
    1 agent  OFFERED      Already offered to the framework just now.
             a2 (S1)
             → The framework can now accept or decline the offer.
    1 agent  EQUAL_SHARE  Offered to framework 'f2' (f2, role 'batch') just now. Both had the same share plus open offers (48.48 %), so they take turns.
             a3 (S2)
             → Wait until that offer is declined or times out; the resources then go to the next framework.
    "
  `);
});

test("a task: what is too small is reported with the most that there is", async () => {
  const asked = cliOf(...twoOnThree);
  expect(await asked.cli.run("why", "task", "cpus:4;mem:512")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "1 agent  OFFERED_TO_OTHER  Offered to framework 'f2' (f2, role 'batch') just now.
             a1 (S0)
             → Wait until that offer is declined or times out.
    1 agent  OFFERED_TO_OTHER  Offered to framework 'f1' (f1, role 'web') just now.
             a2 (S1)
             → Wait until that offer is declined or times out.
    1 agent  TOO_SMALL         The agent is too small even when idle: needs 512 MB mem, has at most 64 MB.
             a3 (S2)
             → Request fewer resources, or add larger agents.
    "
  `);
});

test("a role: its frameworks, and those of its subroles", async () => {
  const asked = cliOf("framework f1 --roles=web", "framework f2 --roles=web/blue", "suppress f2");
  expect(await asked.cli.run("why", "role", "web")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "team web uses nothing; fair share nothing; waits for nothing
    team web/blue uses nothing; fair share nothing; waits for nothing

    f1 (f1) in role web: 0 pending offers, no offers since the master started 0 s ago
    f2 (f2) in role web/blue: 0 pending offers, no offers since the master started 0 s ago
      SUPPRESSED  The framework has paused (suppressed) resource offers for the role 'web/blue'.
      → This is normal when it has nothing to run. It resumes offers by sending REVIVE for 'web/blue'.

    The cluster has no agents. Start "rimrock-agent" on a machine to add one.
    "
  `);
});

test("an agent by its host name: who is offered it, and who not", async () => {
  const asked = cliOf(...twoOnThree, "suppress f2");
  expect(await asked.cli.run("why", "agent", "a3")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "agent a3 (S2): cpus:4; mem:64
      free: nothing

    f1 (f1) in role web: share of the cluster 0 % (role web: 0 %); 1 pending offer, last offer 0 s ago
    f2 (f2) in role batch: share of the cluster 0 % (role batch: 0 %); 2 pending offers, last offer 0 s ago
      SUPPRESSED  The framework has paused (suppressed) resource offers for the role 'batch'.
      → This is normal when it has nothing to run. It resumes offers by sending REVIVE for 'batch'.

    1 agent      EQUAL_SHARE  Offered to framework 'f2' (f2, role 'batch') just now. Both had the same share plus open offers (48.48 %), so they take turns.
                 a3 (S2)
                 for f1 (f1) in role web
                 → Wait until that offer is declined or times out; the resources then go to the next framework.
    1 framework  SUPPRESSED   The framework has paused (suppressed) resource offers for the role 'batch'.
                 for f2 (f2) in role batch
                 → This is normal when it has nothing to run. It resumes offers by sending REVIVE for 'batch'.
    "
  `);
});

test("--json is the endpoint's answer, with its lists also when they are empty", async () => {
  const { cli } = cliOf("framework f1 --roles=web");
  expect(await cli.run("why", "framework", "f1", "--json")).toBe(0);
  expect(JSON.parse(cli.out)).toMatchObject({
    policy: "drf",
    agents: 0,
    clients: 1,
    clients_examined: 1,
    groups: [],
    standings: [{ client: { framework_name: "f1", role: "web" }, share: 0 }],
  });
});

test("an unknown name is answered with the nearest one, and fails", async () => {
  const { cli } = cliOf("framework marathon --roles=web");
  expect(await cli.run("why", "framework", "marathn")).toBe(1);
  expect(cli.err).toContain("There is no framework 'marathn'. Did you mean 'marathon'?");
  expect(cli.out).toBe("");
});

test.each([
  ["why framework", "rimrock: specify one framework by name or ID\n"],
  ["why framework a b", "rimrock: specify one framework by name or ID\n"],
  ["why role", "rimrock: specify one role\n"],
  ["why agent", "rimrock: specify one agent by hostname or ID\n"],
  ["why task", 'rimrock: specify one task, or resources such as "cpus:2;mem:512"\n'],
])("%s is wrong usage", async (line, problem) => {
  const cli = new FakeCli();
  expect(await cli.run(...line.split(" "))).toBe(2);
  expect(cli.err).toBe(problem);
});
