/** How a service is updated and kept running. Apps and pods share these. */

/** What Marathon lacks: the block `rimrock` of a definition. */
export interface RimrockOptions {
  /** A deployment that has not succeeded after this long fails; 0 means never. Default: 600. */
  readonly deadlineSeconds: number;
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
  /** Runs one instance on every agent where it fits. `instances` is then 1, or 0 to stop it. */
  readonly everyAgent: boolean;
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
   * `{}` makes the instances numbered members that keep their names, agents, ports and volumes,
   * like a StatefulSet. It cannot be added or removed later.
   */
  readonly set?: SetOptions | undefined;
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
  | "disabled"
  | { readonly inactiveAfterSeconds: number; readonly expungeAfterSeconds: number };

export type KillSelection = "YOUNGEST_FIRST" | "OLDEST_FIRST";
