/** Reports every key of a Compose file that the converter does not read, so that none is lost. */

import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import type { Report } from "./model.ts";

/** Keys, separated by spaces, and the message. `*` is any name or index, and `.KEY` a service's. */
type Rules = readonly (readonly [keys: string, message: string])[];

/** Compose has applied or added these itself, or they ask for what happens anyway. */
const FULFILLED = `version *.*.name networks.*.driver=bridge volumes.*.driver=local .profiles .env_file
  .label_file .ports.*.mode .ports.*.name .volumes.*.bind.create_host_path .volumes.*.consistency
  .deploy.mode=replicated`;

const IGNORED: Rules = [
  [".logging .attach", "Rimrock keeps and rotates the output; read it with rimrock logs"],
  [".develop", "apply the file again after a change"],
  [".deploy.restart_policy", "restarts are delayed by x-rimrock.backoffSeconds"],
  [".deploy.update_config .deploy.rollback_config", "use x-rimrock.upgradeStrategy"],
  [".deploy.placement .deploy.mode .deploy.endpoint_mode", "use x-rimrock.constraints"],
  [".dns .dns_search .dns_opt", "containers use their agent's DNS settings"],
  [
    ".build.platforms .build.provenance .build.sbom",
    "one image is built, for the agents' platform",
  ],
  [".volumes.*.bind.selinux", "files are not relabeled for SELinux"],
  [".secrets.*.* .configs.*.*", "every user of the container can read the file"],
  [
    ".cpu_shares .cpu_count .cpu_percent .cpu_period .cpu_quota .cpuset .blkio_config " +
      ".mem_swappiness .memswap_limit .oom_kill_disable .oom_score_adj .storage_opt",
    "limit a service with cpus and mem_limit",
  ],
  [
    "*.*.labels .annotations .deploy.labels .ports.*.app_protocol .volumes.*.volume.labels",
    "only a service's labels are kept",
  ],
  [
    "networks.*.driver=overlay networks.*.driver_opts networks.*.ipam networks.*.attachable " +
      "networks.*.enable_ipv4 networks.*.enable_ipv6 .networks.*.priority .networks.*.gw_priority",
    "Rimrock sets up the networks, with IPv4",
  ],
];

const REJECTED: Rules = [
  [
    ".networks.*.ipv4_address .networks.*.ipv6_address .mac_address",
    "connect to the service by its name, which has a stable address",
  ],
  [
    "networks.*.external .external_links",
    "remove it, and reach other projects through their published ports; x-rimrock.hosts replaces a shared reverse proxy",
  ],
  ["networks.*.driver", "remove it, or use network_mode: host"],
  [
    "volumes.*.driver volumes.*.driver_opts",
    "mount the storage on the machines, and use its absolute path",
  ],
  ["configs.*.external", "use file or content"],
  [".volumes_from", "list the same named volume in both services"],
  [".post_start .pre_start .pre_stop", "run the command from the entrypoint, or as a step"],
  [
    ".runtime",
    "run this container in Docker, from a service file of its own (rimrock init service)",
  ],
];

/** `read` is what parsing has left of `given`. */
export function reportUnread(
  given: unknown,
  read: unknown,
  report: Report,
  path: readonly string[] = [],
): void {
  if (read === undefined && judge(path, given, report)) return;
  if (!isObject(given) && !Array.isArray(given)) return;
  for (const [key, value] of Object.entries(given))
    reportUnread(value, Object(read)[key], report, [...path, key]);
}

/** False if the value's own keys have to be judged one by one. */
function judge(path: readonly string[], value: unknown, report: Report): boolean {
  const matches = ([keys]: readonly string[]): boolean =>
    (keys ?? "").split(/\s+/).some((pattern) => isMatch(pattern, path, value));
  const isEmpty = !value || (typeof value === "object" && Object.keys(value).length === 0);
  const isExtension = /^x-(?!rimrock$)/.test(path.at(-1) ?? "");
  if (isEmpty || isExtension || matches([FULFILLED])) return true;
  const [ignored, rejected] = [IGNORED.find(matches)?.[1], REJECTED.find(matches)?.[1]];
  if (ignored !== undefined) report.warn(path.join("."), `has no effect: ${ignored}`);
  else if (rejected === undefined && isObject(value)) return false;
  else report.reject(path.join("."), `is not supported; ${rejected ?? "remove it"}`);
  return true;
}

/** A pattern also covers the keys below it. */
function isMatch(pattern: string, path: readonly string[], value: unknown): boolean {
  const [keys = "", wanted = value] = pattern.replace(/^\./, "services.*.").split("=");
  const names = keys.split(".");
  const isBelow = names.every((name, at) => name === path[at] || name === "*");
  return isBelow && names.length <= path.length && wanted === value;
}
