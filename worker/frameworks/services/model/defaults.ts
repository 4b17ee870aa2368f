/** The defaults of apps and pods that depend on other fields, on the tree, or on the dialect. */

import type {
  RimrockOptions,
  UnreachableStrategy,
  UpgradeStrategy,
} from "../../../protocol/services/policies.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Labels, Network } from "../../../protocol/services/task-fields.ts";
import type { Dialect } from "../../task/schema.ts";
import { TASK_DEFAULTS } from "../../task/task-schema.ts";
import { segmentsOf } from "./ids.ts";
import type { Reading, Tree } from "./tree.ts";

/** Nothing can be reserved for the role `*`. */
const RESERVING_ROLE = "marathon";

const MARATHON_OPTIONS: RimrockOptions = {
  deadlineSeconds: 0,
  rollBack: true,
  canaries: 0,
  drainSeconds: 0,
  proofSeconds: 0,
  crashLimit: 0,
  everyAgent: false,
};

const SAFE_OPTIONS: RimrockOptions = {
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
  readonly rimrock: RimrockOptions;
  readonly acceptedResourceRoles: readonly string[] | undefined;
  readonly volumes: readonly { readonly persistent?: unknown; readonly external?: unknown }[];
}

interface Policies {
  readonly role: string;
  readonly upgrade: UpgradeStrategy;
  readonly unreachableStrategy: UnreachableStrategy;
}

export function defaultPolicies(
  { id, labels, rimrock, volumes, acceptedResourceRoles }: Traits,
  { tree, defaultRole }: Reading,
): Policies {
  const staysPut = rimrock.set !== undefined || volumes.some(({ persistent }) => persistent);
  const isExclusive = staysPut || volumes.some(({ external }) => external);
  const [minimumHealthCapacity, maximumOverCapacity] = isExclusive ? [0.5, 0] : [1, 1];
  // Files for DC/OS accept `slave_public` without naming a role, because that was its default.
  const accepted = acceptedResourceRoles?.find((each) => each !== "*");
  const role = tree.spec(id)?.role ?? enforcedRole(id, tree) ?? accepted ?? defaultRole;
  return {
    role: staysPut && role === "*" ? RESERVING_ROLE : role,
    upgrade: isSingleInstance(labels)
      ? { minimumHealthCapacity: 0, maximumOverCapacity: 0 }
      : { minimumHealthCapacity, maximumOverCapacity },
    unreachableStrategy: staysPut
      ? "disabled"
      : { inactiveAfterSeconds: 0, expungeAfterSeconds: 0 },
  };
}

export function withDelay<Check extends { delaySeconds?: number }>(check: Check, dialect: Dialect) {
  return { ...check, delaySeconds: check.delaySeconds ?? (dialect === "RIMROCK" ? 0 : 15) };
}

export function normalNetworks(networks: readonly Network[]): readonly Network[] {
  if (networks.length === 0) return TASK_DEFAULTS.networks;
  return networks.map(({ mode, name, labels = {} }) => ({
    mode,
    ...(name && { name }),
    ...(Object.keys(labels).length > 0 && { labels }),
  }));
}
