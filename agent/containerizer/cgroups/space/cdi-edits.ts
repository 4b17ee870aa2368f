/**
 * Applies CDI edits to a container. One without an image sees the host's libraries already, and
 * hooks would change the host's files, so it gets neither mounts nor hooks.
 */
import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, existsSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { isWithin } from "../../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { ignoreErrors, makeDirectory, tryFile } from "../../../system/files.ts";
import { BARE_ENVIRONMENT } from "../../../system/programs.ts";
import type { Account } from "../../../system/types.ts";
import type { ContainerSpec, LaunchError, RootFileSystem } from "../../containerizer.ts";
import { currentNumbers } from "../../devices/outdated.ts";
import {
  type DeviceHook,
  type DeviceMount,
  type DeviceNode,
  hasCdiGpus,
} from "../../devices/spec.ts";
import { findProgram } from "../../supervisor/host-tools.ts";
import type { Hook } from "../../supervisor/isolation.ts";
import { rootOf } from "../../supervisor/root-change.ts";
import type { DeviceFile } from "./device-folder.ts";
import type { Bind } from "./mount-table.ts";

const HOOK_TIMEOUT_SECONDS = 120;
const OCI_VERSION = "1.0.2";

export interface NodeContext {
  readonly runtimeDirectory: string;
  /** The container's user, as the host sees it. */
  readonly owner: Account | undefined;
  /** Whether a cgroup can restrict the access to a device. */
  readonly hasController: boolean;
}

/** The container's extra files in /dev. */
export function deviceFilesOf(
  { devices, root }: ContainerSpec,
  context: NodeContext,
): Result<readonly DeviceFile[], LaunchError> {
  if (devices === undefined) return ok([]);
  const { unknown, hooks, deviceNodes } = devices.edits;
  const hook = root && hooks.find(({ hookName }) => hookName !== "createContainer");
  const edit = unknown[0] ?? (hook && `${hook.hookName} hook`);
  if (edit !== undefined)
    return unsupported(devices.cdiNames.join(", "), `the edit '${edit}', which is not supported`);
  const files: DeviceFile[] = hasCdiGpus(devices) ? [] : devices.gpus.flatMap((it) => it.files);
  for (const node of deviceNodes) {
    const file = makeNode(node, context);
    if (!file.ok) return file;
    files.push(file.value);
  }
  return ok([...new Map(files.map((file) => [file.name, file])).values()]);
}

function unsupported(device: string, what: string): Result<never, LaunchError> {
  const why = `its CDI spec has ${what}; correct the spec, or generate it again`;
  return err({ code: "NOT_SUPPORTED", what: device, why });
}

/**
 * A bind of the host's node would keep its owner, but CDI gives the node to the container's user.
 * Containers share these copies, so they are mounted read-only, which only protects their mode.
 */
function makeNode(node: DeviceNode, context: NodeContext): Result<DeviceFile, LaunchError> {
  const { hostPath = node.path, permissions } = node;
  const path = resolve(node.path);
  const access = permissions || "rwm";
  if (!path.startsWith("/dev/")) return unsupported(path, "a device node outside /dev");
  if (!context.hasController && !(access.includes("r") && access.includes("w")))
    return unsupported(path, `the permissions '${access}', which need cgroup v1`);
  const stat = ignoreErrors(() => statSync(hostPath));
  const found = stat?.isBlockDevice() ? "b" : stat?.isCharacterDevice() ? "c" : undefined;
  const type = node.type === "u" ? "c" : node.type || found;
  const [major, minor] = currentNumbers(node) ?? [node.major, node.minor ?? 0];
  if ((type !== "b" && type !== "c") || (!node.major && type !== found)) {
    const problem = stat ? "is not a device of the stated type" : "does not exist on this machine";
    return unsupported(path, `the node ${hostPath}, which ${problem}`);
  }
  const mode = (node.fileMode ?? stat?.mode ?? 0o666) & 0o777;
  const { uid = context.owner?.userId ?? 0, gid = context.owner?.groupId ?? 0 } = node;
  const folder = join(`${context.runtimeDirectory}.devices`, "nodes");
  const copy = join(folder, [type, major, minor, mode, uid, gid].join("-"));
  return tryFile("create", copy, () => {
    if (!existsSync(copy)) {
      const fresh = `${copy}.${process.pid}`;
      makeDirectory(`${context.runtimeDirectory}.devices`, 0o755);
      makeDirectory(folder, 0o700);
      execFileSync("mknod", [fresh, type, `${major}`, `${minor}`], { env: BARE_ENVIRONMENT });
      chownSync(fresh, uid, gid);
      chmodSync(fresh, mode);
      renameSync(fresh, copy);
    }
    return { name: path.slice("/dev/".length), path: copy, isReadOnly: true, access };
  });
}

/** `make` creates a mount point in the image, and returns its path on the host. */
export function deviceMounts(
  { devices }: ContainerSpec,
  make: (path: string, kind: "FOLDER" | "FILE") => Result<string, string>,
): Result<readonly Bind[], LaunchError> {
  const last = new Map<string, DeviceMount>();
  for (const mount of devices?.edits.mounts ?? []) last.set(resolve(mount.containerPath), mount);
  const binds: Bind[] = [];
  // Outer mounts come first.
  for (const [path, mount] of [...last].sort(([a], [b]) => a.length - b.length)) {
    const { hostPath: source, options } = mount;
    if (["/proc", "/sys", "/dev"].some((folder) => isWithin(path, folder)))
      return unsupported(path, "a mount in /proc, /sys or /dev, which is not supported");
    const isBound = options.includes("bind") || options.includes("rbind");
    const type = isBound || !mount.type || mount.type === "bind" ? "none" : mount.type;
    const stat = type === "none" ? ignoreErrors(() => statSync(source)) : undefined;
    if (type === "none" && stat === undefined)
      return unsupported(path, `a mount of ${source}, which does not exist on this machine`);
    const target = make(path, stat?.isDirectory() === false ? "FILE" : "FOLDER");
    if (!target.ok) return err({ code: "VOLUME_REFUSED", containerPath: path, why: target.error });
    const first = type !== "none" ? ["defaults"] : isBound ? [] : ["bind"];
    const as = { type, options: [...first, ...options].join(",") };
    binds.push({ source, target: target.value, readOnly: options.includes("ro"), as });
  }
  return ok(binds);
}

/** Also writes the OCI bundle, in which hooks look up the container's root. */
export function deviceHooks(
  { devices, containerId: id }: ContainerSpec,
  root: RootFileSystem,
): Result<readonly Hook[], LaunchError> {
  const hooks = devices?.edits.hooks ?? [];
  if (hooks.length === 0) return ok([]);
  const [file, bundle] = [join(root.folder, "config.json"), root.folder];
  const config = JSON.stringify({ ociVersion: OCI_VERSION, root: { path: rootOf(root) } });
  const state = JSON.stringify({ ociVersion: OCI_VERSION, id, status: "creating", bundle });
  return tryFile("write", file, () => {
    writeFileSync(file, config);
    return hooks.map((hook) => ({ ...hookCommand(hook), state }));
  });
}

/** timeout(1) also kills the hook's children, for whose output runc would wait. */
export function hookCommand({ path, args, env, timeout }: DeviceHook): Omit<Hook, "state"> {
  const limit = ["-v", "-s", "KILL", String(timeout || HOOK_TIMEOUT_SECONDS)];
  const program = [findProgram("env") ?? "env", "-i", ...env, path, ...args.slice(1)];
  const argv = [findProgram("timeout") ?? "timeout", ...limit, ...program];
  return { name: `The CDI hook ${[path, ...args.slice(1, 2)].join(" ")}`, argv };
}
