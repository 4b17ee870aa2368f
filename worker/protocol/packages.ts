/** The distribution's packages that an agent uses. They go by Debian's names everywhere. */

/** Red Hat's names, where they differ. */
export const RED_HAT_NAMES: Readonly<Record<string, string>> = {
  bsdutils: "util-linux",
  conntrack: "conntrack-tools",
  iproute2: "iproute",
  iptables: "iptables-nft",
  "perl-base": "perl-interpreter",
  "xz-utils": "xz",
};

/** What projects, the private network and backups need, each with a program that it provides. */
export const FEATURE_PACKAGES = [
  { name: "conntrack", program: "conntrack" },
  { name: "containernetworking-plugins", program: "portmap" },
  { name: "crun", program: "crun" },
  { name: "iproute2", program: "ip" },
  { name: "iptables", program: "iptables" },
  { name: "restic", program: "restic" },
  { name: "wireguard-tools", program: "wg" },
] as const;

/** Where the CNI plugins are: the upstream release's directory, Debian's and Fedora's. */
export const DEFAULT_PLUGIN_DIRECTORIES = ["/opt/cni/bin", "/usr/lib/cni", "/usr/libexec/cni"];
