/**
 * Makes the configuration from which an OCI runtime starts a container. Pure.
 *
 * The runtime adds the system mounts and devices, enters the cgroup, and drops privileges. The
 * root file system, the volumes, the cgroup's limits and the network, IPC and UTS namespaces exist
 * before it runs. Sources: the OCI runtime specification, and moby's oci/defaults.go.
 */
import { posix } from "node:path";
import type { ContainerSpec, ProcessLimit, RootFileSystem } from "../../containerizer.ts";
import type { Hook } from "../../supervisor/isolation.ts";
import { CONTAINER_MARK } from "../../supervisor/process-table.ts";
import type { CgroupVersion } from "../cgroup-file.ts";
import type { Architecture } from "../seccomp/system-calls.ts";
import { defaultFilter } from "./default-filter.ts";
import type { Rights } from "./rights.ts";

export interface ProcessPlan {
  readonly spec: ContainerSpec;
  readonly root: RootFileSystem;
  readonly rights: Rights;
  readonly limits: readonly ProcessLimit[];
  readonly oomScoreAdjust: number;
  readonly umask: number;
  /** A program of the host that becomes PID 1 and starts the command. */
  readonly initProgram?: string;
}

export interface OciDevice {
  readonly path: string;
  readonly type: "b" | "c";
  readonly major: number;
  readonly minor: number;
  readonly fileMode: number;
  readonly uid: number;
  readonly gid: number;
  /** Some of the letters "rwm". */
  readonly access: string;
}

export interface ContainerPlan extends ProcessPlan {
  /** Where the root file system is mounted. */
  readonly rootPath: string;
  readonly makesRootReadOnly: boolean;
  /** An existing one. Default: a new one. */
  readonly pidNamespace: string | undefined;
  readonly cgroup: {
    readonly version: CgroupVersion;
    /** From the top of the hierarchy. */
    readonly name: string;
    /** The host's cgroup mounts, to be shown read-only. Default: only its own cgroup. */
    readonly hostMounts: readonly string[] | undefined;
  };
  readonly devices: readonly OciDevice[];
  /** It may open no device but those and the standard ones. */
  readonly restrictsDevices: boolean;
  /** /dev/shm: a directory of the host, or a tmpfs of this size. */
  readonly sharedMemory: { readonly folder?: string; readonly bytes?: number };
  /** COMPILED: one of the operator's profiles, as BPF in base64. Only crun accepts that. */
  readonly filter:
    | { readonly kind: "NONE" }
    | {
        readonly kind: "DEFAULT";
        readonly architecture: Architecture;
        readonly program?: string;
      }
    | { readonly kind: "COMPILED"; readonly program: string };
  readonly hooks: readonly Omit<Hook, "state">[];
  /** The runtime's log, which also gets the error of a hook. */
  readonly errorFile: string;
}

interface OciMount {
  readonly destination: string;
  readonly type: string;
  readonly source: string;
  readonly options: readonly string[];
}

const OCI_VERSION = "1.0.2";
const INIT_PATH = "/dev/init";
/** RLIM_INFINITY */
const UNLIMITED = 2n ** 64n - 1n;
const NO_PROGRAMS = ["nosuid", "noexec", "nodev"];
const TTY_GROUP = 5;

/** crun drops a hook's output. Arguments: its name, the file for its error, its argv. */
const HOOK_SCRIPT = `name=$1 errors=$2
shift 2
output=$("$@" 2>&1) && exit
echo "$name failed with status $?: $output" >>"$errors"
exit 1`;

/** Through these, root could change the whole machine. */
const READ_ONLY_PATHS = ["bus", "fs", "irq", "sys", "sysrq-trigger"].map((it) => `/proc/${it}`);
/** These reveal the machine's memory, keys, hardware, or the activity of other programs. */
const MASKED_PATHS = [
  ...["acpi", "asound", "interrupts", "kcore", "keys", "latency_stats", "sched_debug", "scsi"],
  ...["timer_list", "timer_stats"],
]
  .map((name) => `/proc/${name}`)
  .concat("/sys/firmware", "/sys/devices/virtual/powercap");

export function ociConfig(plan: ContainerPlan): object {
  const { rights, cgroup, filter, hooks, pidNamespace } = plan;
  const hasCgroupNamespace = cgroup.version === 2 && cgroup.hostMounts === undefined;
  const access = plan.devices.map(({ type, major, minor, access }) => {
    return { allow: true, type, major, minor, access };
  });
  return {
    ociVersion: OCI_VERSION,
    root: { path: plan.rootPath, readonly: plan.makesRootReadOnly },
    process: ociProcess(plan),
    mounts: [...systemMounts(plan), ...cgroupMounts(plan)],
    hooks: {
      createContainer: hooks.map(({ name, argv }) => {
        return {
          path: "/bin/sh",
          args: ["sh", "-c", HOOK_SCRIPT, "sh", name, plan.errorFile, ...argv],
        };
      }),
    },
    annotations: {
      // The default filter's rules stay too, for a crun that would ignore its compiled form.
      ...(filter.kind !== "NONE" &&
        filter.program && { "run.oci.seccomp_bpf_data": filter.program }),
    },
    linux: {
      namespaces: [
        { type: "mount" },
        { type: "pid", path: pidNamespace },
        ...(hasCgroupNamespace ? [{ type: "cgroup" }] : []),
      ],
      // What the host mounts below a volume later reaches the container, but nothing goes back.
      rootfsPropagation: "rslave",
      cgroupsPath: `/${cgroup.name}`,
      devices: plan.devices.map(({ access: _access, ...device }) => device),
      // The runtime adds the standard devices.
      resources: {
        devices: plan.restrictsDevices
          ? [{ allow: false, access: "rwm" }, ...access]
          : [{ allow: true, access: "rwm" }],
      },
      seccomp:
        filter.kind === "DEFAULT" ? defaultFilter(filter.architecture, rights.bounding) : undefined,
      maskedPaths: rights.hasMasks ? MASKED_PATHS : [],
      readonlyPaths: rights.isPrivileged ? [] : READ_ONLY_PATHS,
    },
  };
}

/** Also the whole configuration of a command that enters a running container. */
export function ociProcess(plan: ProcessPlan): object {
  const { spec, root, rights, limits, umask, initProgram } = plan;
  const { command, terminal, containerId } = spec;
  const { userId = 0, groupId = 0, supplementaryGroupIds = [] } = root.account ?? {};
  const groups = [...supplementaryGroupIds, ...(spec.groupIds ?? [])];
  const argv = command.shell
    ? ["/bin/sh", "-c", command.value]
    : [command.value, ...command.arguments.slice(1)];
  const environment = { ...spec.environment, [CONTAINER_MARK]: containerId };
  const named = (names: readonly string[]): string[] => names.map((name) => `CAP_${name}`);
  const [bounding, ambient] = [named(rights.bounding), named(rights.ambient)];
  const permitted = userId === 0 ? bounding : ambient;
  return {
    args: initProgram === undefined ? argv : [INIT_PATH, "--", ...argv],
    env: Object.entries(environment).map(([name, value]) => `${name}=${value}`),
    cwd: posix.resolve("/", root.workingDirectory),
    user: { uid: userId, gid: groupId, additionalGids: [...new Set(groups)], umask },
    terminal: terminal !== undefined,
    consoleSize: terminal && { height: terminal.rows, width: terminal.columns },
    capabilities: { bounding, permitted, effective: permitted, inheritable: ambient, ambient },
    noNewPrivileges: rights.noNewPrivileges,
    // As under Docker, a privileged container may load and enter profiles itself.
    apparmorProfile: rights.isPrivileged ? undefined : root.appArmorProfile,
    oomScoreAdj: plan.oomScoreAdjust,
    rlimits: limits.map(({ name, amounts = { soft: UNLIMITED, hard: UNLIMITED } }) => {
      return { type: `RLIMIT_${name.toUpperCase()}`, ...amounts };
    }),
  };
}

/** JSON.stringify has no 64-bit integers. Inside a string, the key's quotes would be escaped. */
export function ociText(config: object): string {
  return JSON.stringify(config, (_key, value) =>
    typeof value === "bigint" ? String(value) : value,
  ).replace(/([{,]"(?:soft|hard)":)"(\d+)"/g, "$1$2");
}

function systemMounts({ sharedMemory, rights, initProgram }: ContainerPlan): readonly OciMount[] {
  const { folder, bytes } = sharedMemory;
  const size = bytes === undefined ? [] : [`size=${bytes}`];
  const terminals = ["newinstance", "ptmxmode=0666", "mode=0620", `gid=${TTY_GROUP}`];
  const noPrograms = rights.hasDockerDefaults ? NO_PROGRAMS : ["nosuid", "nodev"];
  return [
    mount("/proc", "proc", NO_PROGRAMS),
    mount("/dev", "tmpfs", ["nosuid", "strictatime", "mode=755", "size=65536k"]),
    mount("/dev/pts", "devpts", ["nosuid", "noexec", ...terminals]),
    folder === undefined
      ? mount("/dev/shm", "tmpfs", [...noPrograms, "mode=1777", ...size])
      : bind(folder, "/dev/shm", "rw"),
    ...(rights.hasDockerDefaults ? [mount("/dev/mqueue", "mqueue", NO_PROGRAMS)] : []),
    ...(initProgram === undefined ? [] : [bind(initProgram, INIT_PATH, "ro")]),
    mount("/sys", "sysfs", [...NO_PROGRAMS, rights.isPrivileged ? "rw" : "ro"]),
  ];
}

function cgroupMounts({ cgroup: { hostMounts }, rights }: ContainerPlan): readonly OciMount[] {
  if (hostMounts !== undefined) return hostMounts.map((path) => bind(path, path, "ro"));
  return [mount("/sys/fs/cgroup", "cgroup", [...NO_PROGRAMS, rights.isPrivileged ? "rw" : "ro"])];
}

function mount(destination: string, type: string, options: readonly string[]): OciMount {
  return { destination, type, source: type, options };
}

/** Without the mounts below the source, which would stay writable. */
function bind(source: string, destination: string, mode: "ro" | "rw"): OciMount {
  return { destination, type: "bind", source, options: ["bind", "nosuid", "nodev", mode] };
}
