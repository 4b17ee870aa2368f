/** The agent's options for containers, and the rules for combining them. */

import { err, ok, type Result } from "../../worker/std/result.ts";
import type { ContainerizerName } from "../containerizer/composing.ts";
import type { SeccompOptions, UserRange } from "../containerizer/containerizer.ts";
import type { ImageSource } from "../containerizer/images/options.ts";
import { type MesosContainerizerKind, mesosContainerizerKinds } from "../containerizer/index.ts";
import type { Isolator } from "../containerizer/isolators.ts";
import type { NetworkOptions } from "../containerizer/network/options.ts";
import type { GivenOptions } from "./sources.ts";
import type { OptionName } from "./table.ts";
import { readJsonFile } from "./text-files.ts";
import { commaList } from "./values.ts";

/** What chose the containerizer: its name, `--isolation`, or the agent's privileges. */
export type ContainerizerReason = "NAMED" | "ISOLATION" | "ROOT" | "NOT_ROOT";

export interface ContainerizerChoice {
  /** What runs containers that are not Docker's. */
  readonly kind: MesosContainerizerKind;
  readonly reason: ContainerizerReason;
}

/**
 * Defaults to cgroups if the agent has the privileges. If that fails at start-up, there is no
 * fallback. `--isolation` also selects one: a list of only posix/… entries means no isolation.
 */
export function readContainerizer(
  given: GivenOptions,
  { isolation }: IsolationOptions,
  { isRoot }: { readonly isRoot: boolean },
): Result<ContainerizerChoice, string> {
  const text = given.text("containerizer");
  if (text === undefined) return ok(choiceWithoutName(isolation, isRoot));
  const kind = mesosContainerizerKinds.find((name) => name === text);
  const label = given.label("containerizer");
  if (kind === undefined) {
    return err(`${label} '${text}' is unknown; choose ${mesosContainerizerKinds.join(" or ")}`);
  }
  const [asked] = isolation ?? [];
  if (kind === "process" && asked !== undefined) {
    return err(
      `${given.label("isolation")} asks for ${asked}, and ${label} process provides no isolation; ` +
        "remove one of the two options",
    );
  }
  return ok({ kind, reason: "NAMED" });
}

/** Docker's containers would not be subject to these. */
const RESTRICTIONS = ["isolation", "allowed-capabilities", "seccomp-profile-name"] as const;

/** An operator who has restricted what tasks may do must ask for Docker by name. */
export function looksForDocker(given: GivenOptions): boolean {
  const isNamed = (name: OptionName): boolean => given.text(name) !== undefined;
  const hasNoImages = given.text("image-providers")?.toUpperCase() === "NONE";
  return !isNamed("containerizers") && !RESTRICTIONS.some(isNamed) && !hasNoImages;
}

/** Options that the process containerizer would leave without effect. */
const NEEDS_BOUNDS = ["enforce-container-disk-quota", "cgroups-enable-cfs"] as const;

/** The error for a requested limit that no containerizer would enforce, if any. */
export function unboundedOption(
  given: GivenOptions,
  kind: MesosContainerizerKind,
  names: readonly ContainerizerName[],
): string | undefined {
  const asked = NEEDS_BOUNDS.find((name) => given.has(name));
  if (asked === undefined || kind !== "process" || names.includes("docker")) return undefined;
  return (
    `${given.label(asked)} requires a containerizer that enforces resource limits: start the agent as root with ` +
    "--containerizer cgroups, or remove the option"
  );
}

function choiceWithoutName(
  isolation: IsolationOptions["isolation"],
  isRoot: boolean,
): ContainerizerChoice {
  if (isolation !== undefined) {
    return { kind: isolation.size === 0 ? "process" : "cgroups", reason: "ISOLATION" };
  }
  return isRoot ? { kind: "cgroups", reason: "ROOT" } : { kind: "process", reason: "NOT_ROOT" };
}

/** Like "cgroups, as the agent runs as root". */
export function describeChoice({ kind, reason }: ContainerizerChoice): string {
  return {
    NAMED: kind,
    ISOLATION: `${kind}, required by --isolation`,
    ROOT: `${kind}, because the agent runs as root`,
    NOT_ROOT: `${kind} (no isolation), because the agent does not run as root`,
  }[reason];
}

/** Options for the images of the cgroups containerizer. */
export function readImageOptions(given: GivenOptions) {
  const defaultSource: ImageSource = { kind: "REGISTRY", url: undefined };
  return {
    isEnabled: given.value("image-providers") && given.value("image-provisioner-backend"),
    source: given.value("docker-registry") ?? defaultSource,
    runtimeChoice: given.value("oci-runtime"),
    storeDirectory: given.value("docker-store-dir"),
    collection: given.value("image-gc-config"),
  };
}

export function readNetworkOptions(given: GivenOptions): NetworkOptions {
  return {
    configDirectory: given.value("network-cni-config-dir"),
    pluginDirectories: given.value("network-cni-plugins-dir"),
    bridgeSubnet: given.value("network-bridge-subnet"),
    bridgeMtu: given.value("network-bridge-mtu"),
    privateRange: given.value("network-private-range"),
    privateEndpoint: given.value("network-private-endpoint"),
    readJson: readJsonFile,
  };
}

type IsolationOptions = ReturnType<typeof readIsolationOptions>;

/** An undefined field means the default that the option's help describes. */
export function readIsolationOptions(given: GivenOptions) {
  return {
    isolation: readIsolation(given),
    allowedCapabilities: given.value("allowed-capabilities"),
    users: readUsers(given),
    seccomp: readSeccomp(given),
    disk: {
      everyMs: given.value("container-disk-watch-interval"),
      isEnforced: given.has("enforce-container-disk-quota"),
    },
    capsCpus: given.has("cgroups-enable-cfs"),
    gpuDevices: given.value("nvidia-gpu-devices"),
    gpuShares: given.value("shared-gpus"),
    deviceKinds: given.value("devices") ?? [],
  };
}

function readIsolation(given: GivenOptions): ReadonlySet<Isolator> | undefined {
  const isolators = given.value("isolation");
  const refuse = (problem: string) => given.refuse("isolation", problem);
  if (isolators?.has("disk/du") === false && given.has("enforce-container-disk-quota")) {
    return refuse(
      "does not include disk/du, which --enforce-container-disk-quota needs; add disk/du",
    );
  }
  if (isolators?.has("linux/seccomp") && given.text("seccomp-config-dir") === undefined) {
    return refuse(
      "has linux/seccomp, which needs --seccomp-config-dir; set it to the directory of seccomp profiles",
    );
  }
  return isolators;
}

function readUsers(given: GivenOptions): UserRange | undefined {
  const ids = "user-namespace-ids";
  const isWanted = commaList(given.text("isolation") ?? "").includes("namespaces/user");
  const hasIds = given.text(ids) !== undefined;
  if (isWanted === hasIds) return given.value(ids);
  return isWanted
    ? given.refuse("isolation", `has namespaces/user, which needs --${ids} FROM:COUNT`)
    : given.refuse(ids, "requires namespaces/user in --isolation; add that isolator");
}

function readSeccomp(given: GivenOptions): SeccompOptions | undefined {
  const configDirectory = given.value("seccomp-config-dir");
  const name = given.text("seccomp-profile-name");
  if (name === undefined) return configDirectory === undefined ? undefined : { configDirectory };
  const needs = (what: string) => given.refuse("seccomp-profile-name", `'${name}' needs ${what}`);
  if (configDirectory === undefined)
    return needs("--seccomp-config-dir, the directory that contains the profile");
  const isolation = given.text("isolation");
  if (isolation !== undefined && !commaList(isolation).includes("linux/seccomp")) {
    return needs("linux/seccomp in --isolation; add it");
  }
  return { configDirectory, defaultProfile: name };
}
