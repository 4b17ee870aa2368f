/**
 * What the agent's host and its session need from outside. `agent-runner.ts` implements these ports
 * on Node, the simulator on virtual time. They use callbacks, so a simulation stays synchronous.
 */

import type { Messages } from "../../worker/protocol/descriptors.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type { Result } from "../../worker/std/result.ts";

export interface Runtime {
  /** The two clocks of a `StampedInput`. */
  nowMs(): number;
  wallMs(): number;
  /** In [0, 1), with at least 32 random bits. */
  random(): number;
  /** Runs `action` after the I/O that is ready now. */
  soon(action: () => void): void;
  /** Returns a function that cancels the timer. */
  after(delayMs: number, action: () => void): () => void;
  log(message: string): void;
}

/** What the session needs of the tasks' measurements. */
export interface UsageSource {
  /** Adds the totals and the unsent samples of the runs that have ended. */
  withEnds(updates: readonly link.StatusUpdate[]): Pick<link.ReportRequest, "updates" | "usage">;
  /** The master asks for frequent samples. */
  watch(durationMs: number): void;
}

export interface SpareSource {
  /** The master asks for the estimate of spare CPUs. */
  ask(durationMs: number): void;
}

/** What the session needs of the agent's copy of the services' endpoints. */
export interface EndpointFollower {
  /** Undefined: it wants no changes. */
  readonly version: string | undefined;
  /** Set by the session. Called when it begins to want changes. */
  onFollow: (() => void) | undefined;
  take(changes: link.EndpointChanges): void;
  /** Until the returned function is called, a service that loses all its instances keeps them. */
  keepEmptied(): () => void;
  /** Likewise for the services that lost them just before, but only until the next change. */
  showDeparted(): () => void;
  /** The control plane does not keep the copy up to date. */
  drop(): void;
}

/** The request and the answer of each exchange; see worker/protocol/link/README.md. */
export const exchanges = {
  register: ["rimrock.link.RegisterRequest", "rimrock.link.RegisterResponse"],
  poll: ["rimrock.link.PollRequest", "rimrock.link.PollResponse"],
  report: ["rimrock.link.ReportRequest", "rimrock.link.ReportResponse"],
  secrets: ["rimrock.link.SecretsRequest", "rimrock.link.SecretsResponse"],
  output: ["rimrock.link.OutputRequest", "rimrock.link.OutputResponse"],
  "call-reply": ["rimrock.link.CallReply", "rimrock.link.ReportResponse"],
  "call-input": ["rimrock.link.CallInputRequest", "rimrock.link.CallInputResponse"],
} as const;
export type Verb = keyof typeof exchanges;

export interface LinkRequest<V extends Verb> {
  readonly verb: V;
  /** Absent in the requests that go to the master. */
  readonly relayId?: string;
  readonly message: Messages[(typeof exchanges)[V][0]];
  readonly timeoutMs: number;
  /** Takes the commands that a socket brings while the poll goes on standing. */
  readonly onPush?: (pushed: link.PollResponse) => void;
}

export type LinkAnswer<V extends Verb> = Result<Messages[(typeof exchanges)[V][1]], LinkError>;

export type LinkError =
  | { readonly code: "REGISTER_AGAIN" }
  /** The master refuses this agent for good. */
  | { readonly code: "GONE"; readonly message: string }
  /** FAILED: a retry may succeed. REFUSED: the request is at fault. `why`: a clause for the log. */
  | {
      readonly code: "FAILED" | "REFUSED";
      readonly why: string;
      /** The master asks for at least this pause. */
      readonly waitMs?: number;
      /** It is logged even if the master was already unreachable for another reason. */
      readonly isLasting?: true;
    };

/** Carries the session's requests. It may lose, repeat and reorder them. */
export interface Transport {
  /** The master's address, for the log. */
  readonly address: string;
  /** The longest pause between two attempts. */
  readonly backoffCapMs: number;
  /** Calls `done` once, after returning. Only a poll on a socket may outlast its timeout. */
  send<V extends Verb>(request: LinkRequest<V>, done: (answer: LinkAnswer<V>) => void): void;
  /** The requests in flight are no longer needed and may fail early. */
  abort(): void;
  close(): void;
}
