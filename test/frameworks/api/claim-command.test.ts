/** What users see of claims: `claim`, `why`, `what-if`, `status`, events and metrics. */

import { readFileSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import * as sdk from "../../../worker/sdk/index.ts";
import { unfolded } from "../../support/status.ts";
import { openShell } from "./shell.ts";

const AGENT = { resources: "cpus:4;mem:4096;ports:[31000-31100]" };

/** Two agents, each with a task of the role `batch` that takes 3 of its 4 CPUs for 10 minutes. */
async function busyCluster({ secure = false, agent = AGENT } = {}) {
  const shell = await openShell({ agents: [agent, agent], secure, nowMs: Date.now() });
  const { cluster, start } = shell;
  const clock = vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => clock.mockRestore());
  const submit = async (run: object, token?: string): Promise<string> => {
    const body = { command: "work", mem: 64, ...run };
    const { json, text } = await cluster.request("POST", "/runs", body, { token });
    expect(json?.id, text).toBeDefined();
    await cluster.advance(6_000);
    return json.id;
  };
  const rimrock = async (line: string, token = cluster.site.admin): Promise<string> => {
    const { out, err } = await start(line, { environment: { RIMROCK_TOKEN: token } }).end();
    return out + err;
  };
  const eventTypes = async (): Promise<string[]> => {
    const { json } = await cluster.request("GET", "/events/search?types=claim");
    return json.events.map(({ type }: { type: string }) => type).reverse();
  };
  const holds = async (token?: string) => {
    const path = "/agents/search?state=held&fields=holds";
    return (await cluster.request("GET", path, undefined, { token })).json.agents;
  };
  await submit({ name: "old", role: "batch", cpus: 3, instances: 2, timeLimitSeconds: 600 });
  expect(cluster.tasks()).toHaveLength(2);
  return { ...shell, submit, rimrock, eventTypes, holds };
}

test("a waiting run shows in the list, in why, in the metrics and in the events", async () => {
  const { cluster, submit, rimrock, eventTypes, holds } = await busyCluster();
  expect(await holds()).toEqual([]);
  expect(await rimrock("claim list")).toBe("No work is waiting in the queue.\n");
  const id = await submit({ name: "solver", role: "lab", cpus: 4 });
  const [head, row] = (await rimrock("claim list -o wide"))
    .split("\n")
    .map((it) => it.split(/ {2,}/));
  expect(Object.fromEntries(head?.map((name, at) => [name, row?.[at]]) ?? [])).toMatchObject({
    PLACE: "1",
    NAME: `run ${id}`,
    ROLE: "lab",
    STATE: "holding",
    SIZE: "4 cpus, 64 MB mem",
    HELD: "1 cpu, 64 MB mem",
    BLOCKERS: "1",
    VICTIMS: "0",
  });
  expect(await holds()).toMatchObject([
    { holds: [{ claim: { name: `run ${id}` }, wanted: { cpus: 4 }, held: { cpus: 1 } }] },
  ]);
  expect(await rimrock("claim list --role batch")).toContain("No claim matches");
  const shown = await rimrock(`claim show ${id}`);
  expect(shown).toContain("waiting for up to 1 task to finish. Expected to start within 10 min.");
  expect(shown).toMatch(/waits for\n {2}old\S+ +role batch +on agent-\d +ends by/);
  expect(await rimrock("why claim solver")).toBe(shown);
  expect(await rimrock("claim show old")).toContain("Only work that is waiting has a claim.");
  expect(await rimrock(`describe run:${id}`)).toBe(shown);
  expect(await rimrock(`why ${id}`)).toContain(`run ${id} is waiting`);
  expect(await rimrock("why task cpus:1")).toContain(
    `The free resources are held for run ${id} in the team 'lab', which is expected to start within 10 min.`,
  );
  expect(await rimrock("why role lab")).toContain(`are held for run ${id}`);
  const { text } = await cluster.request("GET", "/metrics?shard=master");
  expect(text).toContain('rimrock_claims{state="holding"} 1\n');
  expect(text).toMatch(/^rimrock_resource_held\{resource="cpus".*\} 1$/m);
  expect(text).toMatch(/^rimrock_oldest_claim_age_seconds 1$/m);
  for (const task of cluster.tasks()) task.end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(await eventTypes()).toEqual(["claim.added", "claim.holding", "claim.served"]);
});

test("status reports a claim that has waited long, and one that can never fit", async () => {
  const { cluster, submit, rimrock, eventTypes } = await busyCluster();
  const id = await submit({ name: "solver", role: "lab", cpus: 4 });
  expect(await rimrock("status")).not.toContain("claim");
  await cluster.advance(600_000);
  expect(await rimrock("status")).toContain(`Run ${id} has been waiting for 10 min`);
  await rimrock("quota set lab --limit cpus=2");
  await cluster.advance(2_000);
  expect(unfolded(await rimrock("status"))).toContain(
    `Run ${id} cannot be scheduled: Needs 4 cpus, more than the quota of team lab (2); ask for less`,
  );
  await rimrock(`runs kill ${id} -y`);
  await cluster.advance(2_000);
  expect((await eventTypes()).slice(2)).toEqual(["claim.impossible", "claim.withdrawn"]);
});

test("what-if says when a claim would start, and leaves the queue as it was", async () => {
  const { cluster, submit, rimrock, eventTypes } = await busyCluster();
  expect(await rimrock("what-if --claim 2xcpus:1@lab")).toContain("in team lab would start now");
  expect(await rimrock("what-if --claim 3xcpus:1@lab --per-agent 1")).toMatch(
    /could never start\n.* room for only 2 of its 3 instances/,
  );
  expect(await rimrock("what-if --claim 2xcpus:4@lab")).toMatch(
    /number 1 in the queue\n.*start within 10 min\.\n.*\n {2}would wait for\n +old.*\n +old/,
  );
  expect(await rimrock("what-if --per-agent 1")).toContain("--per-agent requires --claim");
  await submit({ name: "solver", role: "lab", cpus: 4 });
  await rimrock("role preemptible batch=30s");
  const queue = async () => [
    (await rimrock("claim list -o wide")).replace(/within \d+ min| +/g, " "),
    await eventTypes(),
  ];
  const before = await queue();
  expect(await rimrock("what-if --priority prod=5 --claim 2xcpus:4@prod")).toMatch(
    /number 1 in the queue\n.*preempting 2 tasks.*within 30 s\.\n.*\n {2}would preempt\n +old/,
  );
  await rimrock("what-if --gone agent-1 --gone agent-2");
  await cluster.advance(40_000);
  expect(await queue()).toEqual(before);
  expect(cluster.tasks()).toHaveLength(2);
});

test("the victims of a claim are listed and counted", async () => {
  const { cluster, submit, rimrock } = await busyCluster();
  cluster.onKill = () => {};
  await rimrock("role preemptible batch=30s");
  await rimrock("role priority prod=5");
  const id = await submit({ name: "urgent", role: "prod", cpus: 4 });
  expect(await rimrock(`claim show ${id}`)).toMatch(/preempting 1 task\..*preempts\n {2}old/s);
  await cluster.advance(31_000);
  const { text } = await cluster.request("GET", "/metrics?shard=master");
  expect(text).toContain("rimrock_preemptions_total 1\n");
});

test("an agent's holds leave out what is reserved for a hidden role", async () => {
  const agent = { resources: "cpus(batch):4;mem:4096;disk:9000" };
  const { cluster, submit, holds } = await busyCluster({ secure: true, agent });
  await submit({ name: "large", role: "batch", cpus: 4 });
  expect(await holds()).toMatchObject([{ holds: [{ wanted: { cpus: 4 }, held: { cpus: 1 } }] }]);
  const bob = await cluster.token({ kind: "framework", principal: "bob", roles: ["lab"] });
  expect(await holds(bob)).toEqual([{ holds: [{ wanted: { mem: 64 }, held: { mem: 64 } }] }]);
});

test("a tenant sees its own claims, and no name of another's", async () => {
  const { cluster, submit, rimrock, holds } = await busyCluster({ secure: true });
  const tenant = (principal: string) =>
    cluster.token({ kind: "framework", principal, roles: ["lab"] });
  const [ann, bob] = [await tenant("ann"), await tenant("bob")];
  const id = await submit({ name: "secret", role: "lab", cpus: 4 }, ann);
  const own = await rimrock(`claim show ${id}`, ann);
  expect(own).toContain(`run ${id} in the queue: holding`);
  expect(own).toMatch(/waits for\n {2}1 other task\n/);
  expect(await rimrock("claim list", bob)).toBe("No work is waiting in the queue.\n");
  expect(await rimrock("why task cpus:1", bob)).toContain("are held for other work, which");
  expect(await holds(bob)).toEqual([
    { holds: [{ wanted: { cpus: 4, mem: 64 }, held: { cpus: 1, mem: 64 } }] },
  ]);
  expect(await rimrock("events --type claim", ann)).toContain(id);
  expect(await rimrock("events --type claim", bob)).not.toContain(id);
  expect(await rimrock("what-if --claim 1xcpus:4@lab", bob)).not.toMatch(/old-|secret|batch/);
});

test("the guide's framework starts both tasks once both agents are free", async () => {
  const { cluster, operator } = await busyCluster();
  const guide = readFileSync(new URL("../../../docs/guides/sharing.md", import.meta.url), "utf8");
  const [, names, body] = /```js\nimport (\{.*?\}) from .*?\n(.*?)```/s.exec(guide) ?? [];
  const scheduler = new sdk.Scheduler({
    master: cluster.url,
    transport: sdk.inProcessTransport((request) => cluster.site.edge.fetch(request)),
    framework: { user: "", name: "mine", roles: ["lab"], capabilities: [{ type: "MULTI_ROLE" }] },
  });
  const ran = new Function(names ?? "", "scheduler", `return (async () => {${body}})()`)(
    sdk,
    scheduler,
  );
  const claims = async () => (await operator.allocation.claims({ framework: "mine" })).claims;
  const solvers = () => cluster.tasks().filter(({ info }) => info.name === "solver");
  while ((await claims()).length === 0) await cluster.settle();
  const [first, second] = cluster.tasks();
  first?.end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(await claims()).toMatchObject([{ held: { cpus: 5 }, blocker_count: 1 }]);
  expect(solvers()).toEqual([]);
  second?.end("TASK_FINISHED");
  while ((await claims()).length > 0) await cluster.settle();
  expect(new Set(solvers().map(({ agent }) => agent.id)).size).toBe(2);
  await cluster.until(scheduler.teardown());
  await ran;
});
