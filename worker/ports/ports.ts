/**
 * The edge's interface to the objects. It has no platform types, so tests can replace either side.
 */

import type { CallAudit, RelayedCallType } from "../api/agent-calls.ts";
import type { BuiltInName } from "../api/built-ins.ts";
import type { PasswordHash, Proof } from "../api/identity.ts";
import type { IssuerEntry } from "../api/issuer-entry.ts";
import type { CallError } from "../api/master-errors.ts";
import type { Permission } from "../api/permission.ts";
import type { Checked } from "../api/request.ts";
import type { DocumentPath as StateDocumentPath } from "../core/operator/documents/index.ts";
import type { RimrockFacts } from "../core/operator/rimrock/reads.ts";
import type { Reply } from "../core/state/effect.ts";
import type { Input, MachineInput, Principal } from "../core/state/input.ts";
import type { AgentId, RelayId, StreamId } from "../protocol/ids.ts";
import type * as link from "../protocol/link/messages.ts";
import type { EventFilter } from "../protocol/records/event-filter.ts";
import type { EventCursor, GivenCursor } from "../protocol/records/events.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type * as agent from "../protocol/v1/agent.ts";
import type * as master from "../protocol/v1/master.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import type { Result } from "../std/result.ts";
import type { Secret } from "../std/secret.ts";
import type { ExportCall, KeeperPort, LivesPort } from "./backup.ts";
import type { FrameworkPort } from "./built-in.ts";
import type { MeterPort } from "./meter.ts";

/** FAILED: the turn hit a bug, and wrote and sent nothing. */
export type Applied =
  { readonly type: "REPLIED"; readonly reply: Reply } | { readonly type: "FAILED" };

/** The last event before a read began. Masters of older releases do not say. */
export interface ReadAt {
  readonly cursor?: EventCursor;
}

export type ShortRead = master.Response & ReadAt;

export interface WholeDocument extends ReadAt {
  readonly document: string;
}

/** BUSY: too many reads are in progress. FAILED: the call hit a bug and left no trace. */
export type RimrockAnswer =
  | ({ readonly type: "ANSWERED"; readonly answer: RimrockFacts } & ReadAt)
  | { readonly type: "REFUSED"; readonly error: CallError }
  | { readonly type: "BUSY" | "FAILED" };

/** The inputs that the edge may hand in; the others arise within the objects. */
export type EdgeInput = Extract<
  Input,
  {
    readonly type:
      | "SCHEDULER_CALL"
      | "OPERATOR_CALL"
      | "OWN_CALL"
      | "DIRECTORY_CHANGED"
      | "AGENT_REGISTER";
  }
>;

/** `bytes`: its length as it came, which counts towards the caller's limit. */
export interface SizedCall {
  readonly call: scheduler.Call;
  readonly bytes: number;
  /** Instead of the batch's. */
  readonly streamId?: StreamId;
}

/** The JSON documents, by path. */
export type DocumentPath = StateDocumentPath | "/metrics/snapshot" | "/system/stats.json";

/** A read that the authorizer refused. */
export interface RefusedRead {
  readonly refused: CallError;
}

/** The agent's relay, for a call that the agent has to authorize too. */
export interface RestrictedRelay {
  readonly relayId: RelayId;
  readonly rights?: link.CallerRights;
  /** An agent of an earlier release ignores it, and so still serves a viewer the logs. */
  readonly isViewer?: boolean;
}

export interface StreamRequest {
  /** Absent: from now on. */
  readonly after?: GivenCursor;
  readonly filter: EventFilter;
}

export interface Queried<Answer> {
  readonly found: Answer;
  /** The last event before the query began. */
  readonly cursor: EventCursor;
}

export interface MasterPort extends KeeperPort, MeterPort {
  apply(principal: Principal, input: EdgeInput): Promise<Applied>;
  /** Like `apply` for each scheduler call in turn. */
  applyCalls(
    principal: Principal,
    streamId: StreamId | undefined,
    calls: readonly SizedCall[],
  ): Promise<readonly Applied[]>;
  /** Like `apply`, which in older objects would fail on these inputs and drop every stream. */
  admitMachine(principal: Principal, input: MachineInput): Promise<Applied>;
  hasRelay(relayId: RelayId): Promise<boolean>;
  /** Returns the event stream in `encoding`, or the reason why there is none. */
  subscribe(
    principal: Principal,
    call: scheduler.Call,
    encoding: MessageEncoding,
  ): Promise<Response | Applied>;
  /** The operator API's SUBSCRIBE; as `subscribe`. */
  subscribeOperator(principal: Principal, encoding: MessageEncoding): Promise<Response | Applied>;
  /** A short call of the operator API that changes nothing; undefined: it is not served. */
  read(principal: Principal, call: master.Call): Promise<ShortRead | RefusedRead | undefined>;
  /** A long read, whose body is generated on demand. 503: too many are in progress. */
  readLong(
    principal: Principal,
    call: master.Call,
    encoding: MessageEncoding,
  ): Promise<Response | RefusedRead>;
  /** Returns the JSON text, or a body like that of `readLong`. */
  document(
    principal: Principal,
    path: DocumentPath,
    query: Readonly<Record<string, string>>,
  ): Promise<Response | RefusedRead | WholeDocument>;
  /** The records of a backup, one per line, in a body like that of `readLong`. */
  readExport(principal: Principal, call: ExportCall): Promise<Response | RefusedRead>;
  /** A stream of numbered events, or an error for the caller. */
  events(principal: Principal, request: StreamRequest): Promise<Response | RefusedRead>;
  /** One of `durable/records/queries.ts`; `http/query.ts` adds the types. */
  query(
    principal: Principal,
    name: string,
    asked: unknown,
  ): Promise<Checked<Queried<unknown>> | RefusedRead>;
  /** One of Rimrock's own calls that changes nothing. */
  ask(principal: Principal, call: rimrock.Call): Promise<RimrockAnswer>;
  /** How much the master logs, for a while; see GET_LOGGING_LEVEL. Undefined: done. */
  setLoggingLevel(
    principal: Principal,
    setting: { readonly level: number; readonly durationMs: number },
  ): Promise<CallError | undefined>;
  /** Authorizes the call and finds the agent's relay, even if unreachable. Undefined: unknown. */
  relayOf(
    agentId: AgentId,
    principal: Principal,
    type: RelayedCallType,
    audit?: CallAudit,
  ): Promise<RelayId | RestrictedRelay | RefusedRead | undefined>;
  /** Records in the audit log that an agent has refused the caller. */
  agentRefused(principal: Principal, type: RelayedCallType, audit?: CallAudit): Promise<void>;
  /** For what the edge answers itself. `call` names it in the audit log. Undefined: allowed. */
  authorize(
    principal: Principal,
    call: string,
    permission: Permission,
  ): Promise<CallError | undefined>;
  /**
   * Like `authorize`, and returns the caller with its rights, for a built-in framework. Objects of
   * older releases send no `cursor`.
   */
  admit(
    principal: Principal,
    call: string,
    permission: Permission,
  ): Promise<Result<Principal, CallError> & { readonly cursor?: EventCursor }>;
  /** The hash to check a password against, if any. Equal guesses have equal `guess` digests. */
  passwordOf(claimed: Principal, guess: string): Promise<PasswordHash | RefusedRead | undefined>;
  /** The hashes of these principals' passwords, for a caller that may replace them. */
  passwords(
    principal: Principal,
    names: readonly string[],
  ): Promise<readonly (PasswordHash | undefined)[] | RefusedRead>;
  /** Records a wrong password in the audit log. */
  loginFailed(claimed: Principal): Promise<void>;
  /** The objects that cannot write. `suspect`: a call to that one has failed. */
  fullDisks(suspect?: string): Promise<readonly string[]>;
  /** Remembers for a while that a client has tried Mesos' v0 protocol. */
  libmesosCalled(): Promise<void>;
  /** Whether the caller may upload the output of tasks as this agent. */
  mayUpload(principal: Principal, sender: link.OutputRequest): Promise<boolean | RefusedRead>;
  /** For an agent's own tasks. Undefined: the request is not from the agent's live session. */
  sealedSecrets(
    principal: Principal,
    request: link.SecretsRequest,
  ): Promise<readonly rimrock.SealedSecret[] | RefusedRead | undefined>;
  /** The client of a framework's stream has gone; a stream that is not open changes nothing. */
  hungUp(streamId: StreamId): Promise<void>;
}

export type PollAnswer =
  | {
      readonly type: "COMMANDS";
      readonly commands: readonly link.Command[];
      readonly endpoints?: link.EndpointChanges;
    }
  | LinkRefusal;
export type LinkAnswer = { readonly type: "DONE" } | LinkRefusal;
export type LinkRefusal = { readonly type: "REFUSED" } & (
  | { readonly code: "REGISTER_AGAIN" | "TRY_AGAIN" | "CALL_UNKNOWN" | "WRONG_KEY" }
  | Extract<CallError, { readonly code: "OVER_LIMIT" }>
);

/** Why an operator's call to an agent failed. */
export type CallRefusal =
  "AGENT_NOT_CONNECTED" | "AGENT_LOST" | "TIMED_OUT" | "TOO_MANY_CALLS" | "CALLER_REFUSED";

/** `<relay>/<call>` on an agent's answer. The local front door reports a hang-up by this name. */
export const CALL_NAME_HEADER = "Rimrock-Call-Name";

/** An operator's call as it goes to the agent. */
export interface RelayedCall extends Pick<link.CommandCall, "request_id" | "traceparent"> {
  readonly call: agent.Call;
  /** The relay keeps this to itself, and ends the call with the credential. */
  readonly proof?: Proof;
  /** The operator's headers Accept and Message-Accept. */
  readonly accept?: string;
  readonly message_accept?: string;
  /** The type of the records in `body`, which the agent decodes. */
  readonly records?: string;
  /** The caller, for the agent's authorizer. */
  readonly principal?: string;
  /** The real call, if `call` is only its cover: see `http/routes/agent-api.ts`. */
  readonly restricted?: link.RestrictedCall;
  /** Likewise under a cover. */
  readonly upgrade?: link.UpgradeCall;
  readonly volume?: link.VolumeCall;
  readonly port_forward?: link.PortForwardCall;
}

export type CallInputAnswer =
  | { readonly type: "PIECE"; readonly data: Uint8Array; readonly last: boolean }
  /** The operator has sent nothing meanwhile. */
  | { readonly type: "NOTHING" }
  | LinkRefusal;

export type AgentAnswers = readonly (readonly [agentId: AgentId, json: string])[];

/** What the edge knows at an upgrade. It sees none of the socket's messages. */
export interface SocketGrant {
  /** The machine's verified key, and the end of its token. Absent in an open realm. */
  readonly keyId?: string;
  readonly expiresMs?: number;
  readonly outputTailBytes?: number;
}

export interface RelayPort extends MeterPort {
  /** The answer to an agent's upgrade request. */
  openSocket(relayId: RelayId, grant: SocketGrant): Promise<Response>;
  /** Held until there are commands, at most for its `hold_ms` or `POLL_HOLD_MS`. */
  poll(relayId: RelayId, request: link.PollRequest): Promise<PollAnswer>;
  /** `bytes`: length of the report as it came. */
  /** `countedIn`: the isolate whose memory budget already includes the report. */
  report(
    relayId: RelayId,
    report: link.ReportRequest,
    bytes: number,
    countedIn?: string,
  ): Promise<LinkAnswer>;
  callReply(relayId: RelayId, reply: link.CallReply): Promise<LinkAnswer>;
  /** Held until the operator has sent something, at most `POLL_HOLD_MS`. */
  callInput(relayId: RelayId, request: link.CallInputRequest): Promise<CallInputAnswer>;
  /** The agent's own answer, streamed. `body`: what the operator streams to the agent. */
  call(
    relayId: RelayId,
    agentId: AgentId,
    call: RelayedCall,
    body?: ReadableStream<Uint8Array>,
  ): Promise<Response | CallRefusal>;
  /** The answers to GET_METRICS of those agents that give one within `waitMs`. */
  agentMetrics(
    relayId: RelayId,
    agentIds: readonly AgentId[],
    waitMs: number,
  ): Promise<AgentAnswers>;
  /** The caller has gone. Ignored unless the call is open. */
  callerHungUp(relayId: RelayId, callId: string): Promise<void>;
  wipe(): Promise<void>;
}

/** An object did not answer: it is restarting or overloaded, or the connection broke. */
export class ObjectUnreached extends Error {
  override readonly name = "ObjectUnreached";
  /** `master`, `directory`, or the name of a relay or a built-in framework. */
  object = "master";
}

/** The object could not write because its disk is full. */
export class DiskFull extends ObjectUnreached {}

/** The object has ended for good. An edge's copy of the directory may still list its cluster. */
export class ClusterDeleted extends ObjectUnreached {}

/** The object does not know the call: old code may run for five minutes after a deployment. */
export class ObjectOlder extends ObjectUnreached {}

/** The objects of one cluster, as the edge reaches them. */
export interface Cluster {
  readonly master: MasterPort;
  /** This cluster with `url` as the master's address. Absent if the address is configured. */
  readonly reachedAt?: (url: string) => Cluster;
  relay(relayId: RelayId): RelayPort;
  framework(name: BuiltInName): FrameworkPort;
}

/** The directory's content. Every edge holds a copy of all of it. */
export interface Listing {
  /** Rises with every change. */
  readonly version: number;
  readonly clusters: readonly ClusterEntry[];
  readonly issuers: readonly IssuerEntry[];
  /** Deleted clusters whose objects may still hold data. */
  readonly deleting?: readonly ClusterEntry[];
}

export interface ClusterEntry {
  readonly name: string;
  /** Names its objects and keys. A later cluster with the same name has another id. */
  readonly id: string;
  /** Host names that lead to it without `/c/NAME`. */
  readonly hosts: readonly string[];
  /** Absent for the default cluster. */
  readonly createdMs?: number;
}

export type ListingChange =
  | { readonly type: "CREATE_CLUSTER"; readonly cluster: ClusterEntry }
  /** The beginning and the end of a deletion. Both may be repeated. */
  | { readonly type: "DELETE_CLUSTER" | "FORGET_CLUSTER"; readonly id: string }
  | { readonly type: "SET_HOSTS"; readonly name: string; readonly hosts: readonly string[] }
  | { readonly type: "SET_ISSUER"; readonly issuer: IssuerEntry }
  /** Does nothing if the client secret was replaced meanwhile. */
  | { readonly type: "RESEAL_ISSUER"; readonly sealed: string; readonly replaces: string }
  | { readonly type: "REMOVE_ISSUER"; readonly name: string };

export interface DirectoryPort extends LivesPort {
  listing(): Promise<Listing>;
  change(change: ListingChange): Promise<Checked<Listing>>;
}

/** All objects, as the edge reaches them. */
export interface Deployment {
  readonly directory: DirectoryPort;
  /** `id` must come from the directory: the first call to an object creates it. */
  cluster(id: string): Cluster;
  /** Absent: the edge hashes passwords itself. */
  readonly hashPassword?: (password: Secret, salt?: string) => Promise<PasswordHash>;
  /** Counts a request for `rimrock cost`. */
  readonly meter?: (request: Request) => MeteredRequest;
}

export interface MeteredRequest extends Pick<Deployment, "cluster"> {
  /** Call it once the request has its response. */
  end(): void;
}
