/** Finds NVIDIA GPUs and their device files with nvidia-smi(1). Without it there are none. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { GPU_MEMORY_ATTRIBUTE, GPU_MODEL_ATTRIBUTE } from "../../worker/protocol/gpu-attributes.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { GpuDevice } from "../containerizer/containerizer.ts";
import { describeFailure, NvidiaSmi } from "./nvidia-smi.ts";

/** Device files that all GPUs share. Not every driver has all of them. */
const SHARED_FILES = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools", "nvidia-modeset"];

export interface GpuQuestion {
  /** A path, or a name to look up in PATH. */
  readonly program: string;
  readonly deviceDirectory: string;
  /** Minor numbers to use; undefined: all. */
  readonly chosen: readonly number[] | undefined;
}

/** The error is a clause. */
export async function discoverGpus(
  question: GpuQuestion,
): Promise<Result<readonly GpuDevice[], string>> {
  const { program, deviceDirectory, chosen } = question;
  const smi = new NvidiaSmi(program);
  const listed = await smi.run(["-q"]);
  if (listed.state === "FAILED" || listed.state === "HUNG")
    return err(`${describeFailure(listed)}; check the NVIDIA driver`);
  const minors = parseMinorNumbers(listed.text);
  const uuids = parseUuids(listed.text);
  const readings = minors.length === 0 ? [] : (await smi.read()).readings;
  const missing = chosen?.find((minor) => !minors.includes(minor));
  if (missing !== undefined) {
    const has = minors.length === 0 ? "none" : minors.join(", ");
    return err(`GPU ${missing} was not found on this machine (nvidia-smi lists ${has})`);
  }
  const fileOf = (name: string): GpuDevice["files"][number] => ({
    name,
    path: join(deviceDirectory, name),
  });
  const shared = SHARED_FILES.map(fileOf).filter(({ path }) => existsSync(path));
  return ok(
    (chosen ?? minors).map((minor) => {
      const uuid = uuids.get(minor);
      const files = [fileOf(`nvidia${minor}`), ...shared];
      const { model, memory } = readings.find((reading) => reading.uuid === uuid) ?? {};
      return { minor, uuid, model, memory, files };
    }),
  );
}

/** `nvidia-smi -q` prints a line like `Minor Number : 0` for each GPU. */
export function parseMinorNumbers(text: string): readonly number[] {
  return [...text.matchAll(/^\s*Minor Number\s*:\s*(\d+)\s*$/gm)].map(([, minor]) => Number(minor));
}

/** UUIDs by minor number. Each GPU's `GPU UUID` line precedes its `Minor Number` line. */
function parseUuids(text: string): ReadonlyMap<number, string> {
  const uuids = new Map<number, string>();
  let uuid: string | undefined;
  for (const [, name, value = ""] of text.matchAll(/^\s*(GPU UUID|Minor Number)\s*:\s*(\S+)/gm)) {
    if (name === "GPU UUID") {
      uuid = value;
    } else if (uuid !== undefined) {
      uuids.set(Number(value), uuid);
      uuid = undefined;
    }
  }
  return uuids;
}

/** A machine with mixed GPUs reports its smallest, since a task may get any of them. */
export function gpuAttributes(
  gpus: readonly GpuDevice[],
  given: readonly mesos.Attribute[],
): readonly mesos.Attribute[] {
  const named = gpus.filter(({ model }) => model !== undefined);
  const { model, memory } = named.toSorted((a, b) => (a.memory ?? 0) - (b.memory ?? 0))[0] ?? {};
  const found: mesos.Attribute[] = [];
  if (model) found.push({ name: GPU_MODEL_ATTRIBUTE, type: "TEXT", text: { value: model } });
  if (memory) found.push({ name: GPU_MEMORY_ATTRIBUTE, type: "SCALAR", scalar: { value: memory } });
  return found.filter(({ name }) => !given.some((attribute) => attribute.name === name));
}

export function mixedGpusWarning(gpus: readonly GpuDevice[]): string | undefined {
  const models = [...new Set(gpus.flatMap(({ model }) => model ?? []))];
  if (models.length < 2) return undefined;
  return `this machine has different GPUs (${models.join(", ")}), and reports all as the one with the least memory; choose one model with --nvidia-gpu-devices`;
}
