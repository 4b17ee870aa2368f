/** What a container that an OCI runtime starts may do. Pure. */
import { DOCKER_CAPABILITIES } from "../../../../worker/protocol/docker/docker-defaults.ts";
import {
  capabilityNames,
  DEFAULT_CAPABILITIES,
  forbiddenDefault,
} from "../../../../worker/protocol/tasks/isolation.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { CapabilityName, ContainerSpec, LaunchError } from "../../containerizer.ts";
import { capabilityProblem, possibleCapabilities } from "../space/privileges.ts";

export interface Rights {
  readonly hasDockerDefaults: boolean;
  readonly isPrivileged: boolean;
  /** All that its processes can ever acquire. */
  readonly bounding: readonly CapabilityName[];
  /** Those of a user other than root. */
  readonly ambient: readonly CapabilityName[];
  readonly noNewPrivileges: boolean;
  /** Parts of /proc and /sys are hidden. Unless it has another, it also gets the default filter. */
  readonly hasMasks: boolean;
}

export interface RightsPolicy {
  /** The operator's `--allowed-capabilities`, if that is set. */
  readonly allowed: readonly CapabilityName[] | undefined;
  readonly allowsPrivileged: boolean;
  /** The isolator linux/nnp is off, is on by default, or is named in `--isolation`. */
  readonly noNewPrivileges: "OFF" | "DEFAULT" | "NAMED";
  /** The agent's own bounding set. */
  readonly available: readonly CapabilityName[];
}

export function rightsOf(spec: ContainerSpec, policy: RightsPolicy): Result<Rights, LaunchError> {
  const defaults = spec.image?.overrides?.dockerDefaults;
  const isConfined = spec.confinement !== undefined;
  const isPrivileged = defaults?.isPrivileged === true;
  const forbidden = defaults && isConfined ? forbiddenDefault(defaults) : undefined;
  if (forbidden) return err({ code: "FORBIDDEN", why: `${forbidden}; remove it from the task` });
  const weakens = isPrivileged ? "privileged mode" : defaults?.devices[0]?.hostPath;
  if (weakens !== undefined && !policy.allowsPrivileged) {
    const why = "start the agent with --docker-allow-privileged";
    return err({ code: "NOT_SUPPORTED", what: weakens, why });
  }
  const isRoot = (spec.root?.account?.userId ?? 0) === 0;
  const facts = { ...capabilitiesOf(spec, policy), isRoot };
  const why = capabilityProblem(facts);
  if (why !== undefined) return err({ code: "NOT_SUPPORTED", what: "capabilities", why });
  const isAvailable = (name: CapabilityName): boolean => policy.available.includes(name);
  const isDockers = defaults !== undefined && !isConfined && policy.noNewPrivileges !== "NAMED";
  return ok({
    hasDockerDefaults: defaults !== undefined,
    isPrivileged,
    bounding: possibleCapabilities(facts).filter(isAvailable),
    ambient: isRoot ? [] : (facts.asked?.effective ?? []).filter(isAvailable),
    noNewPrivileges:
      defaults?.noNewPrivileges === true || (!isDockers && policy.noNewPrivileges !== "OFF"),
    hasMasks: !isPrivileged && (defaults !== undefined || isConfined),
  });
}

function capabilitiesOf(
  { image, confinement, capabilities: asked, network }: ContainerSpec,
  policy: RightsPolicy,
): { allowed: readonly CapabilityName[]; asked: ContainerSpec["capabilities"] } {
  const defaults = image?.overrides?.dockerDefaults;
  const { allowed: named = DEFAULT_CAPABILITIES } = policy;
  // What the operator allows beyond the default is not for tenants.
  if (confinement)
    return { allowed: named.filter((it) => DEFAULT_CAPABILITIES.includes(it)), asked };
  if (defaults === undefined) return { allowed: named, asked };
  if (defaults.isPrivileged) return { allowed: capabilityNames, asked: undefined };
  const { allowed = DOCKER_CAPABILITIES } = policy;
  const usual = DOCKER_CAPABILITIES.filter((name) => allowed.includes(name));
  const added = usual.filter(
    (name) =>
      !DEFAULT_CAPABILITIES.includes(name) &&
      !defaults.droppedCapabilities.some((it) => it === name || it === "ALL") &&
      // Raw packets must not reach the other projects on its bridge.
      (name !== "NET_RAW" || network === undefined || network.prepared?.isGuarded === true),
  );
  const own = asked?.bounding ?? usual.filter((name) => DEFAULT_CAPABILITIES.includes(name));
  return {
    allowed: policy.allowsPrivileged ? capabilityNames : allowed,
    asked: { ...asked, bounding: [...new Set([...own, ...added])] },
  };
}
