/** Finds NVIDIA GPUs and their device files with nvidia-smi(1). Without it there are none. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { GpuDevice } from "../containerizer/devices/spec.ts";
import { ignoreErrors } from "../system/files.ts";
import { brokenIn, describeFailure, type NvidiaSmi } from "./nvidia-smi.ts";

/** Device files that all GPUs share. Not every driver has all of them. */
const SHARED_FILES = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools", "nvidia-modeset"];

export interface FoundGpus {
  readonly gpus: readonly GpuDevice[];
  /** A clause. Set if the machine may have more. */
  readonly problem?: string;
}

export async function discoverGpus(smi: NvidiaSmi, deviceDirectory: string): Promise<FoundGpus> {
  const listed = await smi.run(["-q"]);
  let { text } = listed;
  // One lost GPU can fail the whole call.
  if (listed.state === "FAILED" && brokenIn(text) !== undefined) {
    const names = ignoreErrors(() => readdirSync(deviceDirectory)) ?? [];
    for (const index of names.filter((name) => /^nvidia\d+$/.test(name)).keys())
      text += `\n${(await smi.run(["-q", "-i", String(index)])).text}`;
  }
  const fileOf = (name: string) => ({ name, path: join(deviceDirectory, name) });
  const shared = SHARED_FILES.map(fileOf).filter(({ path }) => existsSync(path));
  const gpus = [...parseListing(text)].map(([minor, uuid]) => {
    return { minor, uuid, files: [fileOf(`nvidia${minor}`), ...shared] };
  });
  const hasFailed = listed.state === "FAILED" || listed.state === "HUNG";
  return hasFailed ? { gpus, problem: describeFailure(listed) } : { gpus };
}

/** UUIDs by minor number. In `nvidia-smi -q`, a GPU's `GPU UUID` precedes its `Minor Number`. */
export function parseListing(text: string): ReadonlyMap<number, string | undefined> {
  const uuids = new Map<number, string | undefined>();
  let uuid: string | undefined;
  for (const [, name, value = ""] of text.matchAll(/^\s*(GPU UUID|Minor Number)\s*:\s*(\S+)/gm)) {
    if (name === "Minor Number" && /^\d+$/.test(value)) uuids.set(Number(value), uuid);
    uuid = name === "GPU UUID" && value.startsWith("GPU-") ? value : undefined;
  }
  return uuids;
}
