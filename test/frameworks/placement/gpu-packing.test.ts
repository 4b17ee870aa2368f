import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";

const MACHINE = {
  resources: "cpus:48;mem:65536;gpus:4;ports:[31000-31099]",
  attributes: "gpu.model:T4",
};
const WORK = { name: "sweep", command: "./sweep", instances: 8, gpus: 1, cpus: 4 };

async function start(agents) {
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  cluster.tasks(() => ({}));
  await cluster.advance("5s");
  return cluster;
}

test.each([
  ["run", {}, 2],
  ["run", { gang: {} }, 2],
  ["job", {}, 2],
  ["job", { placement: "pack" }, 2],
  ["run", { placement: "spread" }, 6],
  ["job", { placement: "spread" }, 6],
  ["run", { placement: "spread", gang: {} }, 6],
  ["service", {}, 6],
])("a %s of eight GPUs with %j uses %i of six machines", async (kind, fields, used) => {
  const cluster = await start(Object.fromEntries([..."abcdef"].map((name) => [name, MACHINE])));
  if (kind === "run") await cluster.operator.runs.create({ ...WORK, ...fields });
  else await cluster.apply({ kind, ...WORK, ...fields });
  if (kind === "job") await cluster.cli("job run sweep");
  await cluster.until(() => cluster.ran().length === 8);
  expect(new Set(cluster.ran().map(({ agent }) => agent)).size).toBe(used);
});

test.each([undefined, "pack"])(
  "work without GPUs strands none (placement: %s)",
  async (placement) => {
    const small = { ...MACHINE, resources: "cpus:16;mem:65536;gpus:2" };
    const cluster = await start({ small, large: MACHINE, plain: "cpus:16;mem:65536" });
    for (const size of [{ gpus: 4 }, { cpus: 16 }, { cpus: 16 }, { gpus: 1 }]) {
      await cluster.operator.runs.create({ command: "./work", ...size, placement });
      await cluster.advance("5s");
    }
    expect(cluster.ran().map(({ agent }) => agent)).toEqual(["large", "plain", "large", "small"]);
  },
);
