/** What the edge, the master and the object of a built-in framework say to each other. */

import type { BuiltInName } from "../api/built-ins.ts";
import type { Author, Identity } from "../api/identity.ts";
import type { RelayId } from "../protocol/ids.ts";
import type { Step } from "../protocol/link/endpoint-log.ts";
import type { Announcement } from "../protocol/records/events.ts";
import type { AuditedCommand } from "../protocol/records/records.ts";
import type { Traced } from "../protocol/trace.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import type { MeterPort } from "./meter.ts";

/** The master's half of an exchange. It is never repeated: a failure ends the subscription. */
export interface Delivered {
  /** Names the subscription that the master has, or has just refused. */
  readonly subscription: string | undefined;
  readonly events: readonly scheduler.Event[];
  /** The key of the last announcement that the master has stored. */
  readonly announced: string | undefined;
  /** An older master would take an audit entry for an event. */
  readonly takesAudit?: true;
  /** The call of an `EarlyCall` that the master has applied since the previous exchange. */
  readonly applied?: scheduler.Call;
}

/**
 * A call that asks for offers, sent with the request for an exchange so that this exchange already
 * brings them. It is only a copy: the master may ignore it, as older ones do, and it may be
 * outdated or precede a step that fails. The framework corrects that when it sees `applied`.
 */
export interface EarlyCall {
  readonly subscription: string;
  readonly call: scheduler.Call;
}

export type News = Announcement | { readonly audit: AuditedCommand };

export interface AuthoredCall {
  readonly call: scheduler.Call;
  /** One per operation of an ACCEPT, or per entry of `claims`, `every_agent` and `demand`. */
  readonly authors?: readonly Author[];
}

/** The framework's half. */
export type Collected =
  | {
      readonly type: "CALLS";
      readonly calls: readonly AuthoredCall[];
      readonly hasMore: boolean;
      readonly announcements: readonly (readonly [key: string, News])[];
    }
  | { readonly type: "SUBSCRIBE"; readonly subscription: string; readonly call: scheduler.Call }
  /** The framework has no use for a subscription. */
  | { readonly type: "UNUSED" }
  | { readonly type: "FAILED" };

/** A caller that the master has admitted. */
export type Visitor = Identity & Traced & { readonly source?: string };

/** What a built-in framework may ask of the master in the name of a caller. */
export interface MasterAccess {
  /** Serves the master's public API. */
  request(request: Request, caller: Visitor): Response | Promise<Response>;
  /** The caller with its current rights. Undefined: it may no longer follow events. */
  readmit(caller: Visitor): Promise<Visitor | undefined>;
}

/** The first line of a `fetch` to the object. The body of a visit follows it. */
export type FrameworkRequest =
  | {
      readonly type: "VISIT";
      readonly caller: Visitor;
      readonly clusterUrl: string;
      readonly method: string;
      /** Relative to the cluster, with the query. */
      readonly path: string;
      readonly headers: Readonly<Record<string, string>>;
    }
  /** Answered with one `FrameworkRecord` a line, and then `EXPORT_END`. */
  | { readonly type: "EXPORT"; readonly hasSecrets: boolean };

/** The line after an object's last record. Between objects, a broken stream may look complete. */
export const EXPORT_END = "end";

/** In a backup. A later record replaces an earlier one of the same key, or continues its text. */
export interface FrameworkRecord {
  readonly builtIn: BuiltInName;
  readonly space: string;
  readonly key: string;
  /** Absent: the key is deleted. */
  readonly text?: string;
  readonly continues?: true;
}

/** A relay's request for the endpoints that its agents follow. */
export interface EndpointRead {
  readonly relayId: RelayId;
  readonly from: string;
  /** An agent needs the whole table. */
  readonly wantsAll: boolean;
  /** How many of its agents follow them. Older relays do not say. */
  readonly agents?: number;
}

export interface EndpointNews {
  readonly version: string;
  /** Undefined: the framework does not know the version `from`. */
  readonly steps: readonly Step[] | undefined;
  readonly all: readonly Step[] | undefined;
}

export interface FrameworkRpc {
  exchange(delivered: Delivered): Promise<Collected>;
  /** Undefined: the framework has failed, or has no endpoints. */
  readEndpoints(read: EndpointRead): Promise<EndpointNews | undefined>;
  /** Keeps a line's records for an import. Without a line, drops all that it keeps. */
  stage(line?: { readonly digest: string; readonly records: string }): Promise<void>;
  /** Whether the framework could start with the staged records. */
  checkStaged(): Promise<boolean>;
  /** The master has begun a new life. */
  renewed(cause: "IMPORT" | "RESTORE"): Promise<void>;
  wipe(): Promise<void>;
}

export interface FrameworkPort extends Omit<FrameworkRpc, "exchange" | "readEndpoints">, MeterPort {
  request(request: FrameworkRequest, body?: Uint8Array): Promise<Response>;
}
