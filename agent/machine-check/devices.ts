/** Checks of the GPUs and other devices that tasks would get. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { delegatedRoot } from "../containerizer/cgroups/systemd-scope.ts";
import { composeContainerizers } from "../containerizer/composing.ts";
import { describeTermination, generatedId } from "../containerizer/containerizer.ts";
import {
  CDI_DIRECTORIES,
  distinctDevices,
  editsOf,
  GENERATE_NVIDIA_SPEC,
  readCdi,
} from "../containerizer/devices/cdi.ts";
import { outdatedIn } from "../containerizer/devices/outdated.ts";
import { DevicePool, type GpuState } from "../containerizer/devices/pool.ts";
import { gpuId, NVIDIA_KIND } from "../containerizer/devices/spec.ts";
import { runTrial } from "../containerizer/supervisor/self-test.ts";
import { GpuMonitor } from "../machine-resources/gpu-monitor.ts";
import { NvidiaSmi } from "../machine-resources/nvidia-smi.ts";
import type { Config } from "../options/config.ts";
import { readIfReadable } from "../system/files.ts";
import type { Check, Finding } from "./machine.ts";

export const gpusCheck: Check = {
  title: "GPUs",
  run: async ({ config }): Promise<Finding> => {
    const { gpuDevices: chosen, gpuShares: shares } = config.isolation;
    const [smi, log] = [new NvidiaSmi(), () => {}];
    const monitor = new GpuMonitor({ smi, deviceDirectory: "/dev", chosen, shares, log });
    await monitor.poll();
    const { gpus, problem } = monitor;
    const advice = "check the NVIDIA driver";
    const failures = gpus.flatMap((gpu) => (gpu.failure ? `${gpuId(gpu)}: ${gpu.failure}` : []));
    if (problem !== undefined || failures.length > 0) {
      const detail = [...failures, ...(problem ? [problem] : [])].join("; ");
      return { state: "LACKING", detail: `tasks cannot use all GPUs: ${detail}`, advice };
    }
    if (gpus.length === 0) return { state: "OK", detail: "none (nvidia-smi lists no NVIDIA GPU)" };
    const listed = await listInContainer(config, gpus);
    if (!listed.ok) {
      const detail = `nvidia-smi -L fails in a container: ${listed.error}`;
      return { state: "LACKING", detail };
    }
    const hasSpec = distinctDevices(await readCdi(CDI_DIRECTORIES), NVIDIA_KIND).length > 0;
    if (hasSpec || config.containerizer !== "cgroups") return { state: "OK", detail: listed.value };
    return {
      state: "LACKING",
      detail: `${listed.value}; without a CDI spec, tasks with a GPU and an image start only in Docker`,
      advice: `run: ${GENERATE_NVIDIA_SPEC}`,
    };
  },
};

/** The error is a clause. */
async function listInContainer(
  { containerizer: kind }: Config,
  gpus: readonly GpuState[],
): Promise<Result<string, string>> {
  const directory = mkdtempSync(join(tmpdir(), "rimrock-check-"));
  const [runtimeDirectory, sandbox] = [join(directory, "run"), join(directory, "box")];
  try {
    for (const path of [runtimeDirectory, sandbox]) mkdirSync(path);
    const unit = `rimrock-check-gpus-${process.pid}.scope`;
    const root = kind === "cgroups" ? await delegatedRoot({ unit }) : undefined;
    const cgroupRoot = (root?.ok && root.value) || "rimrock-check";
    const devices = new DevicePool({ runtimeDirectory });
    devices.setGpus(gpus);
    const made = await composeContainerizers(
      { containerizers: ["mesos"], containerizer: kind },
      { runtimeDirectory, hiddenDirectory: directory, cgroupRoot, hasGpus: true, devices },
    );
    if (!made.ok) return made;
    const id = generatedId(`check-gpus-${process.pid}`);
    const more = { gpus: gpus.length, environment: { PATH: process.env.PATH ?? "" } };
    const end = await runTrial(made.value, id, { command: "nvidia-smi -L 2>&1", sandbox, more });
    await made.value.remove(id);
    made.value.close();
    if (!end.ok) return err(end.error.why);
    const output = (readIfReadable(join(sandbox, "stdout")) ?? "").trim().replaceAll("\n", "; ");
    const isListed = gpus.every(({ uuid = "" }) => output.includes(uuid));
    const hasSucceeded = end.value.kind === "EXITED" && end.value.code === 0 && isListed;
    return hasSucceeded ? ok(output) : err(`${describeTermination(end.value)} (${output})`);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

export const devicesCheck: Check = {
  title: "CDI devices",
  run: async ({ config }): Promise<Finding> => {
    const registry = await readCdi(CDI_DIRECTORIES);
    const offered = config.isolation.deviceKinds.map(({ kind }) => kind);
    const kinds = [...new Set([...offered, ...registry.devices.map(({ kind }) => kind)])];
    const count = (kind: string): number => distinctDevices(registry, kind).length;
    const found = kinds.map((kind) => {
      const isOffered = kind === NVIDIA_KIND || offered.includes(kind);
      return `${count(kind)} of ${kind}${isOffered ? "" : " (not in --devices)"}`;
    });
    const outdated = [NVIDIA_KIND, ...offered].flatMap((kind) => {
      const clauses = outdatedIn(editsOf(distinctDevices(registry, kind)));
      return clauses.length > 0 ? `the spec of ${kind} is out of date: ${clauses.join("; ")}` : [];
    });
    const problems = [...registry.problems, ...outdated];
    const detail = [...found, ...problems].join("; ") || "none";
    const advice = `correct the specs in ${CDI_DIRECTORIES.join(" and ")}, or generate them again`;
    if (offered.some((kind) => count(kind) === 0)) return { state: "FAILED", detail, advice };
    return problems.length > 0 ? { state: "LACKING", detail, advice } : { state: "OK", detail };
  },
};
