/** The distribution's packages that an agent uses. Messages call them by Debian's names. */

export interface Distribution {
  /** Matches a line of /etc/os-release, in JavaScript and in `grep -E`. */
  readonly pattern: string;
  readonly manager: "apt-get" | "dnf";
  /** Its own packages, where they differ, as words for a shell. Empty if it has none that works. */
  readonly names: Readonly<Record<string, string>>;
  /** Clauses that say where to get what its own repositories lack. */
  readonly notes: Readonly<Record<string, string>>;
}

const DEBIAN_NAMES = { "crun or runc": "crun", "kernel-modules-extra": "" };

const RED_HAT_NAMES = {
  bsdutils: "util-linux",
  conntrack: "conntrack-tools",
  "crun or runc": "crun",
  iproute2: "iproute iproute-tc",
  iptables: "iptables-nft",
  // Without the version, dnf chooses the modules of the newest kernel.
  "kernel-modules-extra": "kernel-modules-extra-$(uname -r)",
  "perl-base": "perl-interpreter",
  "util-linux-extra": "util-linux",
  "xz-utils": "xz",
};

const RHEL = {
  manager: "dnf",
  names: { ...RED_HAT_NAMES, "wireguard-go": "" },
  notes: {
    restic: "restic is in EPEL, so enable that first (https://docs.fedoraproject.org/en-US/epel/)",
    "wireguard-go": "RHEL has no wireguard-go, so use the kernel of RHEL 9 or newer",
  },
} as const;

/** restic opens the repositories that later releases create since this version. */
export const RESTIC_VERSION_MIN = "0.14";
export const NEWER_RESTIC =
  `download restic ${RESTIC_VERSION_MIN} or newer from https://github.com/restic/restic/releases, ` +
  "unpack it with bunzip2, and install it as the executable /usr/local/bin/restic";

/** The first match counts. */
export const DISTRIBUTIONS: readonly Distribution[] = [
  {
    pattern: "^UBUNTU_CODENAME=(focal|jammy)",
    manager: "apt-get",
    names: { ...DEBIAN_NAMES, "crun or runc": "runc", crun: "", restic: "" },
    notes: {
      crun: "this Ubuntu's crun is too old, so download it from https://github.com/containers/crun/releases as the executable /usr/bin/crun",
      restic: `this Ubuntu's restic is too old, so ${NEWER_RESTIC}`,
    },
  },
  { pattern: "^ID(_LIKE)?=.*(debian|ubuntu)", manager: "apt-get", names: DEBIAN_NAMES, notes: {} },
  {
    pattern: '^ID="?fedora',
    manager: "dnf",
    names: { ...RED_HAT_NAMES, bsdutils: "util-linux-script" },
    notes: {},
  },
  {
    ...RHEL,
    pattern: "^PLATFORM_ID=.*:el1[0-9]",
    names: { ...RHEL.names, "containernetworking-plugins": "" },
    notes: {
      ...RHEL.notes,
      "containernetworking-plugins":
        "RHEL 10 has no CNI plugins, so unpack them from https://github.com/containernetworking/plugins/releases into /opt/cni/bin",
    },
  },
  { ...RHEL, pattern: "^ID(_LIKE)?=.*(rhel|fedora)" },
];

/**
 * What the agent's features need, each with a program that it provides. The installer also looks
 * for an OCI runtime and for kernel modules.
 */
export const FEATURE_PACKAGES = [
  { name: "bsdutils", program: "script" },
  { name: "bzip2", program: "bzip2" },
  { name: "conntrack", program: "conntrack" },
  { name: "containernetworking-plugins", program: "portmap" },
  { name: "gzip", program: "gzip" },
  { name: "iproute2", program: "ip" },
  { name: "iproute2", program: "tc" },
  { name: "iptables", program: "iptables" },
  { name: "perl-base", program: "perl" },
  { name: "restic", program: "restic" },
  { name: "tar", program: "tar" },
  { name: "unzip", program: "unzip" },
  { name: "util-linux", program: "setpriv" },
  { name: "wireguard-tools", program: "wg" },
  { name: "xz-utils", program: "xz" },
  { name: "zstd", program: "zstd" },
] as const;

/** Where the CNI plugins are: the upstream release's directory, Debian's and Fedora's. */
export const DEFAULT_PLUGIN_DIRECTORIES = ["/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"];
