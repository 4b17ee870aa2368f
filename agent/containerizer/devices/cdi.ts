/**
 * Reads Container Device Interface specs, in which a vendor says what a container needs to use a
 * device. Source: SPEC.md in cncf-tags/container-device-interface.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, tryFile } from "../../system/files.ts";
import type { ContainerEdits, GpuDevice } from "./spec.ts";

export const CDI_DIRECTORIES = ["/etc/cdi", "/var/run/cdi"];
export const GENERATE_NVIDIA_SPEC = "nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml";

export interface CdiDevice {
  readonly kind: string;
  /** Qualified, like "nvidia.com/gpu=0". */
  readonly name: string;
  readonly edits: ContainerEdits;
  /** Its file's top-level edits: the same object for all devices of the file. */
  readonly common: ContainerEdits;
}

export interface CdiRegistry {
  readonly devices: readonly CdiDevice[];
  /** Clauses about the files and devices that were left out. */
  readonly problems: readonly string[];
}

const text = v.pipe(v.string(), v.excludes("\0", "must not contain NUL"));
const path = v.pipe(text, v.regex(/^\//, "must be an absolute path"));
const whole = v.pipe(v.number(), v.integer(), v.minValue(0));
const list = <S extends v.GenericSchema>(item: S) => v.nullish(v.array(item), []);
const variables = list(v.pipe(text, v.regex(/^[^=]+=/, "must be NAME=value")));

const editsSchema = v.pipe(
  v.looseObject({
    env: variables,
    deviceNodes: list(
      v.object({
        path,
        hostPath: v.optional(path),
        type: v.optional(text),
        major: v.optional(whole),
        minor: v.optional(whole),
        fileMode: v.optional(whole),
        permissions: v.optional(v.pipe(text, v.regex(/^[rwm]*$/, "must consist of r, w and m"))),
        uid: v.optional(whole),
        gid: v.optional(whole),
      }),
    ),
    mounts: list(
      v.object({
        hostPath: text,
        containerPath: path,
        type: v.optional(v.pipe(text, v.regex(/^\S*$/, "must be one word"))),
        options: list(v.pipe(text, v.regex(/^\S+$/, "must be one word"))),
      }),
    ),
    hooks: list(
      v.object({
        hookName: text,
        path,
        args: list(text),
        env: variables,
        timeout: v.optional(whole),
      }),
    ),
    additionalGids: list(whole),
  }),
  v.transform(({ env, deviceNodes, mounts, hooks, additionalGids, ...rest }): ContainerEdits => {
    return { env, deviceNodes, mounts, hooks, additionalGids, unknown: Object.keys(rest) };
  }),
);

const specSchema = v.object({
  kind: v.pipe(text, v.regex(/^[\w.-]+\/[\w.-]+$/, "must be like vendor.com/class")),
  devices: v.array(
    v.object({
      name: v.pipe(v.union([text, whole]), v.transform(String)),
      containerEdits: v.nullish(editsSchema, {}),
    }),
  ),
  containerEdits: v.nullish(editsSchema, {}),
});

/** A later directory overrides an earlier one. A bad file hides no other. */
export async function readCdi(directories: readonly string[]): Promise<CdiRegistry> {
  const devices = new Map<string, CdiDevice>();
  const problems: string[] = [];
  for (const directory of directories) {
    const names = tryFile("read", directory, () => readdirSync(directory));
    if (!names.ok && names.error.errno !== "ENOENT")
      problems.push(`${directory} cannot be read: ${names.error.errno}`);
    const definedIn = new Map<string, string>();
    for (const name of names.ok ? names.value.sort() : []) {
      if (!/\.(json|yaml)$/.test(name)) continue;
      const file = join(directory, name);
      const read = await readSpec(file);
      if (!read.ok) problems.push(`${file} is not a valid CDI spec: ${read.error}`);
      for (const device of read.ok ? read.value : []) {
        const other = definedIn.get(device.name);
        definedIn.set(device.name, file);
        if (other === undefined) devices.set(device.name, device);
        else {
          devices.delete(device.name);
          problems.push(`${device.name} is defined in both ${other} and ${file}`);
        }
      }
    }
  }
  return { devices: [...devices.values()], problems };
}

async function readSpec(file: string): Promise<Result<readonly CdiDevice[], string>> {
  try {
    const content = readFileSync(file, "utf8");
    // Most agents never need the parser. In YAML 1.1, as for vendors' tools, 0666 is octal.
    const data = file.endsWith(".json")
      ? JSON.parse(content)
      : (await import("yaml")).parse(content, { version: "1.1" });
    const spec = v.safeParse(specSchema, data);
    if (!spec.success) {
      const [issue] = spec.issues;
      return err(`${v.getDotPath(issue) ?? "the file"}: ${issue.message}`);
    }
    const { kind, devices, containerEdits: common } = spec.output;
    return ok(
      devices.map(({ name, containerEdits: edits }) => {
        return { kind, name: `${kind}=${name}`, edits, common };
      }),
    );
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : errnoOf(cause);
    return err(why.split("\n")[0] ?? why);
  }
}

function nodesOf({ edits }: CdiDevice): readonly string[] {
  return edits.deviceNodes.map(({ path, hostPath }) => hostPath ?? path);
}

/** Specs list one device under several names, and groups such as `all`. Each counts once. */
export function distinctDevices({ devices }: CdiRegistry, kind: string): readonly CdiDevice[] {
  const ofKind = devices.filter((device) => device.kind === kind);
  const named = ofKind.filter(({ name }) => name !== `${kind}=all` || ofKind.length === 1);
  const distinct: CdiDevice[] = [];
  for (const device of named.sort((a, b) => nodesOf(a).length - nodesOf(b).length)) {
    const isPart = (other: CdiDevice): boolean =>
      nodesOf(other).length > 0 && nodesOf(other).every((it) => nodesOf(device).includes(it));
    if (!distinct.some(isPart)) distinct.push(device);
  }
  return distinct;
}

/** A slice has its GPU's node too, and the nodes that grant access to its instance. */
export function isMigSlice(device: CdiDevice): boolean {
  return nodesOf(device).some((path) => path.includes("/nvidia-caps/"));
}

/** By its node: a name may be an index, and the minor number of a UUID can change at a reboot. */
export function deviceOfGpu(
  devices: readonly CdiDevice[],
  { minor }: GpuDevice,
): CdiDevice | undefined {
  return devices.find((device) => {
    const gpus = nodesOf(device).filter((path) => /\/nvidia\d+$/.test(path));
    return gpus.length === 1 && gpus[0]?.endsWith(`/nvidia${minor}`);
  });
}

export function editsOf(devices: readonly CdiDevice[]): ContainerEdits {
  const all = [...new Set(devices.flatMap(({ common, edits }) => [common, edits]))];
  return {
    env: all.flatMap((it) => it.env),
    deviceNodes: all.flatMap((it) => it.deviceNodes),
    mounts: all.flatMap((it) => it.mounts),
    hooks: all.flatMap((it) => it.hooks),
    additionalGids: all.flatMap((it) => it.additionalGids),
    unknown: all.flatMap((it) => it.unknown),
  };
}
