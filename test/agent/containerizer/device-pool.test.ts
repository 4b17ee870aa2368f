/** Which devices a container gets, by the CDI specs and the state of the GPUs. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { describeLaunchError } from "../../../agent/containerizer/containerizer.ts";
import { distinctDevices, readCdi } from "../../../agent/containerizer/devices/cdi.ts";
import { DevicePool, type GpuState } from "../../../agent/containerizer/devices/pool.ts";
import { createBody } from "../../../agent/containerizer/docker/create-body.ts";
import { GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { dockerSpec, newContainerId, specOf } from "./harness.ts";

const A: GpuState = { uuid: "GPU-a", minor: 1, files: [], utilization: 0 };
const B: GpuState = { uuid: "GPU-b", minor: 0, files: [], utilization: 0.5 };
const BROKEN = { ...A, failure: "GPU requires reset", isBroken: true };
const BROKEN_B = { ...B, failure: "GPU requires reset" };
const CRASH = { kind: "EXITED", code: 1 } as const;

function machine(gpus = [A, B], options = {}) {
  const directory = mkdtempSync(join(tmpdir(), "rimrock-pool-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [runtimeDirectory, ...cdiDirectories] = ["run", "etc", "var"].map((name) => {
    mkdirSync(join(directory, name));
    return join(directory, name);
  });
  const restart = (now = gpus) => {
    const pool = new DevicePool({ runtimeDirectory, cdiDirectories, ...options });
    pool.setGpus(now);
    return pool;
  };
  const pool = restart();
  const assign = (over: object, from = pool) =>
    from.assign(specOf({ directory }, "", over), { isIsolated: true });
  const take = async (over: object, from = pool) => {
    const assigned = await assign(over, from);
    assert.ok(assigned.ok, assigned.ok ? "" : describeLaunchError(assigned.error));
    return assigned.value;
  };
  /** `nodes`: the device files of each name. */
  const write = (file: string, kind: string, nodes: Record<string, string[]>) => {
    const devices = Object.entries(nodes).map(([name, paths]) => {
      return { name, containerEdits: { deviceNodes: paths.map((it) => ({ path: `/dev/${it}` })) } };
    });
    writeFileSync(join(directory, file), JSON.stringify({ kind, devices }));
  };
  return { directory, runtimeDirectory, cdiDirectories, pool, restart, assign, take, write };
}

test("the second directory wins; a bad file or a repeated name hides nothing else", async () => {
  const { write, directory, cdiDirectories } = machine();
  write("etc/a.json", "a.com/x", { one: ["old"], twice: ["t"], kept: ["k"] });
  write("etc/b.yaml", "a.com/x", { twice: ["t"] });
  write("etc/c.json", "no-slash", {});
  writeFileSync(join(directory, "etc/d.yaml"), "kind: [");
  write("var/a.json", "a.com/x", { one: ["new"] });
  const { devices, problems } = await readCdi([...cdiDirectories, "/no/such"]);
  expect(devices.map(({ edits }) => edits.deviceNodes[0].path)).toEqual(["/dev/new", "/dev/k"]);
  expect(problems).toEqual([
    expect.stringMatching(/^a.com\/x=twice is defined in both .*a.json and .*b.yaml$/),
    expect.stringMatching(/c.json is not a valid CDI spec: kind: must be like/),
    expect.stringMatching(/d.yaml is not a valid CDI spec: /),
  ]);
});

test("a GPU with several names counts once, and is found by its node", async () => {
  const { write, cdiDirectories, take } = machine();
  const [first, second] = [["nvidia1"], ["nvidia0"]];
  const names = { all: [...first, ...second], 0: first, 1: second, "GPU-a": first };
  write("etc/n.json", "nvidia.com/gpu", names);
  expect(distinctDevices(await readCdi(cdiDirectories), "nvidia.com/gpu")).toHaveLength(2);
  expect(await take({ gpus: 1 })).toMatchObject({
    environment: { RIMROCK_GPUS: "GPU-a" },
    devices: { cdiNames: ["nvidia.com/gpu=0"] },
  });
});

test("a spec that lacks the assigned GPU fails the launch", async () => {
  const { write, assign } = machine();
  write("etc/n.json", "nvidia.com/gpu", { 0: ["nvidia0"] });
  expect(await assign({ gpus: 1 })).toMatchObject({
    error: { what: "the device GPU-a", why: expect.stringContaining("nvidia-ctk cdi generate") },
  });
});

test("an image gets no GPU without a spec, unless its task says that it has the driver", async () => {
  const { write, assign, take, runtimeDirectory } = machine();
  const imaged = { gpus: 1, image: { name: "cuda", cached: true } };
  write("etc/n.json", "no-slash", {});
  for (const environment of [{}, { RIMROCK_GPU_DRIVER_IN_IMAGE: "0" }]) {
    const assigned = await assign({ ...imaged, environment });
    expect(assigned.ok ? "" : describeLaunchError(assigned.error)).toMatch(
      /NVIDIA driver.*nvidia-ctk cdi generate.*RIMROCK_GPU_DRIVER_IN_IMAGE=1.*n.json is not a valid/,
    );
  }
  expect(readdirSync(runtimeDirectory)).toEqual([]);
  const own = await take({ ...imaged, environment: { RIMROCK_GPU_DRIVER_IN_IMAGE: "1" } });
  expect(own.devices).toMatchObject({ gpus: [A], cdiNames: [] });
  write("var/n.json", "nvidia.com/gpu", { 0: ["nvidia0"] });
  expect((await take(imaged)).devices.cdiNames).toEqual(["nvidia.com/gpu=0"]);
});

test("a MIG slice in a spec is not taken for its GPU", async () => {
  const { write, assign, take } = machine([B]);
  const slice = (n: number) => ["nvidia0", `nvidia-caps/nvidia-cap${n}`];
  const slices = { "0:0": slice(12), "0:1": slice(21) };
  write("etc/n.json", "nvidia.com/gpu", slices);
  expect(await assign({ gpus: 1 })).toMatchObject({
    error: {
      what: "the device GPU-b",
      why: expect.stringMatching(/only its MIG slices.*generate/),
    },
  });
  write("var/n.json", "nvidia.com/gpu", { 0: ["nvidia0", "dri/card1", "dri/renderD128"] });
  expect((await take({ gpus: 1 })).devices.cdiNames).toEqual(["nvidia.com/gpu=0"]);
});

/** A spec for GPU-b. */
function withEdits(directory: string, containerEdits: object) {
  const devices = [{ name: "0", containerEdits: { deviceNodes: [{ path: "/dev/nvidia0" }] } }];
  const spec = { kind: "nvidia.com/gpu", devices, containerEdits };
  writeFileSync(join(directory, "etc/n.json"), JSON.stringify(spec));
}

test("Docker, which reads the spec itself, gets no device with stale numbers", async () => {
  const { directory, assign } = machine([B]);
  const docker = dockerSpec({ gpus: 1 });
  withEdits(directory, { deviceNodes: [{ path: "/dev/zero", major: 1, minor: 3 }] });
  expect(await assign({ docker })).toMatchObject({
    error: { why: expect.stringContaining("/dev/zero is 1:5 on this machine, not 1:3") },
  });
  withEdits(directory, { deviceNodes: [{ path: "/dev/zero", major: 1, minor: 5 }] });
  expect((await assign({ docker })).ok).toBe(true);
});

test("AMD's devices count as GPUs, and Docker gets their CDI names", async () => {
  const { write, pool, take } = machine([], { kinds: [{ kind: "amd.com/gpu", shares: 1 }] });
  expect(await pool.findDevices()).toEqual(["amd.com/gpu"]);
  write("etc/a.json", "amd.com/gpu", { 0: ["kfd", "dri/card0"], 1: ["kfd", "dri/card1"] });
  expect(await pool.findDevices()).toEqual([]);
  expect([...pool.counts()]).toEqual([["gpus", 2]]);
  const docker = dockerSpec({ gpus: 2 });
  const body = createBody(await take({ docker }), docker, { owner: "o", hasCdi: true });
  const DeviceIDs = ["amd.com/gpu=0", "amd.com/gpu=1"];
  expect(body.HostConfig).toMatchObject({ DeviceRequests: [{ Driver: "cdi", DeviceIDs }] });
});

test("an assignment follows the UUID after a restart, and the records go with it", async () => {
  const { take, restart, runtimeDirectory } = machine();
  const { containerId } = await take({ gpus: 1 });
  await take({ gpus: 1 });
  const next = restart([
    { ...B, minor: 1 },
    { ...A, minor: 0 },
  ]);
  next.recover([containerId]);
  const other = await take({ gpus: 1 }, next);
  expect(other.environment.RIMROCK_GPUS).toBe("GPU-b");
  for (const id of [containerId, other.containerId]) next.forget(id);
  expect(readdirSync(runtimeDirectory)).toEqual([]);
});

test("an earlier release's record of minor numbers is read", async () => {
  const { take, pool, runtimeDirectory } = machine();
  const id = newContainerId();
  writeFileSync(join(runtimeDirectory, `${id}.gpus`), "1");
  pool.recover([id]);
  expect((await take({ gpus: 1 })).environment.RIMROCK_GPUS).toBe("GPU-b");
});

test("a broken GPU stops only its own container, and explains its end after a restart", async () => {
  const { take, assign, pool, restart } = machine();
  const [first, second] = [await take({ gpus: 1 }), await take({ gpus: 1 })];
  const stopped = [];
  pool.onFailure = (id) => stopped.push(id);
  pool.setGpus([{ ...BROKEN, isBroken: false }, B]);
  expect(stopped).toEqual([]);
  pool.setGpus([BROKEN, B]);
  expect(stopped).toEqual([first.containerId]);
  expect(await assign({ gpus: 1 })).toMatchObject({ error: { code: "GPU_FAILED" } });
  const next = restart();
  next.recover([first.containerId, second.containerId]);
  expect(await next.ended(first.containerId, CRASH)).toMatchObject({
    message: "GPU failure: GPU-a: GPU requires reset",
  });
  expect(await next.ended(second.containerId, CRASH)).toEqual(CRASH);
});

test("a GPU is idle after an hour with one container and without any use", async () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const { take, pool } = machine();
  vi.advanceTimersByTime(7_200_000);
  const { containerId } = await take({ gpus: 2 });
  vi.advanceTimersByTime(3_599_000);
  expect(pool.takeUse(containerId)).toEqual({ seconds: 1_799.5, idle: 0 });
  vi.advanceTimersByTime(1_000);
  expect(pool.takeUse(containerId)).toEqual({ seconds: 0.5, idle: 1 });
  pool.setGpus([{ ...A, utilization: 0.1 }, B]);
  expect(pool.takeUse(containerId)?.idle).toBe(0);
});

test("a shared GPU serves several containers, also after a restart, and splits its use", async () => {
  const { pool, restart, take, assign } = machine([A, B], { gpuShares: new Map([[0, 3]]) });
  const share = (count) => ({
    containerId: newContainerId(),
    deviceCounts: { [GPU_SHARE]: count },
  });
  expect(Object.fromEntries(pool.counts())).toEqual({ gpus: 1, [GPU_SHARE]: 3 });
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const [one, two] = [await take(share(1)), await take(share(2))];
  for (const it of [one, two]) {
    expect(it.environment.RIMROCK_GPUS).toBe("GPU-b");
    expect(it.devices.gpus).toEqual([B]);
  }
  vi.advanceTimersByTime(6_000);
  expect([one, two].map((it) => pool.takeUse(it.containerId).seconds)).toEqual([1, 2]);

  const next = restart();
  next.recover([one.containerId, two.containerId]);
  expect(await assign(share(1), next)).toMatchObject({ error: { code: "NOT_SUPPORTED" } });
  expect((await take({ gpus: 1 }, next)).environment.RIMROCK_GPUS).toBe("GPU-a");
  const stopped = [];
  next.onFailure = (id) => stopped.push(id);
  next.setGpus([A, { ...B, failure: "lost", isBroken: true }]);
  expect(stopped).toEqual([one.containerId, two.containerId]);
  expect(Object.fromEntries(next.counts("HEALTHY"))).toEqual({ gpus: 1, [GPU_SHARE]: 0 });
});

test("a task's shares come from different GPUs, even if one of them is busier", async () => {
  const gpuShares = new Map([A, B].map(({ minor }) => [minor, 4]));
  const { pool, take } = machine([A, BROKEN_B], { gpuShares });
  const shares = async (count: number) => {
    const spec = { containerId: newContainerId(), deviceCounts: { [GPU_SHARE]: count } };
    return (await take(spec)).environment.RIMROCK_GPUS;
  };
  expect([await shares(3), pool.sharedGpuCount()]).toEqual(["GPU-a", 1]);
  pool.setGpus([A, B]);
  expect([await shares(2), pool.sharedGpuCount()]).toEqual(["GPU-b,GPU-a", 2]);
  expect(await shares(2)).toBe("GPU-b");
  expect(machine().pool.sharedGpuCount()).toBe(0);
});
