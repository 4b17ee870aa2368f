/**
 * The seccomp filter of Docker's defaults, in the OCI's form. It allows the system calls of
 * `system-calls.ts`, except those below, so check new names there against Docker's profile. Pure.
 * Source: Docker's documentation (engine/security/seccomp), and moby/profiles.
 */
import type { CapabilityName } from "../../containerizer.ts";
import { type Architecture, systemCalls, THIRTY_TWO_BIT_CALLS } from "../seccomp/system-calls.ts";

interface OciRule {
  readonly names: readonly string[];
  readonly action: "SCMP_ACT_ALLOW" | "SCMP_ACT_ERRNO";
  readonly errnoRet?: number;
  readonly args?: readonly OciTest[];
}

interface OciTest {
  readonly index: 0;
  readonly op: `SCMP_CMP_${"LT" | "EQ" | "GT" | "MASKED_EQ"}`;
  readonly value: number;
  readonly valueTwo?: number;
}

export interface OciFilter {
  readonly defaultAction: OciRule["action"];
  readonly defaultErrnoRet: number;
  readonly architectures: readonly string[];
  readonly syscalls: readonly OciRule[];
}

/** They are obsolete, reach beyond a container, or have often had vulnerabilities. */
const NEVER = `_sysctl add_key afs_syscall create_module get_kernel_syms getpmsg io_uring_enter
  io_uring_register io_uring_setup kexec_file_load kexec_load keyctl migrate_pages move_pages
  nfsservctl pivot_root putpmsg query_module request_key security swapoff swapon sysfs tuxcall uselib
  userfaultfd ustat vserver`;

/** Each is allowed for a container with one of the capabilities that list it. */
const WITH_CAPABILITY: { readonly [C in CapabilityName]?: string } = {
  BPF: "bpf",
  DAC_READ_SEARCH: "open_by_handle_at",
  PERFMON: "perf_event_open",
  SYSLOG: "syslog",
  SYS_ADMIN: `bpf clone clone3 fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie
    lsm_get_self_attr lsm_list_modules lsm_set_self_attr mount mount_setattr move_mount open_tree
    open_tree_attr perf_event_open quotactl quotactl_fd setdomainname sethostname setns syslog umount
    umount2 unshare`,
  SYS_BOOT: "reboot",
  SYS_CHROOT: "chroot",
  SYS_MODULE: "delete_module finit_module init_module",
  SYS_NICE: "get_mempolicy mbind set_mempolicy set_mempolicy_home_node",
  SYS_PACCT: "acct",
  SYS_PTRACE: "kcmp pidfd_getfd process_madvise",
  SYS_RAWIO: "ioperm iopl",
  SYS_TIME: "clock_settime clock_settime64 settimeofday stime",
  SYS_TTY_CONFIG: "vhangup",
};

const ARCHITECTURES: { readonly [A in Architecture]: readonly string[] } = {
  x64: ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"],
  arm64: ["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"],
};

const [EPERM, ENOSYS] = [1, 38];
const ALLOW = { action: "SCMP_ACT_ALLOW" } as const;
const DENY = { action: "SCMP_ACT_ERRNO", errnoRet: EPERM } as const;
const [AF_ALG, AF_VSOCK] = [38, 40];
/** Linux, 32-bit Linux, both with the version number 2.6, and the query. */
const PERSONALITIES = [0, 0x8, 0x20000, 0x20008, 0xffffffff];
/** CLONE_NEWNS, and CLONE_NEWCGROUP to CLONE_NEWNET. */
const NAMESPACE_FLAGS = [17, 25, 26, 27, 28, 29, 30].map((bit) => 2 ** bit);

export function defaultFilter(
  architecture: Architecture,
  capabilities: readonly CapabilityName[],
): OciFilter {
  const granted = namesIn(capabilities.map((name) => WITH_CAPABILITY[name] ?? ""));
  const denied = namesIn([NEVER, ...Object.values(WITH_CAPABILITY)]).filter(
    (name) => !granted.includes(name),
  );
  const special = new Set([...denied, "socket", "personality"]);
  const known = new Set([...systemCalls[architecture].keys(), ...THIRTY_TWO_BIT_CALLS, ...granted]);
  const mask = NAMESPACE_FLAGS.reduce((sum, flag) => sum + flag);
  const clones = [
    when(ALLOW, "clone", { op: "SCMP_CMP_MASKED_EQ", value: mask, valueTwo: 0 }),
    ...NAMESPACE_FLAGS.map((flag) =>
      when(DENY, "clone", { op: "SCMP_CMP_MASKED_EQ", value: flag, valueTwo: flag }),
    ),
  ];
  return {
    // The C library falls back to an older call only after ENOSYS. It needs that for clone3, whose
    // flags no filter can read, and for the calls that the machine's libseccomp does not know yet.
    defaultAction: "SCMP_ACT_ERRNO",
    defaultErrnoRet: ENOSYS,
    architectures: ARCHITECTURES[architecture],
    syscalls: [
      { ...ALLOW, names: [...known].filter((name) => !special.has(name)) },
      { ...DENY, names: denied.filter((name) => !name.startsWith("clone")) },
      ...(denied.includes("clone") ? clones : []),
      when(ALLOW, "socket", { op: "SCMP_CMP_LT", value: AF_ALG }),
      when(ALLOW, "socket", { op: "SCMP_CMP_EQ", value: AF_ALG + 1 }),
      when(ALLOW, "socket", { op: "SCMP_CMP_GT", value: AF_VSOCK }),
      ...[AF_ALG, AF_VSOCK].map((value) => when(DENY, "socket", { op: "SCMP_CMP_EQ", value })),
      ...PERSONALITIES.map((value) => when(ALLOW, "personality", { op: "SCMP_CMP_EQ", value })),
    ],
  };
}

/** A rule that tests the call's first argument. */
function when(action: Omit<OciRule, "names">, name: string, test: Omit<OciTest, "index">): OciRule {
  return { ...action, names: [name], args: [{ index: 0, ...test }] };
}

function namesIn(lists: readonly string[]): readonly string[] {
  return [...new Set(lists.join(" ").split(/\s+/).filter(Boolean))];
}
