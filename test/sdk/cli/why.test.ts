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
    "f1 (f1) in web: share 48.5 % (web: 48.5 %); 1 offer in hand, the last one 0 s ago

    1 agent  REFUSED      The framework declined these resources; not offered again for 60 min, unless more becomes free.
             a1 (a1)
             → The framework can send REVIVE to get offers again now. Its Filters.refuse_seconds sets the delay.
    1 agent  OFFERED      Already offered to the framework just now.
             a2 (a2)
             → The framework can now accept or decline the offer.
    1 agent  EQUAL_SHARE  Offered to 'f2' (f2) in 'batch' just now. Both had the same share of the cluster (48.48 %), so they take turns.
             a3 (a3)
             → Wait until that offer is declined or times out; the resources then go to the next framework.
    "
  `);
});

test("a task: what is too small is reported with the most that there is", async () => {
  const asked = cliOf(...twoOnThree);
  expect(await asked.cli.run("why", "task", "cpus:4;mem:512")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "1 agent  OFFERED_TO_OTHER  Offered to 'f2' (f2) in 'batch' just now.
             a1 (a1)
             → Wait until that offer is declined or times out.
    1 agent  OFFERED_TO_OTHER  Offered to 'f1' (f1) in 'web' just now.
             a2 (a2)
             → Wait until that offer is declined or times out.
    1 agent  TOO_SMALL         Too small, even when nobody uses it: mem:512 is wanted, and at most 64 there.
             a3 (a3)
             → Request fewer resources, or add larger agents.
    "
  `);
});

test("a role: its frameworks, and those of its subroles", async () => {
  const asked = cliOf("framework f1 --roles=web", "framework f2 --roles=web/blue", "suppress f2");
  expect(await asked.cli.run("why", "role", "web")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "f1 (f1) in web: share 0 % (web: 0 %); 0 offers in hand, none since the master started 0 s ago (before that is not known)
    f2 (f2) in web/blue: share 0 % (web: 0 %); 0 offers in hand, none since the master started 0 s ago (before that is not known)
      SUPPRESSED  The framework has paused (suppressed) resource offers for the role 'web/blue'.
      → This is normal when it has nothing to run. It resumes offers by sending REVIVE for 'web/blue'.

    there are no agents: start one, or join one to the cluster
    "
  `);
});

test("an agent by its host name: who is offered it, and who not", async () => {
  const asked = cliOf(...twoOnThree, "suppress f2");
  expect(await asked.cli.run("why", "agent", "a3")).toBe(0);
  expect(printed(asked)).toMatchInlineSnapshot(`
    "agent a3 (a3): cpus:4; mem:64
      free: nothing

    f1 (f1) in web: share 48.5 % (web: 48.5 %); 1 offer in hand, the last one 0 s ago
    f2 (f2) in batch: share 66.7 % (batch: 66.7 %); 2 offers in hand, the last one 0 s ago
      SUPPRESSED  The framework has paused (suppressed) resource offers for the role 'batch'.
      → This is normal when it has nothing to run. It resumes offers by sending REVIVE for 'batch'.

    1 agent   EQUAL_SHARE  Offered to 'f2' (f2) in 'batch' just now. Both had the same share of the cluster (48.48 %), so they take turns.
              a3 (a3)
              for f1 (f1) in web
              → Wait until that offer is declined or times out; the resources then go to the next framework.
    1 client  SUPPRESSED   The framework has paused (suppressed) resource offers for the role 'batch'.
              for f2 (f2) in batch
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
  ["why framework", "rimrock: specify one framework, by name or ID; see: rimrock framework list\n"],
  [
    "why framework a b",
    "rimrock: specify one framework, by name or ID; see: rimrock framework list\n",
  ],
  ["why role", "rimrock: name one role\n"],
  ["why agent", "rimrock: name one agent: its id, S1, or its host\n"],
  ["why task", 'rimrock: name what the task needs, such as "cpus:2;mem:512"\n'],
])("%s is wrong usage", async (line, problem) => {
  const cli = new FakeCli();
  expect(await cli.run(...line.split(" "))).toBe(2);
  expect(cli.err).toBe(problem);
});
