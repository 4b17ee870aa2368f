/** Converts what a Compose service says about GPUs and other devices. */

import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { formatCount } from "../../worker/std/readable.ts";
import type { Conversion, Service } from "./model.ts";

/** A device of the Container Device Interface, like `nvidia.com/gpu=0`. Group 1 is its kind. */
const CDI_NAME = /^([\w.-]+\/[\w.-]+)=/;
/** Agents offer these kinds as `gpus`. */
const GPU_KINDS = ["nvidia.com/gpu", "amd.com/gpu"];

/** The entries of `devices` that name a file of the host, as Docker's `--device` takes them. */
export function hostDevicesOf({ devices }: Service): readonly string[] {
  const texts = devices.map((it) => (isObject(it) ? Object.values(it).join(":") : it));
  return texts.filter((text) => !CDI_NAME.test(text));
}

export function asksForAmd({ devices, deploy }: Service): boolean {
  const reserved = deploy?.resources?.reservations?.devices ?? [];
  const names = [...devices, ...reserved.flatMap((it) => it.device_ids ?? [])];
  return names.some((it) => (isObject(it) ? it.source : it)?.startsWith("amd.com/gpu="));
}

/** The machine is chosen later, so neither all of its GPUs nor particular ones can be requested. */
export function gpusOf({ service, warn, reject }: Conversion): number {
  const reserved = service.deploy?.resources?.reservations?.devices ?? [];
  const key = reserved.length > 0 ? "deploy.resources.reservations.devices" : "gpus";
  const sources = service.devices.map((it) => (isObject(it) ? (it.source ?? "") : it));
  const keyByCdiName = new Map(
    sources.filter((it) => CDI_NAME.test(it)).map((it) => [it, "devices"]),
  );
  let total = 0;
  for (const { count, device_ids: ids, driver, capabilities } of [...reserved, ...service.gpus]) {
    if (driver === "cdi" && ids?.length) {
      for (const name of ids) keyByCdiName.set(name, key);
      continue;
    }
    if (capabilities && driver !== "nvidia" && !capabilities.includes("gpu"))
      reject(key, "asks for devices other than GPUs; use x-rimrock: {devices: {KIND: COUNT}}");
    const isCounted = Number(count) >= 0 && !ids?.length;
    const number = isCounted ? Number(count) : ids?.length || 1;
    if (!isCounted)
      warn(
        key,
        `it gets ${formatCount(number, "free GPU")}; to choose how many, set count to a number`,
      );
    total += number;
  }
  let gpuKey: string | undefined;
  for (const [name, at] of keyByCdiName) {
    const kind = CDI_NAME.exec(name)?.[1];
    if (kind === undefined)
      reject(at, `'${name}' is not a CDI name; write one like nvidia.com/gpu=all`);
    else if (!GPU_KINDS.includes(kind))
      reject(at, `cannot choose ${name}; replace it with x-rimrock: {devices: {${kind}: 1}}`);
    else gpuKey = at;
    // `all` includes the GPUs that the service asks for elsewhere.
    if (!name.endsWith("=all")) total++;
  }
  if (service.runtime && gpuKey === undefined && reserved.length + service.gpus.length === 0) {
    // This variable tells NVIDIA's runtime which GPUs to add. CUDA's images set it to `all`.
    const visible = service.environment.NVIDIA_VISIBLE_DEVICES ?? "all";
    if (["", "none", "void"].includes(visible)) return 0;
    [gpuKey, total] = ["runtime", visible.split(",").length];
  }
  if (gpuKey === undefined) return total;
  const gets = formatCount(total || 1, "free GPU");
  warn(gpuKey, `it gets ${gets}; to choose how many, replace it with gpus: [{count: N}]`);
  return total || 1;
}
