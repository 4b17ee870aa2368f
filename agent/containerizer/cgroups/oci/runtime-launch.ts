/**
 * Prepares the start of a container, or of a command in one, by an OCI runtime.
 *
 * A container's configuration has its secrets, so it stays off the disk. It is in the *bundle*, a
 * tmpfs in the supervisor's mount namespace, together with the runtime's state. Both vanish with
 * the container, and nothing needs `runtime delete`.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { capabilityNames } from "../../../../worker/protocol/tasks/isolation.ts";
import { defined } from "../../../../worker/std/assert.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { ignoreErrors, tryFile, writePrivate } from "../../../system/files.ts";
import { deleteFile } from "../../../system/quick-delete.ts";
import type {
  CapabilityName,
  ContainerizerOptions,
  ContainerSpec,
  LaunchError,
  ProcessLimit,
  RootFileSystem,
} from "../../containerizer.ts";
import type { OciRuntime } from "../../images/spec.ts";
import { processLimitsOf } from "../../supervisor/command-line.ts";
import type { Confined, Setup } from "../../supervisor/isolation.ts";
import { openFilesLimit } from "../../supervisor/open-files.ts";
import { BOX_FOLDERS, rootOf } from "../../supervisor/root-change.ts";
import type { RuntimeCall } from "../../supervisor/waiter.ts";
import type { CgroupVersion } from "../cgroup-file.ts";
import { parseMounts } from "../hierarchy.ts";
import { architectureHere, compiledFilter } from "../seccomp/filters.ts";
import { systemCalls } from "../seccomp/system-calls.ts";
import { hookCommand } from "../space/cdi-edits.ts";
import { line } from "../space/mount-table.ts";
import {
  type NewContainer,
  rootPlanOf,
  type SpaceContext,
  usesHostIpc,
} from "../space/new-space.ts";
import { readOnlyHook, setupForRuntime } from "../space/root-space.ts";
import { type ContainerPlan, ociConfig, ociProcess, ociText } from "./config.ts";
import { ociDevices } from "./devices.ts";
import { FilterCache } from "./filter-cache.ts";
import { type Rights, type RightsPolicy, rightsOf } from "./rights.ts";

export type RuntimeRoot = RootFileSystem & { readonly runtime: OciRuntime };

type Recorded = Pick<NewContainer, "spec" | "record">;

export interface RuntimeContainer extends NewContainer {
  readonly root: RuntimeRoot;
  /** The cgroup of its processes. `isLeaf`: the limits are on its parent. */
  readonly cgroup: { readonly name: string; readonly isLeaf: boolean };
  readonly oomScoreAdjust: number;
}

/** Within its bundle, every container has this name. */
const NAME = "container";
/** What its nested containers inherit. */
const INHERITED_FILE = "inherited.json";
const DOCKER_UMASK = 0o022;
/** As in Docker, every user may ping. */
const PING_GROUPS = { name: "net.ipv4.ping_group_range", value: "0 2147483647" };

interface Inherited {
  readonly rights: Rights;
  readonly limits: readonly { name: string; amounts?: { soft: string; hard: string } }[];
  readonly oomScoreAdjust: number;
}

export class RuntimeLaunches {
  readonly #space: SpaceContext;
  readonly #version: CgroupVersion;
  readonly #policy: RightsPolicy;
  readonly #openFiles = openFilesLimit();
  readonly #umask = Number.parseInt(ownStatus("Umask") ?? "022", 8);
  /** On a hybrid host, the unused cgroup v2 mounts. */
  readonly #unified: readonly string[];
  /** The configuration of each nested container, in its parent's bundle. */
  readonly #processFiles = new Map<string, string>();
  readonly #filters: FilterCache;

  constructor(space: SpaceContext, version: CgroupVersion, options: ContainerizerOptions) {
    const [hasNnp, isNamed] = [space.facts.isolators.has("linux/nnp"), options.isolation];
    const mounts = parseMounts(readFileSync("/proc/self/mountinfo", "utf8"));
    this.#space = space;
    this.#version = version;
    this.#filters = new FilterCache(options.log);
    this.#unified = mounts.flatMap((it) =>
      version === 1 && it.type === "cgroup2" ? it.directory : [],
    );
    this.#policy = {
      allowed: options.allowedCapabilities,
      allowsPrivileged: options.docker?.allowPrivileged === true,
      noNewPrivileges: hasNnp ? (isNamed ? "NAMED" : "DEFAULT") : "OFF",
      available: ownCapabilities(),
    };
  }

  /**
   * Programs look for their limits in their own cgroup, so with Docker's defaults there is no leaf.
   * The default filter keeps the container from mounting that cgroup (see `LEAF`).
   */
  needsLeaf({ image, confinement, seccomp }: ContainerSpec): boolean {
    const hasOtherFilter = (seccomp ?? this.#space.seccomp?.defaultProfile) !== undefined;
    const isUnbound = confinement !== undefined && hasOtherFilter;
    return image?.overrides?.dockerDefaults === undefined || isUnbound;
  }

  start(container: RuntimeContainer): Result<{ setup: Setup; call: RuntimeCall }, LaunchError> {
    const { spec, root } = container;
    const plan = this.#plan(container);
    if (!plan.ok) return plan;
    const sysctls = this.#sysctls(spec);
    if (!sysctls.ok) return sysctls;
    const setup = setupForRuntime(rootPlanOf(this.#space, container, root));
    if (!setup.ok) return setup;
    const bundle = bundleOf(root);
    const { rights, limits, oomScoreAdjust, pidNamespace } = plan.value;
    const inherited = JSON.stringify({ rights, limits, oomScoreAdjust }, (_key, value) =>
      typeof value === "bigint" ? String(value) : value,
    );
    const files = [
      ...sysctls.value,
      { path: join(bundle, "config.json"), content: ociText(ociConfig(plan.value)) },
      { path: join(bundle, INHERITED_FILE), content: inherited },
    ];
    const mounts = [
      setup.value.mounts,
      line("rimrock-bundle", bundle, "tmpfs", "mode=700"),
      // crun rejects a hybrid host, and runc would leave a cgroup there. crun writes to the cover.
      ...this.#unified.map((path) => line("rimrock", path, "tmpfs", "size=64k")),
    ].join("");
    const defaults = spec.image?.overrides?.dockerDefaults;
    const call: RuntimeCall = {
      ...this.#call(container, root, ["run", "--bundle", bundle]),
      initLink: pidNamespace === initLinkOf(root) ? pidNamespace : undefined,
      umask: plan.value.umask,
      initStays: defaults === undefined,
      emptyInput: defaults?.hasInput || defaults?.hasTerminal ? "OPEN" : undefined,
    };
    return ok({ setup: { ...setup.value, mounts, files }, call });
  }

  /** The nested container's cgroup must be a child of its parent's processes' cgroup. */
  enter(outer: Confined, nested: Recorded, root: RuntimeRoot): Result<RuntimeCall, LaunchError> {
    const { spec } = nested;
    const { containerId: id } = spec;
    const seen = `/proc/${outer.started?.supervisor.pid}/root${bundleOf(root)}`;
    const read = tryFile("read", INHERITED_FILE, (): Inherited => {
      return JSON.parse(readFileSync(join(seen, INHERITED_FILE), "utf8"));
    });
    if (!read.ok && read.error.errno === "ENOENT")
      return err({ code: "CONTAINER_NOT_RUNNING", containerId: outer.containerId });
    if (!read.ok) return read;
    const { oomScoreAdjust, rights: parents, limits: inherited } = read.value;
    // As with `docker exec`, it has the container's rights and limits.
    const isHeir = parents.hasDockerDefaults;
    const rights = isHeir && !spec.capabilities ? ok(parents) : rightsOf(spec, this.#policy);
    if (!rights.ok) return rights;
    const limits =
      isHeir && !spec.processLimits
        ? inherited.map(({ name, amounts: it }) => {
            return { name, amounts: it && { soft: BigInt(it.soft), hard: BigInt(it.hard) } };
          })
        : this.#limits(spec);
    const umask = isHeir ? DOCKER_UMASK : this.#umask;
    const process = ociProcess({
      spec,
      root,
      rights: rights.value,
      limits,
      oomScoreAdjust,
      umask,
    });
    const name = `process-${id}.json`;
    this.#processFiles.set(id, join(seen, name));
    const written = writePrivate(join(seen, name), ociText(process));
    if (!written.ok) return written;
    const terminal = spec.terminal === undefined ? [] : ["--tty"];
    const options = ["--process", join(bundleOf(root), name), "--cgroup", id, ...terminal];
    return ok({ ...this.#call(nested, root, ["exec", ...options]), umask, emptyInput: "ENDED" });
  }

  release(id: string): void {
    const path = this.#processFiles.get(id);
    if (path !== undefined) ignoreErrors(() => deleteFile(path));
    this.#processFiles.delete(id);
  }

  #plan(container: RuntimeContainer): Result<ContainerPlan, LaunchError> {
    const { spec, root, cgroup, groupProcess, oomScoreAdjust } = container;
    const { facts, runtimeDirectory } = this.#space;
    const defaults = spec.image?.overrides?.dockerDefaults;
    const rights = rightsOf(spec, this.#policy);
    if (!rights.ok) return rights;
    const filter = this.#filter(container, rights.value);
    if (!filter.ok) return filter;
    const devices = ociDevices(container.devices, defaults);
    if (!devices.ok) return devices;
    const { folder, own } = rootPlanOf(this.#space, container, root).sharedMemory;
    const initProgram = defaults?.hasInit && !groupProcess ? root.runtime.init : undefined;
    const isInit = defaults !== undefined && (!defaults.hasInit || initProgram !== undefined);
    const ownNamespace = isInit ? undefined : initLinkOf(root);
    const hostMounts = facts.systemMounts
      .map(({ path }) => path)
      .filter((path) => isWithin(path, "/sys/fs/cgroup") && !this.#unified.includes(path));
    const hooks = (spec.devices?.edits.hooks ?? []).map(hookCommand);
    const isReadOnly = spec.image?.overrides?.isReadOnly === true;
    // crun would make the root read-only before it runs the hooks.
    const last = isReadOnly && hooks.length > 0 ? [readOnlyHook(facts.mount, spec, root)] : [];
    return ok({
      spec,
      root,
      rootPath: rootOf(root),
      makesRootReadOnly: isReadOnly && last.length === 0,
      rights: rights.value,
      limits: this.#limits(spec),
      oomScoreAdjust,
      umask: defaults ? DOCKER_UMASK : this.#umask,
      initProgram,
      pidNamespace: groupProcess ? `/proc/${groupProcess.pid}/ns/pid` : ownNamespace,
      cgroup: {
        version: this.#version,
        name: cgroup.name,
        hostMounts: cgroup.isLeaf ? hostMounts : undefined,
      },
      devices: devices.value,
      restrictsDevices: defaults
        ? !defaults.isPrivileged
        : spec.confinement !== undefined || facts.isolators.has("cgroups/devices"),
      sharedMemory: { folder, bytes: own?.bytes },
      filter: filter.value,
      hooks: [...hooks, ...last],
      errorFile: join(runtimeDirectory, `${spec.containerId}.errors`),
    });
  }

  #filter(
    { spec, root }: RuntimeContainer,
    rights: Rights,
  ): Result<ContainerPlan["filter"], LaunchError> {
    if (spec.seccomp?.kind === "UNCONFINED" || rights.isPrivileged) return ok({ kind: "NONE" });
    const compiled = compiledFilter(this.#space.seccomp, spec, rights.bounding);
    if (!compiled.ok) return compiled;
    if (compiled.value !== undefined)
      return ok({ kind: "COMPILED", program: Buffer.from(compiled.value).toString("base64") });
    if (!rights.hasMasks) return ok({ kind: "NONE" });
    const { name, path } = root.runtime;
    const program =
      name === "crun" ? this.#filters.programFor(path, architecture(), rights.bounding) : undefined;
    return ok({ kind: "DEFAULT", architecture: architecture(), program });
  }

  /** Docker leaves the soft limit on open files as high as Node does. */
  #limits(spec: ContainerSpec): readonly ProcessLimit[] {
    const limits = processLimitsOf(spec);
    const { original, raised } = this.#openFiles ?? {};
    const usual = spec.image?.overrides?.dockerDefaults ? raised : original;
    if (usual === undefined || limits.some(({ name }) => name === "nofile")) return limits;
    return [...limits, { name: "nofile", amounts: usual }];
  }

  /** The command shell writes them, since a runtime takes its own namespaces for the host's. */
  #sysctls(spec: ContainerSpec): Result<NonNullable<Setup["files"]>, LaunchError> {
    const { sysctls } = spec.image?.overrides?.dockerDefaults ?? {};
    const ownsIpc = this.#space.facts.isolators.has("namespaces/ipc") && !usesHostIpc(spec);
    for (const { name } of sysctls ?? []) {
      const isNetwork = name.startsWith("net.");
      if (isNetwork ? spec.network !== undefined : ownsIpc) continue;
      const why = `it shares the machine's ${isNetwork ? "network" : "IPC namespace"}; set it there`;
      return err({ code: "NOT_SUPPORTED", what: `the sysctl ${name}`, why });
    }
    const all = sysctls === undefined ? [] : [...(spec.network ? [PING_GROUPS] : []), ...sysctls];
    return ok(
      all.map(({ name, value }) => {
        return { path: `/proc/sys/${name.replaceAll(".", "/")}`, content: value };
      }),
    );
  }

  #call(
    { spec, record }: Recorded,
    root: RuntimeRoot,
    action: readonly string[],
  ): Omit<RuntimeCall, "umask"> {
    const { path, perl } = root.runtime;
    const pidFile = `${record}.pid`;
    const log = ["--log", `${record}.errors`, "--log-format", "json"];
    const hash = createHash("sha256").update(spec.containerId).digest("hex");
    const consoleSocket = spec.terminal && `console-${hash}`;
    const terminal = consoleSocket ? ["--console-socket", consoleSocket] : [];
    const start = ["--detach", "--pid-file", pidFile, ...terminal, NAME];
    const bundle = bundleOf(root);
    const argv = [path, "--root", join(bundle, "state"), ...log, ...action, ...start];
    return { argv, perl, systemCalls: systemCalls[architecture()], bundle, pidFile, consoleSocket };
  }
}

function bundleOf({ folder }: RootFileSystem): string {
  return join(folder, BOX_FOLDERS.run);
}

function initLinkOf(root: RootFileSystem): string {
  return join(bundleOf(root), "pid-namespace");
}

function architecture(): NonNullable<ReturnType<typeof architectureHere>> {
  return defined(architectureHere(), "`findRuntime` has checked the architecture");
}

function ownCapabilities(): readonly CapabilityName[] {
  const bits = BigInt(`0x${ownStatus("CapBnd")}`);
  return capabilityNames.filter((_name, number) => (bits >> BigInt(number)) & 1n);
}

function ownStatus(field: string): string | undefined {
  const status = readFileSync("/proc/self/status", "utf8");
  return new RegExp(`^${field}:\\s*(\\w+)$`, "m").exec(status)?.[1];
}
