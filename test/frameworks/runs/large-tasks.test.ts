/** Where the hold for a large task waits, beside a queue of small ones. */
import { expect, test } from "vitest";
import { fullCluster } from "../placement/full-cluster.ts";

/** A command is about its duration in seconds. No two tasks end together. */
async function startLab(agents: string[]) {
  let launches = 0;
  const behave = ({ command }) =>
    Number(command) ? { after: `${Number(command) + ((launches++ * 7) % 23)}s` } : undefined;
  const site = await fullCluster([], { queue: "none", agents, behave });
  const { cluster } = site;
  async function submit(user: string, command: string, fields: object) {
    const run = { role: "lab", user, command, cpus: 1, ...fields };
    await cluster.wait(cluster.operator.runs.create(run));
    await cluster.advance("2s");
  }
  return { ...site, submit };
}

test("a hold leaves a task that does not end, for an agent whose tasks do", async () => {
  const { cluster, submit, count } = await startLab(["a", "b"]);
  await submit("ann", "forever", { cpus: 4 });
  await submit("ann", "30", { instances: 500 });
  await submit("bo", "large", { cpus: 4 });
  await cluster.advance("4min");
  expect(count("large")).toBe(1);
});

test("a hold stays if the other agent also has a task that does not end", async () => {
  const { cluster, submit, count } = await startLab(["a", "b"]);
  await submit("ann", "200", { cpus: 3, constraints: [["hostname", "IS", "a"]] });
  await submit("ann", "forever", { constraints: [["hostname", "IS", "b"]] });
  await submit("ann", "30", { instances: 500 });
  await submit("bo", "large", { cpus: 4 });
  await cluster.advance("220s");
  expect(count("large")).toBe(1);
});

test.each([
  ["service", {}, []],
  ["reservation", { volumes: [{ name: "data", size: "100M" }] }, ["role preemptible prod=30s"]],
])(
  "nothing is held for a task that a guarantee and a %s leave no room",
  async (_, fields, more) => {
    const setUp = ["quota set idle --guarantee cpus=4", "role priority lab=10", ...more];
    const options = { queue: "none", agents: ["a", "b"], setUp } as const;
    const { cluster, count } = await fullCluster([{ cpus: 1, ...fields }], options);
    await cluster.wait(cluster.operator.runs.create({ role: "lab", command: "large", cpus: 4 }));
    await cluster.advance("20s");
    await cluster.wait(cluster.operator.runs.create({ role: "other", command: "small", cpus: 1 }));
    await cluster.advance("20s");
    expect([count("large"), count("small")]).toEqual([0, 1]);
  },
);

test("a person catches up although a colleague's earlier run is stuck", async () => {
  const { cluster, submit, count } = await startLab(["a", "b", "c"]);
  const onA = { cpus: 4, constraints: [["hostname", "IS", "a"]] };
  await submit("dee", "forever", onA);
  await submit("ann", "30", { instances: 500 });
  await submit("bo", "stuck", onA);
  await submit("cy", "large", { cpus: 3 });
  await cluster.advance("90s");
  expect(count("large")).toBe(1);
});

test("a CPU that was held for an idle GPU does not go to a colleague's CPU work", async () => {
  const { cluster, submit, count } = await startLab([]);
  cluster.addAgent("g", "cpus:4;mem:8192;gpus:2");
  await submit("bo", "train", { gpus: 1 });
  await submit("ann", "30", { instances: 500 });
  await submit("bo", "train", { gpus: 1 });
  await cluster.advance("70s");
  expect(count("train")).toBe(2);
});

test("the reason for a run that is too large mentions other roles' reservations", async () => {
  const service = { cpus: 3, volumes: [{ name: "data", size: "100M" }] };
  const { cluster } = await fullCluster([service], { queue: "none", agents: ["a"] });
  const run = { role: "lab", command: "large", cpus: 2 };
  const { id } = await cluster.wait(cluster.operator.runs.create(run));
  await cluster.advance("10s");
  const { reason } = JSON.parse(await cluster.cli(`why run ${id} --json`));
  expect(reason).toContain("needs 2, the agent has 1 excluding other teams' reservations");
});
