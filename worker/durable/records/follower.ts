/**
 * A follower keeps something beside the master's state, or passes events on. It decides nothing
 * about the cluster, and ends with the state in memory.
 *
 * It writes only in `follow`, within a turn's transaction. When the outside has answered, it notes
 * the result in memory and asks for a turn. If a turn fails, a new follower starts from the store.
 */

import type { Stepped } from "../../core/records/turn-view.ts";
import type { RecordTableName } from "../../core/state/cold-tables.ts";
import type { Input } from "../../core/state/input.ts";
import type { MasterState } from "../../core/state/state.ts";
import type { HistoryPort } from "../../history/database.ts";
import type { SenderPorts } from "../../hooks/send.ts";
import type { LimitWarning } from "../../protocol/cloudflare/free-plan.ts";
import type { EventBody } from "../../protocol/records/events.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import type { EventLog, LogBounds } from "../store/event-log.ts";
import type { MasterStore } from "../store/master-store.ts";

export interface Follower {
  /** Runs in every turn, the first of which is RESTARTED. It must be quick. */
  follow?(turn: FollowedTurn): void;
  /** Runs after each turn, and when `log.stored` has grown. Calls to the outside begin here. */
  proceed?(): void;
  /** When it needs a turn. After that turn's `proceed`, this must be later or undefined. */
  dueMs?(): number | undefined;
  /** The oldest event that it still needs. The log drops it only when it is full. */
  neededFrom?(): number | undefined;
  /** For `/metrics/snapshot`. */
  metrics?(): Readonly<Record<string, number>>;
  close?(): void;
}

export interface FollowedTurn extends Stepped {
  /** Not in the log yet. A follower may add to them or replace one. */
  readonly events: EventBody[];
  /** Undefined deletes the text. Reads see the write once the turn is over. */
  write(table: RecordTableName, number: number, text: string | undefined): void;
}

export interface FollowerContext {
  readonly ports: RecordPorts;
  readonly state: MasterState;
  readonly log: EventLog;
  /** Takes a turn now, unless the follower is closed. Never call it in `follow` or `proceed`. */
  takeTurn(input?: Input): void;
}

export interface LimitPort {
  /** The latest, which may have ended. */
  warning(): LimitWarning | undefined;
  /** False while the master has no address at which to look for a limit. */
  readonly isActive: boolean;
  /** No recent check shows that clients could reach the master. */
  readonly mayFollowLimit: boolean;
  /** Soon ends this instance if a limit keeps clients from reaching it, or else records that. */
  checkBeforeRemoval(): void;
}

export interface RecordPorts {
  readonly store: MasterStore;
  readonly runtime: Runtime;
  readonly hooks?: Pick<SenderPorts, "keys" | "network"> | undefined;
  /** Absent without a database. */
  readonly history?: HistoryPort;
  /** Has another object write a little. Absent where no disk can fill up, as in memory. */
  readonly tryWrite?: (object: string) => Promise<unknown>;
  /** Absent where the master does not look for the limits of a Cloudflare account. */
  readonly freePlan?: LimitPort;
  /** The cluster's id in the directory, which outlasts imports and restores. */
  readonly clusterId: string;
  /** For tests. */
  readonly logBounds?: LogBounds;
}
