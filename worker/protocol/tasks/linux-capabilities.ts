/** The names of capabilities(7), as Mesos writes them. */

import type * as mesos from "../v1/mesos.ts";

/**
 * Enough for programs that start as root and switch user. Not enough to mount, trace, create
 * devices or sniff: the network is the host's, and agents and executors authenticate over it.
 */
export const DEFAULT_CAPABILITIES: readonly Exclude<mesos.CapabilityInfoCapability, "UNKNOWN">[] = [
  ...(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID"] as const),
  ...(["SETPCAP", "NET_BIND_SERVICE", "SYS_CHROOT", "AUDIT_WRITE", "SETFCAP"] as const),
];

/** In the kernel's order: the index is the number. */
export const capabilityNames: typeof DEFAULT_CAPABILITIES = [
  ...(["CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "KILL"] as const),
  ...(["SETGID", "SETUID", "SETPCAP", "LINUX_IMMUTABLE", "NET_BIND_SERVICE"] as const),
  ...(["NET_BROADCAST", "NET_ADMIN", "NET_RAW", "IPC_LOCK", "IPC_OWNER", "SYS_MODULE"] as const),
  ...(["SYS_RAWIO", "SYS_CHROOT", "SYS_PTRACE", "SYS_PACCT", "SYS_ADMIN", "SYS_BOOT"] as const),
  ...(["SYS_NICE", "SYS_RESOURCE", "SYS_TIME", "SYS_TTY_CONFIG", "MKNOD", "LEASE"] as const),
  ...(["AUDIT_WRITE", "AUDIT_CONTROL", "SETFCAP", "MAC_OVERRIDE", "MAC_ADMIN"] as const),
  ...(["SYSLOG", "WAKE_ALARM", "BLOCK_SUSPEND", "AUDIT_READ", "PERFMON", "BPF"] as const),
  "CHECKPOINT_RESTORE",
];
