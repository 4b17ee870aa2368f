/** An app: a task, and how many instances of it should run. */

import type { Check, HealthCheck, ReadinessCheck } from "./checks.ts";
import type {
  KillSelection,
  RimrockOptions,
  UnreachableStrategy,
  UpgradeStrategy,
} from "./policies.ts";
import type { PortDefinition, Sizes, TaskFields, Written } from "./task-fields.ts";

/** As stored: plain JSON with every default and no old field. Its version is kept beside it. */
export interface App extends TaskFields {
  /** Absolute, as are the `dependencies`. */
  readonly id: string;
  readonly instances: number;
  readonly role: string;
  readonly acceptedResourceRoles?: readonly string[] | undefined;
  readonly executor: string;
  readonly executorResources?: Omit<Sizes, "gpus"> | undefined;
  /** Only on the host's network. */
  readonly portDefinitions?: readonly PortDefinition[] | undefined;
  readonly requirePorts: boolean;
  readonly healthChecks: readonly HealthCheck[];
  readonly readinessChecks: readonly ReadinessCheck[];
  readonly check?: Check | undefined;
  readonly upgradeStrategy: UpgradeStrategy;
  readonly unreachableStrategy: UnreachableStrategy;
  readonly killSelection: KillSelection;
  readonly backoffSeconds: number;
  readonly backoffFactor: number;
  readonly maxLaunchDelaySeconds: number;
  readonly dependencies: readonly string[];
  /** Shown for old clients. It has no effect. */
  readonly residency?: Residency | undefined;
  readonly rimrock: RimrockOptions;
}

interface Residency {
  readonly relaunchEscalationTimeoutSeconds: number;
  readonly taskLostBehavior: "WAIT_FOREVER" | "RELAUNCH_AFTER_TIMEOUT";
}

/** As sent. */
export type AppFile = Written<App> & Pick<App, "id">;
