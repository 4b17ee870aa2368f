/** How a service is updated and kept running. Apps and pods share these. */

/** What Marathon lacks: the block `rimrock` of a definition. */
export interface RimrockOptions {
  /** A deployment that has not succeeded by then fails. 0: no deadline. */
  readonly deadlineSeconds: number;
  /** Whether a deployment that fails goes back to the version before it. */
  readonly rollBack: boolean;
  /** An update pauses once this many new instances have proved themselves. 0: no pause. */
  readonly canaries: number;
  /** The time between an instance leaving the list of endpoints and its signal. */
  readonly drainSeconds: number;
  /** How long an instance without checks must run to have proved itself. */
  readonly proofSeconds: number;
  /** Launching stops after this many failures in a row. 0: never. */
  readonly crashLimit: number;
  /** One instance on every agent that fits. `instances` is then 1, or 0 to suspend it. */
  readonly everyAgent: boolean;
  /** Makes the instances numbered members that keep their names, agents, ports and volumes. */
  readonly set?: SetOptions | undefined;
}

export interface SetOptions {
  /** How long a dead machine holds its member. Without it, until an operator says so. */
  readonly replaceAfterSeconds?: number | undefined;
  /** How long a new member waits for the one before it to become healthy. Without it, 10. */
  readonly waitSeconds?: number | undefined;
}

/** Both are fractions of the number of instances. */
export interface UpgradeStrategy {
  readonly minimumHealthCapacity: number;
  readonly maximumOverCapacity: number;
}

export type UnreachableStrategy =
  | "disabled"
  | { readonly inactiveAfterSeconds: number; readonly expungeAfterSeconds: number };

export type KillSelection = "YOUNGEST_FIRST" | "OLDEST_FIRST";
