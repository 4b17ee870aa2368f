/** GPUs are shared by their own use, and do not idle because CPU work has their machine. */
import { expect, test } from "vitest";
import { GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { machines, teams } from "./teams.ts";

const MIXED = { ...machines(2, "cpus:4;gpus:4", "g"), ...machines(1, "cpus:16") };

test("GPUs stay in use beside three CPU queues, and every CPU does too", async () => {
  const { cluster, queue, means } = await teams(MIXED);
  for (const [at, role] of ["a", "b", "c"].entries()) await queue(role, 100 + 7 * at);
  await cluster.advance("20s");
  await queue("train", 93, { gpus: 1 });
  await cluster.advance("240s");
  const [train, ...others] = await means(400, "train", "a", "b", "c");
  expect(train).toBeGreaterThan(7.6);
  expect(others.reduce((a, b) => a + b)).toBeGreaterThan(15);
});

test("CPU work has the CPUs of GPU machines while GPU work waits only for GPUs", async () => {
  const { cluster, queue, counts } = await teams(machines(1, "cpus:8;gpus:2"));
  await queue("train", 0, { gpus: 1 });
  await cluster.advance("30s");
  await queue("a", 20);
  await cluster.advance("70s");
  expect(counts("train", "a")).toEqual([2, 6]);
});

test("a subrole keeps its GPUs although its sibling uses many CPUs", async () => {
  const { cluster, queue, means } = await teams({
    ...machines(1, "cpus:16;gpus:8", "g"),
    ...machines(2, "cpus:32"),
  });
  await queue("lab/cpu", 300);
  await queue("lab/gpu", 97, { gpus: 1 });
  await queue("other", 89, { gpus: 1 });
  await cluster.advance("600s");
  for (const gpus of await means(400, "lab/gpu", "other")) expect(gpus).toBeCloseTo(4, 0);
});

test("a share of a GPU counts as its part of gpus in a quota", async () => {
  const agents = {
    g: { resources: `cpus:16;mem:65536;${GPU_SHARE}:8`, attributes: "gpu.shared:2" },
  };
  const { cluster, queue, counts } = await teams(agents, "quota set lab --limit gpus=1");
  await queue("lab", 0, { devices: { [GPU_SHARE]: 1 } });
  await cluster.advance("60s");
  expect(counts("lab")).toEqual([4]);
});
