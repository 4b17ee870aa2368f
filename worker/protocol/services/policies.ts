/** How a service is updated and kept running. Apps and pods share these. */
import type { BackupOptions } from "./backups.ts";
import type { NetworkOptions } from "./network-options.ts";

/** What Marathon lacks: the block `rimrock` of a definition. */
export interface RimrockOptions extends NetworkOptions {
  /** A deployment that has not succeeded after this long fails; 0 means never. Default: 600. */
  readonly deadlineSeconds: number;
  /**
   * Declared waits, such as a health check's grace period, extend the default deadline. Any other
   * deadline is exact. Default: true, unless the definition sets `deadlineSeconds`.
   */
  readonly autoDeadline?: boolean | undefined;
  /** A failed deployment rolls back to the previous version. Default: true. */
  readonly rollBack: boolean;
  /**
   * An update pauses once this many new instances are healthy, until you promote it. Default: 0.
   */
  readonly canaries: number;
  /** The time between removing an instance from the endpoints and sending SIGTERM. Default: 2. */
  readonly drainSeconds: number;
  /** How long an instance without checks must run to count as healthy. Default: 2. */
  readonly proofSeconds: number;
  /**
   * A version that has never been healthy is no longer restarted after this many failures in a row;
   * 0 means no limit. Default: 20.
   */
  readonly crashLimit: number;
  /**
   * What an update does on a full cluster. With `borrow`, a new instance shares an old one's CPUs.
   * With `stop-first`, a quarter of the instances also stop first if that is not enough. Both need
   * a deadline. Default: `stop-first`, or `wait` if the definition has an `upgradeStrategy`.
   */
  readonly whenFull?: "stop-first" | "borrow" | "wait" | undefined;
  /** Runs one instance on every agent where it fits. `instances` is then 1, or 0 to stop it. */
  readonly everyAgent: boolean;
  /**
   * Runs once to completion, whenever it or a service of its group that depends on it changes. If
   * it fails, so does the deployment. Default: false.
   */
  readonly step?: boolean | undefined;
  /**
   * When an instance that exits is started again: `always`, `on-failure` or `no`. An instance that
   * stays exited runs again when its service is applied, started or restarted. Default: `always`.
   */
  readonly restart?: "always" | "on-failure" | "no" | undefined;
  /** With `on-failure`: how often an instance is restarted at most. Default: no limit. */
  readonly maxRestarts?: number | undefined;
  /**
   * By name, what the service waits for in each of its `dependencies` in the same group. Default:
   * the end of that dependency's deployment.
   */
  readonly dependsOn?: Readonly<Record<string, Dependency>> | undefined;
  /** A shell command, such as a migration, that runs as a step before each new version starts. */
  readonly before?: string | undefined;
  /** Backs up the service's volumes with restic. Default: no backups. */
  readonly backup?: BackupOptions | undefined;
  /**
   * The disruption budget: preemption and drains leave at least this many healthy instances.
   * Default: all but one for a `set`, otherwise none.
   */
  readonly keep?: number | undefined;
  /**
   * `pack` puts each instance on the fullest agent that fits, so that whole machines stay free.
   * Default: `spread`, over zones and hosts.
   */
  readonly placement?: "spread" | "pack" | undefined;
  /**
   * When an agent restarts an instance by itself while the control plane is unreachable: `always`
   * (also after a reboot), after a `crash` only, or `never`. Default: `always`, except for services
   * that must not run twice.
   */
  readonly offline?: OfflineMode | undefined;
  /**
   * `{}` makes the instances numbered members that keep their names, agents, ports and volumes,
   * like a StatefulSet. It cannot be added or removed later.
   */
  readonly set?: SetOptions | undefined;
  /** Sets the number of instances automatically. `instances` is then 1, or 0 to stop it. */
  readonly pool?: PoolOptions | undefined;
  /**
   * The hostnames at which routers and proxies serve the service: `shop.example.com`, with a path
   * prefix `shop.example.com/api/`, or `*.example.com`. Default: none.
   */
  readonly hosts?: readonly (string | HostOptions)[] | undefined;
  /** Headers for all HTTP checks, like `{Host: shop.example.com}`. A change restarts instances. */
  readonly checkHeaders?: Readonly<Record<string, string>> | undefined;
  /** Docker's rules for health checks. A change restarts instances. */
  readonly checkRules?: CheckRules | undefined;
  /**
   * Omits `HOST`, the `PORT` variables and other services' addresses, which programs that were
   * written for Docker may misread. A change applies from the next launch. Default: false.
   */
  readonly plainEnvironment?: boolean | undefined;
  /**
   * Hides the values of variables, commands and files from callers who may not change the service,
   * and lets viewers read only the logs in its sandboxes. Default: `plainEnvironment`.
   */
  readonly confidential?: boolean | undefined;
  /**
   * Keeps the persistent volumes when the service is deleted, unless `service delete` has
   * `--volumes`. Default: false.
   */
  readonly keepVolumes?: boolean | undefined;
  /**
   * Which number of a mapped port `$PORT` holds. Default: `container`, on which the program must
   * listen, with the short field `ports`; otherwise `host`, as in Marathon. A change applies from
   * the next launch.
   */
  readonly portVariable?: PortVariable | undefined;
}

export interface Dependency {
  /** The dependency has `started`, is `healthy`, or has `completed` with exit code 0. Required. */
  readonly condition: "started" | "healthy" | "completed";
  /** If false, the service also starts after the dependency has failed. Default: true. */
  readonly required?: boolean | undefined;
  /** Restarts the service whenever the dependency is updated or restarted. Default: false. */
  readonly restart?: boolean | undefined;
}

export interface CheckRules {
  /** A healthy instance becomes unhealthy after this many failures in a row. Default: 1. */
  readonly retries?: number | undefined;
  /** The longest time between checks during the grace period. Default: the check's interval. */
  readonly startIntervalSeconds?: number | undefined;
  /** Keeps the output of check commands out of the logs. Default: false. */
  readonly quiet?: boolean | undefined;
}

export type PortVariable = "container" | "host";

export type OfflineMode = "always" | "crash" | "never";

export interface HostOptions {
  /** A hostname, or a wildcard such as `*.example.com`. Required. */
  readonly host: string;
  /** Only requests for this path or below it. The path is forwarded unchanged. Default: `/`. */
  readonly path?: string | undefined;
  /**
   * The port's name, or the number that the program listens on. Default: the first port that has an
   * HTTP check or is named `http` or `http-*`, otherwise the first TCP port.
   */
  readonly port?: string | number | undefined;
}

export interface PoolOptions {
  /** The fewest instances. Default: 0, or 1 with `cpu` and without `demand`. */
  readonly min: number;
  /** The most instances. Required. */
  readonly max: number;
  /** A command that prints the demand. Default: push it with `rimrock service demand`. */
  readonly demand?: PoolDemand | undefined;
  /** The demand that one instance handles. Default: 1. */
  readonly perInstance: number;
  /** Scales on CPU use, which cannot scale up from 0 instances. The higher count wins. */
  readonly cpu?: PoolCpu | undefined;
  /** A command that exits with 1 in an idle instance. Any other result means busy. */
  readonly busy?: PoolCommand | undefined;
  /**
   * Scaling down stops only instances that have been idle for this long. Without `busy`, or with
   * `cpu`, fewer instances must have been needed for this long. Default: 300.
   */
  readonly idleSeconds: number;
}

export interface PoolCommand {
  /** A shell command. It runs in the instance's container, or in a pod's first one. */
  readonly command?: string | undefined;
  /** The long form of `command`. Responses have only this field. */
  readonly cmd: string;
  /** The pause between two runs. Default: 5. */
  readonly intervalSeconds: number;
  /** A run that takes longer fails. Default: 20. */
  readonly timeoutSeconds: number;
}

export interface PoolDemand extends PoolCommand {
  /** The ID of another service, whose oldest ready instance runs the command. Required. */
  readonly from: string;
}

export interface PoolCpu {
  /** The average CPU use to aim for, as a percentage of an instance's `cpus`. Required. */
  readonly targetPercent: number;
  /** CPU use is averaged over this long. Default: 15. */
  readonly intervalSeconds: number;
}

export interface SetOptions {
  /**
   * A member on an unreachable machine is replaced after this long. Default: only by an operator.
   */
  readonly replaceAfterSeconds?: number | undefined;
  /** How long a new member waits for the one before it to become healthy. Default: 10. */
  readonly waitSeconds?: number | undefined;
}

/** Both are fractions of the number of instances. */
export interface UpgradeStrategy {
  /** The fraction of `instances` that must stay healthy during an update. */
  readonly minimumHealthCapacity: number;
  /** The fraction of `instances` that may run in addition during an update. */
  readonly maximumOverCapacity: number;
}

export type UnreachableStrategy =
  "disabled" | { readonly inactiveAfterSeconds: number; readonly expungeAfterSeconds: number };

export type KillSelection = "YOUNGEST_FIRST" | "OLDEST_FIRST";
