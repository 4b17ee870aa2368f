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
  /**
   * A path such as `/shop/web`, of lower-case letters, digits, inner hyphens and dots. It must not
   * end in `restart`, `tasks` or `versions`. It is stored as an absolute path.
   */
  readonly id: string;
  /**
   * How many copies run; 0 stops the service. Default: the current count, or 1 for a new service.
   */
  readonly instances: number;
  /**
   * The role whose share and quota the service uses. Default: the current one. For a new service,
   * the one in `acceptedResourceRoles`, otherwise `*`, or `marathon` for a set, with a persistent
   * or shared volume, or on the private network.
   */
  readonly role: string;
  /**
   * `*` allows unreserved resources, and the service's role those reserved for it. Default: both.
   */
  readonly acceptedResourceRoles?: readonly string[] | undefined;
  /** A custom Mesos executor, which gets `cmd` or `args` as its arguments. */
  readonly executor: string;
  /** Resources for the custom executor. Default: 0.1 CPUs, 32 MiB of memory, 10 MiB of disk. */
  readonly executorResources?: Omit<Sizes, "gpus"> | undefined;
  /** The long form of `ports` on the agent's network. Default: one free port, named `default`. */
  readonly portDefinitions?: readonly PortDefinition[] | undefined;
  /** Uses the numbers in `portDefinitions` on the agent, instead of free ports. Default: false. */
  readonly requirePorts: boolean;
  /** Checks that decide whether an instance is healthy. An unhealthy instance is replaced. */
  readonly healthChecks: readonly HealthCheck[];
  /** HTTP checks that a new instance must pass before it counts as ready. */
  readonly readinessChecks: readonly ReadinessCheck[];
  /** A check whose result is only reported: one of `http`, `tcp` and `exec`. */
  readonly check?: Check | undefined;
  /**
   * How a rolling update replaces instances. Default: 1 and 1; 0.5 and 0 for a set or with a
   * persistent or external volume.
   */
  readonly upgradeStrategy: UpgradeStrategy;
  /**
   * When an instance on an unreachable agent is replaced (`inactiveAfterSeconds`) and forgotten
   * (`expungeAfterSeconds`). Default: 0 and 0. It is always `disabled` for a set or with a
   * persistent volume, and by default for a single instance whose `upgradeStrategy` is 0 and 0.
   */
  readonly unreachableStrategy: UnreachableStrategy;
  /**
   * Which instance stops first when scaling down, among those in equally full zones and hosts.
   * Default: `YOUNGEST_FIRST`.
   */
  readonly killSelection: KillSelection;
  /** The delay before a task that exited is restarted. Default: 1. */
  readonly backoffSeconds: number;
  /** Each further failure multiplies the delay by this. Default: 1.15. */
  readonly backoffFactor: number;
  /** The longest restart delay. Default: 300. */
  readonly maxLaunchDelaySeconds: number;
  /** Services or groups to deploy first. A relative ID starts at the service's group. */
  readonly dependencies: readonly string[];
  /** Accepted for old Marathon clients. It has no effect. */
  readonly residency?: Residency | undefined;
  /** Settings that Marathon does not have. */
  readonly rimrock: RimrockOptions;
}

interface Residency {
  readonly relaunchEscalationTimeoutSeconds: number;
  readonly taskLostBehavior: "WAIT_FOREVER" | "RELAUNCH_AFTER_TIMEOUT";
}

/** As sent. */
export type AppFile = Written<App> & Pick<App, "id">;
