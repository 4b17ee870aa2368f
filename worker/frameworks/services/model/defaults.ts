/** The defaults of apps and pods that depend on other fields, on the tree, or on the dialect. */

import type {
  RimrockOptions,
  UnreachableStrategy,
  UpgradeStrategy,
} from "../../../protocol/services/policies.ts";
import { instancesOf, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Labels, Network } from "../../../protocol/services/task-fields.ts";
import { isOnPrivateNetwork } from "../../../protocol/tasks/networks.ts";
import { RESERVING_ROLE } from "../../../std/first-line.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { TASK_DEFAULTS } from "../../task/long-fields.ts";
import type { Dialect } from "../../task/schema.ts";
import { segmentsOf } from "./ids.ts";
import type { Place } from "./mounts.ts";
import type { Reading, Tree } from "./tree.ts";

const MARATHON_OPTIONS: RimrockOptions = {
  deadlineSeconds: 0,
  rollBack: true,
  canaries: 0,
  drainSeconds: 0,
  proofSeconds: 0,
  crashLimit: 0,
  everyAgent: false,
};

export const SAFE_OPTIONS: RimrockOptions = {
  ...MARATHON_OPTIONS,
  deadlineSeconds: 600,
  drainSeconds: 2,
  proofSeconds: 2,
  crashLimit: 20,
};

/** Marathon's clients cannot see the block, so they cannot send it back. */
export function defaultOptions(dialect: Dialect, stored: RunSpec | undefined): RimrockOptions {
  return dialect === "RIMROCK" ? SAFE_OPTIONS : (stored?.rimrock ?? MARATHON_OPTIONS);
}

/**
 * Load balancers need time to drop an address, so through `/v2` too a service drains once it has
 * ports. A stored service that has had ports keeps its value.
 */
export function withDefaultDrain<Spec extends RunSpec>(
  spec: Spec,
  sent: { readonly drainSeconds?: number } | undefined,
  { tree }: Reading,
): Spec {
  const stored = tree.spec(spec.id);
  const hasPorts = (it: RunSpec): boolean => portsOf(it).length > 0 || isOnPrivateNetwork(it);
  const gainsPorts = hasPorts(spec) && !(stored && hasPorts(stored));
  if (!gainsPorts || sent?.drainSeconds !== undefined || spec.rimrock.drainSeconds > 0) return spec;
  return { ...spec, rimrock: { ...spec.rimrock, drainSeconds: SAFE_OPTIONS.drainSeconds } };
}

/** A file without a count leaves it to whoever scales the service. Marathon resets it. */
export function defaultInstances(
  { id, labels, rimrock, volumes }: Omit<Traits, "instances" | "upgrade">,
  { dialect, tree, resumedCount }: Reading,
): number {
  const stored = dialect === "RIMROCK" ? tree.spec(id) : undefined;
  const mounts = volumes.flatMap(
    ({ shared, persistent, name, containerPath: path = name ?? "" }): Place[] => {
      if (shared) return [{ ...shared, kind: "shared volume", path }];
      return persistent ? [{ kind: "volume", name: path, path }] : [];
    },
  );
  const count = stored ? instancesOf(stored) || (resumedCount?.(id, mounts) ?? 0) : 1;
  const allowsOne =
    rimrock.everyAgent ||
    rimrock.step ||
    rimrock.pool !== undefined ||
    isSingleInstance(labels) ||
    volumes.some((it) => it.external?.shared === false);
  return allowsOne ? Math.min(1, count) : count;
}

export function enforcedRole(id: string, tree: Tree): string | undefined {
  const [top] = segmentsOf(id);
  return tree.group(`/${top}`)?.enforceRole ? top : undefined;
}

export function isSingleInstance(labels: Labels): boolean {
  return labels.MARATHON_SINGLE_INSTANCE_APP === "true";
}

interface Traits {
  readonly id: string;
  readonly labels: Labels;
  readonly networks: readonly Network[];
  readonly rimrock: RimrockOptions;
  readonly acceptedResourceRoles: readonly string[] | undefined;
  readonly volumes: readonly {
    readonly name?: string;
    readonly containerPath?: string;
    readonly persistent?: unknown;
    readonly shared?: { readonly name: string; readonly subPath?: string } | undefined;
    readonly external?: { readonly shared?: boolean } | undefined;
  }[];
  readonly instances: number;
  /** As far as the definition gives it. */
  readonly upgrade: Partial<UpgradeStrategy> | undefined;
}

interface Policies {
  readonly role: string;
  /** With what the definition gives. */
  readonly upgrade: UpgradeStrategy;
  readonly unreachableStrategy: UnreachableStrategy;
}

export function defaultPolicies(traits: Traits, { tree, defaultRole, dialect }: Reading): Policies {
  const { id, labels, rimrock, volumes, acceptedResourceRoles, instances, upgrade: given } = traits;
  // The services of a project need one role, whichever of them have volumes.
  const isInProject = volumes.some(({ shared }) => shared) || isOnPrivateNetwork(traits);
  const staysPut = rimrock.set !== undefined || volumes.some(({ persistent }) => persistent);
  const isExclusive = staysPut || volumes.some(({ external }) => external);
  const [minimumHealthCapacity, maximumOverCapacity] = isExclusive ? [0.5, 0] : [1, 1];
  // Files for DC/OS accept `slave_public` without naming a role, because that was its default.
  const accepted = acceptedResourceRoles?.find((each) => each !== "*");
  const role = tree.spec(id)?.role ?? enforcedRole(id, tree) ?? accepted ?? defaultRole;
  const upgrade = isSingleInstance(labels)
    ? { minimumHealthCapacity: 0, maximumOverCapacity: 0, ...given }
    : { minimumHealthCapacity, maximumOverCapacity, ...given };
  const mustNotRunTwice =
    instances <= 1 &&
    !rimrock.everyAgent &&
    (rimrock.pool?.max ?? 1) === 1 &&
    upgrade.minimumHealthCapacity === 0 &&
    upgrade.maximumOverCapacity === 0;
  const waits = staysPut || rimrock.restart === "no" || (mustNotRunTwice && dialect === "RIMROCK");
  return {
    role: (staysPut || isInProject) && role === "*" ? RESERVING_ROLE : role,
    upgrade,
    unreachableStrategy: waits ? "disabled" : { inactiveAfterSeconds: 0, expungeAfterSeconds: 0 },
  };
}

export function withDelay<Check extends { delaySeconds?: number }>(check: Check, dialect: Dialect) {
  return { ...check, delaySeconds: check.delaySeconds ?? (dialect === "RIMROCK" ? 0 : 15) };
}

export function normalNetworks(networks: readonly Network[]): readonly Network[] {
  if (networks.length === 0) return TASK_DEFAULTS.networks;
  return networks.map(({ mode, name, labels = {}, segments, internal, links, domain }) => ({
    mode,
    ...withoutUndefined({ segments, internal, links, domain }),
    ...(name && { name }),
    ...(Object.keys(labels).length > 0 && { labels }),
  }));
}
