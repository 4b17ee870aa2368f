/** What travels between a stub and its object: RPC methods, and the requests of `fetch`. */

import type { BuiltInName } from "../api/built-ins.ts";
import type { Proof } from "../api/identity.ts";
import type { MasterCall, RelayBatch, RelayBatchAnswer } from "../core/relay/exchange.ts";
import type { Principal } from "../core/state/input.ts";
import type { AgentId, RelayId } from "../protocol/ids.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import type { ExportCall, KeeperPort } from "./backup.ts";
import type { EarlyCall } from "./built-in.ts";
import type { MergedCall, WithMergers } from "./merging.ts";
import type { MeterPort } from "./meter.ts";
import type {
  Applied,
  DocumentPath,
  EdgeInput,
  MasterPort,
  RelayPort,
  RimrockAnswer,
  SocketGrant,
  StreamRequest,
} from "./ports.ts";

/** The RPC methods of the master's host. It serves the other methods of its port by `fetch`. */
export interface MasterRpc
  extends Omit<
    MasterPort,
    | "subscribe"
    | "subscribeOperator"
    | "readLong"
    | "document"
    | "readExport"
    | "events"
    | keyof KeeperPort
    | keyof MeterPort
  > {
  /** From a merger: like `apply` for each call in turn. */
  applyMerged(calls: readonly MergedCall[]): Promise<readonly WithMergers[]>;
  /** Like `apply`, but answers only when the relays have received the turn's messages. */
  applyEverywhere: MasterPort["apply"];
  /** `apply` or `applyEverywhere`. Undefined: this release does not serve the Rimrock call. */
  applyIfServed(
    principal: Principal,
    input: EdgeInput,
    options: { readonly everywhere: boolean },
  ): Promise<Applied | undefined>;
  /** Likewise for `ask`. */
  askIfServed(principal: Principal, call: rimrock.Call): Promise<RimrockAnswer | undefined>;
  /** Asked before a Rimrock call if the edge or the master is older than the two methods above. */
  serves(type: rimrock.CallType): Promise<boolean>;
  /** A built-in framework asks for an exchange. */
  collect(name: BuiltInName, early?: EarlyCall): Promise<void>;
  /** Undefined: the turn failed, and no part of the batch was applied. */
  relayBatch(batch: RelayBatch): Promise<RelayBatchAnswer | undefined>;
}

export interface RelayRpc
  extends Omit<RelayPort, "call" | "openSocket" | "wipe" | keyof MeterPort> {
  fromMaster(call: MasterCall): Promise<void>;
  /** From the services framework. False: no agent of this relay follows the endpoints. */
  endpointsChanged(relayId: RelayId): Promise<boolean>;
}

/** On the answer of a relay object's `fetch`: nothing came from the agent, and why. */
export const CALL_REFUSAL_HEADER = "Rimrock-Call-Refusal";

/** The body of a request to the master's object. Calls are JSON text. */
export type ObjectRequest = { readonly principal: Principal } & (
  | { readonly type: "SUBSCRIBE"; readonly call: string; readonly encoding: MessageEncoding }
  | { readonly type: "OPERATOR_SUBSCRIBE"; readonly encoding: MessageEncoding }
  | { readonly type: "EVENTS"; readonly request: StreamRequest }
  | { readonly type: "EXPORT"; readonly call: ExportCall }
  | { readonly type: "READ"; readonly call: string; readonly encoding: MessageEncoding }
  | {
      readonly type: "DOCUMENT";
      readonly path: DocumentPath;
      readonly query: Readonly<Record<string, string>>;
    }
);

export type RequestOf<T extends ObjectRequest["type"]> = Extract<
  ObjectRequest,
  { readonly type: T }
>;

/** On the answer of the master's object: the body is not a stream but an `Applied`. */
export const NO_STREAM_HEADER = "Rimrock-No-Stream";

/** On the answer of the master's object: the document is there already, as one piece. */
export const WHOLE_HEADER = "Rimrock-Whole";

/** Carries the `RelayObjectCall` when the request's body is the operator's stream. */
export const CALL_HEADER = "Rimrock-Call";

/** Carries the `SocketRequest` of an upgrade. */
export const SOCKET_HEADER = "Rimrock-Socket";

export interface SocketRequest {
  readonly relayId: RelayId;
  readonly grant: SocketGrant;
}

/** A `fetch` request to a relay's object. */
export interface RelayObjectCall {
  readonly relayId: RelayId;
  readonly agentId: AgentId;
  readonly proof?: Proof;
  /** A Command.Call as JSON text. */
  readonly call: string;
}
