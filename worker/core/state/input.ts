/**
 * Everything that can reach the master. One Input is one turn: one `step`, one transaction, one
 * answer. (Not "event": in Mesos an Event is what the master sends to a scheduler.)
 */

import type { BuiltInName } from "../../api/built-ins.ts";
import type { Author, Identity, Proof } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import type { Reserved } from "../../api/reserved.ts";
import type { AgentId, RelayId, SessionId, StreamId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import type { Announcement } from "../../protocol/records/events.ts";
import type { AuditedCommand } from "../../protocol/records/records.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import type { Traced } from "../../protocol/trace.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import type { AuditChange } from "./audit-rows.ts";
import type { MasterSettings } from "./settings.ts";

/** Who is calling, and how. */
export interface Principal extends Identity, Traced {
  /** The caller's network address. */
  readonly source?: string;
  /** The length of the request's body. */
  readonly bytes?: number;
  /** The memory that the edge has reserved for the body, in its own isolate. */
  readonly reserved?: Reserved;
  /** The address at which the caller reached the master, unless the deployment sets one. */
  readonly address?: MasterSettings["address"];
}

export type Input =
  /** SUBSCRIBE: the shell has opened a stream and given it this id. */
  | { readonly type: "SUBSCRIBE"; readonly streamId: StreamId; readonly call: scheduler.Call }
  /** Any other scheduler call; `streamId` is the raw header value. */
  | {
      readonly type: "SCHEDULER_CALL";
      readonly streamId?: StreamId;
      readonly call: scheduler.Call;
      /** Only from a built-in framework: for whom it makes each operation of an ACCEPT. */
      readonly authors?: readonly Author[];
    }
  /** A stream ended from outside: its client closed it, or the host cut it. */
  | {
      readonly type: "STREAM_CLOSED";
      readonly streamId: StreamId;
      readonly cause: "CLIENT_CLOSED" | "READ_TOO_SLOWLY" | "CUT";
    }
  /** The framework has read everything sent before AWAIT_READER. */
  | { readonly type: "STREAM_READ"; readonly streamId: StreamId }
  /** A call of the operator API that changes something; see `operator/index.ts`. */
  | { readonly type: "OPERATOR_CALL"; readonly call: master.Call }
  /** A change by one of Rimrock's calls. The type's name is fixed: older edges send it. */
  | { readonly type: "OWN_CALL"; readonly call: rimrock.Call }
  /** SUBSCRIBE of the operator API: the shell has opened a stream and given it this id. */
  | { readonly type: "OPERATOR_SUBSCRIBE"; readonly streamId: StreamId }
  | Registration
  | MachineInput
  /** The messages that a relay has collected since its last batch, in arrival order. */
  | {
      readonly type: "RELAY_BATCH";
      readonly relayId: RelayId;
      /** Counts restarts of the relay object; absent in older releases. */
      readonly relayLife?: number;
      readonly messages: readonly RelayMessage[];
    }
  | Report;

/** The inputs that come from the control plane itself. */
export type Report =
  | { readonly type: "BUILT_IN_RESTS"; readonly name: BuiltInName; readonly isResting: boolean }
  /** Each announcement becomes an event. `announced` is the key of the last one. */
  | {
      readonly type: "BUILT_IN_ANNOUNCES";
      readonly name: BuiltInName;
      readonly announced: string;
      readonly announcements: readonly Announcement[];
      readonly audits?: readonly AuditedCommand[];
    }
  /** The host has refused a caller between two turns; the audit log records it. */
  | { readonly type: "CALLER_REFUSED"; readonly callName: string; readonly error: CallError }
  /** The host cannot deliver to a webhook any longer. */
  | { readonly type: "HOOK_FAILED"; readonly name: string; readonly reason: string }
  /** The administrator has changed what the directory says about this cluster. */
  | {
      readonly type: "DIRECTORY_CHANGED";
      readonly callName: string;
      readonly change: AuditChange;
      /** Set if an issuer's rules have changed: its proofs from earlier versions are void. */
      readonly issuer?: { readonly id: string; readonly version: number };
    }
  /** An authenticated caller's change, such as an exec, goes to an agent; for the audit log. */
  | {
      readonly type: "AGENT_CALLED";
      readonly callName: string;
      readonly agentId: AgentId;
      readonly target?: string;
    }
  /** The full log has dropped events that history still needed: their totals, for the audit. */
  | { readonly type: "HISTORY_DROPPED"; readonly before: number; readonly after: number }
  /** Somebody looks at what the agent's tasks take. */
  | { readonly type: "AGENT_WATCHED"; readonly agentId: AgentId }
  /** The object has just loaded its rows; all streams and volatile rows are gone. */
  | {
      readonly type: "RESTARTED";
      /** A limit of the platform may have kept the frameworks out until now. */
      readonly mayFollowLimit?: boolean;
    }
  /** A row may be due; an early wake-up does nothing. */
  | { readonly type: "TIMER_DUE" };

export interface Registration {
  readonly type: "AGENT_REGISTER";
  readonly request: link.RegisterRequest;
  /** The deployment can verify no key, so an agent may return without the one that it has. */
  readonly lacksRootSecret?: boolean;
}

export type MachineInput =
  | { readonly type: "AGENT_JOIN"; readonly keyId: string; readonly request: link.JoinRequest }
  /** The caller's key has signed a challenge that was issued at `challengeMs`. */
  | { readonly type: "AGENT_LOGIN"; readonly challengeMs: number; readonly agentId?: string };

export type RelayMessage =
  /** The relay has (re)started with an empty memory and wants its list of agents. */
  | { readonly type: "STARTED"; readonly acceptsTaskText?: boolean }
  /** A poll came from an agent that the relay does not know in this session. */
  | { readonly type: "WHO_IS"; readonly agentId: AgentId; readonly sessionId: SessionId }
  /** The agent has all commands up to this number safely on disk. */
  | {
      readonly type: "ACKNOWLEDGED";
      readonly agentId: AgentId;
      readonly sessionId: SessionId;
      readonly commandNumber: number;
    }
  | { readonly type: "REPORT"; readonly report: link.ReportRequest }
  /** No sign of life for 75 s. */
  | { readonly type: "SILENT"; readonly agentId: AgentId; readonly sessionId: SessionId }
  /** Asks whether the credential of an open call is still valid. */
  | { readonly type: "CHECK_CALLER"; readonly proof: Proof }
  /**
   * Keeps the master from waking an idle relay. `rests`: until the relay's next batch. `link` has
   * no type of its own, which would fail the turn of an older master.
   */
  | { readonly type: "ALIVE"; readonly rests?: boolean; readonly link?: LinkChange };

/** An agent has stopped taking commands, or takes them again. */
export interface LinkChange {
  readonly agentId: AgentId;
  readonly sessionId: SessionId;
  readonly isConnected: boolean;
  /** Launches that the relay has never sent, and holds back until it has the response. */
  readonly undelivered?: readonly number[];
}

export interface StampedInput {
  /** Counts turns since the object started; for logs and reproductions. */
  readonly turn: number;
  /** Wall clock, ms since 1970. Monotonic until the object restarts. */
  readonly nowMs: number;
  /** Seeds this turn's randomness. 32 bits. */
  readonly seed: number;
  readonly principal: Principal;
  readonly input: Input;
  /** The turn shares its commit with others, and the last of them allocates for all. */
  readonly defersAllocation?: boolean;
}
