/** What the edge, the directory and a master's object exchange about the store as a whole. */

import type { Checked } from "../api/request.ts";
import type { AuditRow } from "../core/state/audit-rows.ts";
import type { Principal } from "../core/state/input.ts";
import type { TableName } from "../core/state/rows.ts";
import type { RelayId } from "../protocol/ids.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";

/** The message of every exception from an object whose cluster is deleted. */
export const CLUSTER_DELETED = "this object's cluster is deleted";

export type ExportCall = Extract<rimrock.CallType, "EXPORT" | "EXPORT_SECRETS">;

/** Every import and restore begins a life. The directory holds it, where no restore reaches it. */
export interface StoreLife {
  readonly name: string;
  /** A store from another life loses the credentials made before this time. */
  readonly validFromMs: number;
  readonly audit: Omit<AuditRow, "seq">;
  /** The bookmark that undoes the latest restore. */
  readonly undo?: string;
  /** Tables that wait in the directory until the restored store has taken them. */
  readonly carried?: { readonly tables: readonly TableName[]; readonly parts: number } | undefined;
}

/** What the directory stores for each cluster besides the listing. */
export interface LivesPort {
  /** Undefined in the first life. */
  lifeOf(clusterId: string): Promise<StoreLife | "DELETED" | undefined>;
  /** Drops the carried parts unless the life names some. */
  setLife(clusterId: string, life: StoreLife): Promise<void>;
  carry(clusterId: string, part: number, text: string): Promise<void>;
  carried(clusterId: string, part: number): Promise<string>;
  /** Notes a relay for the day its cluster is deleted. False: it is deleted already. */
  addRelay(clusterId: string, relayId: RelayId): Promise<boolean>;
  relaysOf(clusterId: string): Promise<readonly RelayId[]>;
  removeRelay(clusterId: string, relayId: RelayId): Promise<void>;
}

/** One line of a backup file, verified by the edge. */
export interface StagedPart {
  /** The digests of the line before, "" for the header, and of this one. */
  readonly previous: string;
  readonly digest: string;
  /** A JSON list. */
  readonly records: string;
}

export type Renewal =
  /** `digest`: of the last staged line. */
  | { readonly type: "IMPORT"; readonly digest: string }
  | { readonly type: "RESTORE"; readonly toMs: number }
  | { readonly type: "UNDO_RESTORE" };

/** The edge authorizes these calls: all but `census` work on a store that does not load. */
export interface KeeperPort {
  stage(part: StagedPart): Promise<Checked<undefined>>;
  /** Returns only if it refuses. Otherwise the object restarts, which fails the call. */
  renew(principal: Principal, life: string, renewal: Renewal): Promise<Checked<undefined>>;
  /** Starts the master and counts its rows. Fails unless `life`, if given, has begun. */
  census(life?: string): Promise<Checked<rimrock.Census>>;
  wipe(): Promise<void>;
}

/** An object's values by key, as the platform's `storage.kv` offers them. */
export interface Values {
  get<T>(key: string): T | undefined;
  put(key: string, value: unknown): void;
  delete(key: string): unknown;
  list<T>(options: { prefix: string; limit?: number }): Iterable<[string, T]>;
}

/** One at a time, because a list reads the values too. */
export function deleteValues(values: Values, prefix: string): void {
  for (;;) {
    const [first] = [...values.list({ prefix, limit: 1 })];
    if (first === undefined) return;
    values.delete(first[0]);
  }
}
