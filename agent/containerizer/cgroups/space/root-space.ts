/**
 * The fstab(5) lines for a container with an image: an overlay of its layers and, as in Mesos, its
 * sandbox, /proc, /sys, /dev, the host's name resolution files and its volumes. They are assembled
 * inside the toolbox (`root-change.ts`), unless an OCI runtime adds the system mounts and changes
 * the root. Source: Mesos' `filesystem/linux` and `network/cni`.
 *
 * Every target is created in the container's top layer, which has no symlinks (`makeMountPoint`). A
 * volume inside another volume is only as safe as the outer one's content.
 */
import { chmodSync, existsSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { hostname as machineName } from "node:os";
import { basename, join } from "node:path";
import { hostsLines } from "../../../../worker/protocol/docker/image-overrides.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { tryFile } from "../../../system/files.ts";
import type { Account } from "../../../system/types.ts";
import type { ContainerSpec, LaunchError, RootFileSystem } from "../../containerizer.ts";
import { DOCKER_SANDBOX } from "../../docker/spec.ts";
import { LayeredTree, makeMountPoint } from "../../images/layered-tree.ts";
import { foldersAbove, type OwnFile } from "../../own-files.ts";
import type { Hook, Setup } from "../../supervisor/isolation.ts";
import { BOX_FOLDERS, boxOf, rootOf, systemFolders } from "../../supervisor/root-change.ts";
import { deviceHooks, deviceMounts } from "./cdi-edits.ts";
import type { DeviceFolder } from "./device-folder.ts";
import type { HostFacts } from "./host-facts.ts";
import {
  type Bind,
  bind,
  line,
  mountTables,
  type ProtectedFiles,
  protectingLines,
} from "./mount-table.ts";
import { resolveVolumes } from "./volumes.ts";

export interface RootPlan {
  readonly facts: HostFacts;
  readonly hidden: string;
  readonly ownFiles: readonly OwnFile[];
  readonly spec: ContainerSpec;
  readonly account: Account | undefined;
  readonly root: RootFileSystem;
  /** /dev/shm: a tmpfs of this size, or a directory of the host. */
  readonly sharedMemory: {
    readonly own?: { readonly bytes: number | undefined };
    readonly folder?: string;
  };
}

/** The limit on mount options: one page, less what mount(8) adds. */
const OPTIONS_BYTES_MAX = 4_000;
const READ_ONLY = "remount,bind,ro,nodev";

interface RootParts {
  /** Without `mounts`. */
  readonly setup: Omit<Setup, "mounts">;
  readonly overlay: string;
  /** The lines of the mounts in the overlay. */
  readonly content: string;
}

function rootParts(space: RootPlan): Result<RootParts, LaunchError> {
  const { facts, spec, root } = space;
  if (spec.sharesProcesses === true && spec.group === undefined) {
    const why =
      "the container could reach the host's files through /proc; remove `share_pid_namespace`";
    return err({ code: "NOT_SUPPORTED", what: "both an image and the host's PID namespace", why });
  }
  const mounted = mountsInRoot(space);
  if (!mounted.ok) return mounted;
  const temporary = tmpfsLines(space, mounted.value.binds);
  if (!temporary.ok) return temporary;
  const layers = layersOf(root, { hasDevices: isAsInDocker(spec) });
  if (layers.options.length > OPTIONS_BYTES_MAX) {
    const why =
      "the layer paths exceed the length limit for mount options; use a shorter --docker-store-dir";
    return err({ code: "NOT_SUPPORTED", what: `${root.layers.length} layers`, why });
  }
  return ok({
    setup: {
      mountProgram: facts.mount,
      statProgram: facts.stat,
      commonMounts: "",
      hostname: spec.hostname,
      baseDirectory: layers.base,
      directory: spec.sandboxDirectory,
      expected: mounted.value.expected,
    },
    overlay: line("rimrock-root", rootOf(root), "overlay", layers.options),
    content: [...temporary.value, ...mounted.value.binds.map((each) => bind(each))].join(""),
  });
}

export function setupForRuntime(space: RootPlan): Result<Setup, LaunchError> {
  const parts = rootParts(space);
  if (!parts.ok) return parts;
  const { setup, overlay, content } = parts.value;
  // Only a volume can lead to the agent's files.
  const seesHost = space.spec.volumes?.some(({ source }) => source.kind === "HOST");
  const protection = seesHost ? protectingLines(protectedFiles(space)) : "";
  return ok({ ...setup, mounts: protection + overlay + content });
}

export function makeRootSetup(space: RootPlan, devices: DeviceFolder): Result<Setup, LaunchError> {
  const { facts, spec, root } = space;
  const parts = rootParts(space);
  if (!parts.ok) return parts;
  const hooks = deviceHooks(spec, root);
  if (!hooks.ok) return hooks;
  const hasHooks = hooks.value.length > 0;
  const isReadOnly = spec.image?.overrides?.isReadOnly === true;
  const box = boxOf(root);
  const at = rootOf(root);
  const inBox = (path: string): string => join(box, path);
  const lines = [
    bind({ source: root.toolbox, target: box, readOnly: true }),
    ...systemFolders().map((path) => bind({ source: path, target: inBox(path), readOnly: true })),
    ...["/proc", "/dev"].map((path) => both(path, inBox(path))),
    both(join(root.folder, BOX_FOLDERS.run), inBox(BOX_FOLDERS.run)),
    parts.value.overlay,
    ...["/proc", "/dev", "/sys"].map((path) => both(path, join(at, path))),
    parts.value.content,
    hasHooks ? line("rimrock", join(at, "dev"), "none", "remount,bind,rw,nosuid,nodev,noexec") : "",
    isReadOnly && !hasHooks ? line("rimrock", at, "none", READ_ONLY) : "",
  ];
  const last =
    isReadOnly && hasHooks ? [{ ...readOnlyHook(facts.mount, spec, root), state: "{}" }] : [];
  return ok({
    ...parts.value.setup,
    mounts: outerTable(space, devices) + lines.join(""),
    hooks: [...hooks.value, ...last],
  });
}

/** Hooks write to the root file system, so this one runs after them. `mount`: the program. */
export function readOnlyHook(
  mount: string,
  spec: ContainerSpec,
  root: RootFileSystem,
): Omit<Hook, "state"> {
  const options = isAsInDocker(spec) ? "remount,bind,ro" : READ_ONLY;
  const argv = [mount, "-n", "-o", options, "rimrock", rootOf(root)];
  return { name: "Making / read-only", argv };
}

/** A tmpfs would hide the mount points inside it, so such a directory only stays writable. */
function tmpfsLines(
  { spec, root }: RootPlan,
  binds: readonly Bind[],
): Result<readonly string[], LaunchError> {
  const wanted: { path: string; target: string; options: string }[] = [];
  for (const { path, options } of spec.image?.overrides?.tmpfs ?? []) {
    const place = { tree: new LayeredTree(root.layers), upper: join(root.folder, "upper") };
    const made = makeMountPoint(place, path, { kind: "FOLDER" });
    if (!made.ok) return err(refused(path, made.error));
    const opened = tryFile("change", path, () => chmodSync(join(place.upper, made.value), 0o1777));
    if (!opened.ok) return opened;
    wanted.push({ path, target: join(rootOf(root), made.value), options });
  }
  const system = ["/proc", "/dev", "/sys"].map((path) => ({ target: join(rootOf(root), path) }));
  const covered = wanted.find((it) =>
    [...system, ...binds].some(({ target }) => isWithin(it.target, target)),
  );
  if (covered) return err(refused(covered.path, "a tmpfs cannot be inside another mount"));
  return ok(
    wanted.map((it) =>
      [...binds, ...wanted].some((other) => other !== it && isWithin(other.target, it.target))
        ? both(it.target, it.target)
        : line("tmpfs", it.target, "tmpfs", `noexec,nosuid,nodev,${it.options || "rw"}`),
    ),
  );
}

function both(source: string, target: string): string {
  return bind({ source, target, readOnly: false });
}

function protectedFiles({ facts, hidden, ownFiles }: RootPlan): ProtectedFiles {
  return {
    readOnlyFiles: facts.readOnlyFiles.filter((path) => !isWithin(path, hidden)),
    ownFiles,
    fixedFolders: foldersAbove(ownFiles).filter((path) => !isWithin(hidden, path)),
  };
}

/** The mounts outside the new root: /proc, /dev and a read-only /sys, to be bound into it. */
function outerTable(space: RootPlan, devices: DeviceFolder): string {
  const { facts, sharedMemory, spec } = space;
  const target = join(devices.path, "shm");
  const { folder, own } = sharedMemory;
  const shm = folder === undefined ? [] : [{ source: folder, target, readOnly: false }];
  return mountTables({
    isOrdinary: false,
    systemMounts: facts.systemMounts,
    ...protectedFiles(space),
    devices: [...devices.devices, ...shm],
    deviceFolder: devices.path,
    sharedMemory: own,
    volumes: [],
    temporaryFolder: undefined,
    volumesInTemporaryFolder: [],
    hidden: undefined,
    exposed: [],
    ownProcesses:
      facts.isolators.has("namespaces/pid") &&
      (spec.sharesProcesses !== true || spec.group !== undefined),
    ownNetwork: spec.network !== undefined,
    guarded: facts.guarded,
  }).own;
}

interface RootMounts {
  /** In order. */
  readonly binds: readonly Bind[];
  readonly expected: Setup["expected"];
}

/** Uses paths relative to the image store, to keep the options short. */
function layersOf(
  { folder, layers }: RootFileSystem,
  { hasDevices }: { readonly hasDevices: boolean },
): { base: string; options: string } {
  const base = join(folder, "..", "..");
  const short = (path: string): string =>
    isWithin(path, base) ? path.slice(base.length + 1) : path;
  const lower = layers.map(({ path }) => short(path)).join(":");
  const upper = `upperdir=${short(join(folder, "upper"))},workdir=${short(join(folder, "work"))}`;
  return { base, options: `${hasDevices ? "" : "nodev,"}lowerdir=${lower},${upper}` };
}

/** The runtime then restricts the devices that it can open, wherever their nodes are. */
function isAsInDocker({ image, root }: ContainerSpec): boolean {
  return root?.runtime !== undefined && image?.overrides?.dockerDefaults !== undefined;
}

function mountsInRoot(space: RootPlan): Result<RootMounts, LaunchError> {
  const { spec, root, account, hidden, ownFiles } = space;
  const place = { tree: new LayeredTree(root.layers), upper: join(root.folder, "upper") };
  const at = rootOf(root);
  /** Creates a mount point and returns its path on the host. */
  const make = (path: string, kind: "FOLDER" | "FILE", mode?: number): Result<string, string> => {
    const made = makeMountPoint(place, path, { kind, ...(mode !== undefined && { mode }) });
    return made.ok ? ok(join(at, made.value)) : made;
  };
  for (const path of ["/proc", "/dev", "/sys", "/tmp"]) {
    const made = make(path, "FOLDER", path === "/tmp" ? 0o1777 : 0o755);
    if (!made.ok) return err(refused(path, made.error));
  }
  const forDevices = deviceMounts(spec, make);
  if (!forDevices.ok) return forDevices;
  const files = hostFiles(spec, root.folder);
  if (!files.ok) return files;
  const wanted: (readonly [Bind, "FOLDER" | "FILE"])[] = [];
  const shown = new Map(files.value);
  if (spec.resolver) shown.set("/etc/resolv.conf", join(spec.resolver.directory, "resolv.conf"));
  const readOnly = !isAsInDocker(spec) || spec.image?.overrides?.isReadOnly === true;
  for (const [target, source] of shown) wanted.push([{ source, target, readOnly }, "FILE"]);
  const sandbox = { source: spec.sandboxDirectory, target: DOCKER_SANDBOX, readOnly: false };
  wanted.push([sandbox, "FOLDER"]);
  for (const { path, readOnly } of spec.agentFolders ?? []) {
    wanted.push([{ source: path, target: path, readOnly }, "FOLDER"]);
  }
  const binds: Bind[] = [];
  for (const [mount, kind] of wanted) {
    const made = make(mount.target, kind);
    if (!made.ok) return err(refused(mount.target, made.error));
    binds.push({ ...mount, target: made.value });
  }
  const volumes = resolveVolumes({
    spec,
    account,
    hidden,
    ownFiles,
    targets: {
      sandbox: binds[shown.size]?.target ?? join(at, DOCKER_SANDBOX),
      folders: binds.slice(shown.size + 1).map(({ target }) => target),
      make: (path, isFolder) => make(path, isFolder ? "FOLDER" : "FILE"),
    },
  });
  if (!volumes.ok) return volumes;
  for (const path of root.imageVolumePaths ?? []) {
    const resolved = place.tree.resolve(path);
    // Last, and without checking the result: a file that the task mounts there takes precedence.
    if (!("why" in resolved) && resolved.found === undefined) make(path, "FOLDER");
  }
  const expected = volumes.value.map(({ bind, identity }) => ({ path: bind.target, identity }));
  // Those of devices come first, so that no link in a task's volume can redirect them.
  return ok({
    binds: [...forDevices.value, ...binds, ...volumes.value.map((volume) => volume.bind)],
    expected,
  });
}

function refused(containerPath: string, why: string): LaunchError {
  return { code: "VOLUME_REFUSED", containerPath, why };
}

/** The name resolution files, as pairs of target and source. */
function hostFiles(
  spec: ContainerSpec,
  folder: string,
): Result<readonly (readonly [string, string])[], LaunchError> {
  const { hostname: own, network, image } = spec;
  if (network?.prepared !== undefined) return ok(network.prepared.files);
  const paths = ["/etc/resolv.conf", "/etc/hosts", "/etc/hostname"].filter(existsSync);
  const files = new Map(paths.map((path) => [path, realpathSync(path)]));
  const added = hostsLines(image?.overrides);
  const hostname = own ?? machineName();
  return tryFile("write to", folder, () => {
    const read = (path: string): string => (files.has(path) ? readFileSync(path, "utf8") : "");
    const copies = new Map<string, string>();
    // It may write to these files, so it must not get the machine's.
    if (isAsInDocker(spec)) {
      for (const path of paths) copies.set(path, read(path));
      copies.set("/etc/hostname", `${hostname}\n`);
    }
    if (own !== undefined || added !== "") {
      copies.set("/etc/hosts", `${read("/etc/hosts").trimEnd()}\n127.0.0.1 ${hostname}\n${added}`);
      copies.set("/etc/hostname", `${hostname}\n`);
    }
    for (const [path, content] of copies) {
      const copy = join(folder, basename(path));
      writeFileSync(copy, content);
      // Override the agent's umask.
      chmodSync(copy, 0o644);
      files.set(path, copy);
    }
    return [...files];
  });
}
