/** Runs, jobs and services that ask for GPUs and other devices. */
import { expect, test } from "vitest";
import { GPU_MODEL_LENGTH } from "../../worker/protocol/claim-limits.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { gpusText } from "../../worker/sdk/views/resources.ts";
import { FakeCli } from "../sdk/cli/fake-cli.ts";
import { startCluster } from "./support/cluster.ts";

const BASE = "cpus:8;mem:8192;disk:1000;ports:[31000-31099]";
const withGpus = (hostname: string, model: string, memory: number) => ({
  hostname,
  resources: `${BASE};gpus:2`,
  attributes: `gpu.model:${model};gpu.memory:${memory}`,
});

const LONG_NAME = "H100".padEnd(GPU_MODEL_LENGTH, ".K-");

async function start(model = "H100") {
  const cluster = await startCluster({
    agents: [
      withGpus("t4", "Tesla-T4", 15_360),
      withGpus("h100", model, 81_559),
      { hostname: "plain", resources: `${BASE};example.com/fuse:1` },
    ],
  });
  const hosts: string[] = [];
  cluster.onLaunch = (task) => {
    hosts.push(cluster.agents.find(({ id }) => id === task.info.agent_id.value).hostname);
    task.run();
  };
  const operator = new Operator({
    master: cluster.url,
    transport: inProcessTransport(cluster.fetch),
  });
  const send = async (path: string, body?: object) => {
    const answer = await cluster.request("POST", path, body);
    expect(answer.status, JSON.stringify(answer)).toBeLessThan(300);
  };
  const sizes = { cpus: 1, mem: 32 };
  const submit = {
    run: (fields: object) => operator.runs.create({ command: "work", ...sizes, ...fields }),
    service: (fields: object) =>
      send("/v2/apps", { id: "/work", cmd: "work", ...sizes, ...fields }),
    job: async (fields: object) => {
      await send("/jobs?anyway=true", { name: "work", cmd: "work", ...sizes, ...fields });
      await operator.jobs.run("work");
    },
  };
  const rimrock = async (line: string) => {
    const cli = new FakeCli();
    cli.master.other = (request) => cluster.fetch(request);
    await cli.run(...line.split(" "));
    return cli.out + cli.err;
  };
  return { cluster, operator, hosts, submit, rimrock };
}

const REQUESTS = [
  [{}, ["plain"]],
  [{ gpus: 1, gpuModel: "t4" }, ["t4"]],
  [{ gpus: 2, gpuModel: "h1" }, ["h100"]],
  // The driver reserves some of an 80 GB card.
  [{ gpus: 1, gpuMemory: 81_920 }, ["h100"]],
  [{ gpus: 1, gpuMemory: 81_560 }, []],
  [{ gpus: 1, gpuModel: "t4", gpuMemory: 16_384 }, []],
  [{ gpus: 1, gpuModel: ".*" }, []],
  [{ devices: { "example.com/fuse": 1 } }, ["plain"]],
  [{ devices: { "example.com/fuse": 2 } }, []],
] as const;

for (const kind of ["run", "job", "service"] as const) {
  test.each(REQUESTS)(`a ${kind} with %j starts on %j`, async (fields, expected) => {
    const { cluster, hosts, submit } = await start();
    await submit[kind](fields);
    await cluster.advance(10_000);
    expect(hosts).toEqual(expected);
  });

  test(`why names the model that a ${kind} requests, and those that exist`, async () => {
    const { cluster, submit, rimrock } = await start();
    await submit[kind]({ gpus: 1, gpuModel: "a100" });
    await cluster.advance(10_000);
    const text = await rimrock("why work");
    for (const model of ["Tesla-T4", "H100"])
      expect(text).toContain(`requested GPU model 'a100' (found ${model})`);
  });
}

test.each([
  ["100G", "GPU memory of 100 GB (found 80 GB)"],
  [81_560, "GPU memory of 81560 MB (found 81559 MB)"],
])("why shows how a GPU falls short of %s", async (gpuMemory, text) => {
  const { cluster, submit, rimrock } = await start();
  await submit.run({ gpus: 1, gpuMemory });
  await cluster.advance(10_000);
  expect(await rimrock("why work")).toContain(text);
});

test.each([{ gpuModel: "h100" }, { gpuMemory: "80G" }, { gpuModel: LONG_NAME.toLowerCase() }])(
  "a pending run with %j holds the matching GPUs, not those that are free sooner",
  async (fields) => {
    const { cluster, operator, submit } = await start(LONG_NAME);
    await submit.run({ gpus: 2, gpuModel: "t4", timeLimitSeconds: 100 });
    await submit.run({ gpus: 2, gpuModel: "h100", timeLimitSeconds: 1_000 });
    await cluster.advance(5_000);
    await submit.run({ gpus: 2, ...fields });
    await cluster.advance(15_000);
    const [{ expectedStart }] = (await operator.runs.queue()).runs;
    expect(Math.round((Date.parse(expectedStart) - cluster.nowMs()) / 100_000)).toBe(10);
  },
);

test("work without GPUs uses agents with GPUs once the others are full", async () => {
  const { cluster, hosts, submit } = await start();
  await submit.run({ instances: 9 });
  await cluster.advance(10_000);
  expect([hosts.length, hosts.filter((it) => it === "plain").length]).toEqual([9, 8]);
});

test("agent list shows each agent's GPUs, and how many are allocated", async () => {
  const { cluster, submit, rimrock } = await start();
  await submit.run({ gpus: 1, gpuModel: "h100" });
  await cluster.advance(10_000);
  expect(await rimrock("agent list")).toContain("2 × H100 80 GB (1)");
});

test.each([
  [{ "gpu.model": "NVIDIA A100-SXM4-80GB", "gpu.memory": "81920" }, "2 × A100 80 GB"],
  [{ "gpu.model": "NVIDIA H100 80GB HBM3", "gpu.memory": "81559" }, "2 × H100 80 GB"],
  [{ "gpu.model": "NVIDIA GeForce RTX 4090", "gpu.memory": "24564" }, "2 × RTX 4090 24 GB"],
  [{ "gpu.model": "NVIDIA GB10" }, "2 × GB10"],
  [{}, "2"],
])("GPUs with %j are shown as %s", (attributes, text) => {
  expect(gpusText(2, attributes)).toBe(text);
});
