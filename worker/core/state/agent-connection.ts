/** The part of an agent's row that says whether the master can reach and use the agent. */

export type AgentConnection =
  | {
      readonly state: "CONNECTED";
      /** The agent's last report in this session; absent = it takes tasks. */
      readonly standing?: AgentStanding;
      /** Since when its relay has had no way to send it commands. */
      readonly disconnectedMs?: number;
    }
  | { readonly state: "UNREACHABLE"; readonly sinceMs: number };

/** `number` orders the reports of a session; a lower one is stale. */
export type AgentStanding = {
  /** The number of the latest DRAIN after which all output of its tasks was in the bucket. */
  readonly uploadedAfter?: number;
} & (
  | { readonly state: "READY"; readonly number: number }
  /** The agent cannot start tasks; `obstacle` says why. */
  | {
      readonly state: "OBSTRUCTED";
      readonly number: number;
      readonly obstacle: string;
      readonly sinceMs: number;
    }
  /** The agent was stopped on purpose; its tasks keep running for the next process to recover. */
  | { readonly state: "LEFT"; readonly number: number; readonly sinceMs: number }
);
