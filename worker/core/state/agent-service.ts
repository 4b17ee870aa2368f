/** The part of an agent's row that operators set. */

/** Whether an operator lets an agent be offered; its running tasks stay unless it is drained. */
export type AgentService =
  | { readonly state: "ACTIVE" }
  | { readonly state: "DEACTIVATED" }
  /** DRAINED: no task and no operation is left on it. */
  | {
      readonly state: "DRAINING" | "DRAINED";
      readonly config: DrainConfig;
      /** Time of the latest drain request, or of the end of the moves. */
      readonly startedMs: number;
      /** Set while services move off the agent, which has not been told to kill anything yet. */
      readonly movingUntilMs?: number;
    };

export interface DrainConfig {
  /** 64-bit nanoseconds as decimal text. Absent: each task's kill policy applies. */
  readonly maxGracePeriodNs?: string;
  readonly markGone: boolean;
  /** Its fleet is stopping the machine, or has switched it off. A person's drain replaces this. */
  readonly byFleet?: true;
}
