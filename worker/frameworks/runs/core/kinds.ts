/** What the core of runs takes and gives. */

import type { RunDefinition, RunUpdate } from "../../../protocol/runs/runs.ts";
import type { TaskSignal } from "../../../protocol/tasks/signals.ts";
import type { Result } from "../../../std/result.ts";
import type { Turn } from "../../core/turn.ts";
import type { RunRow } from "./rows.ts";
import type { State } from "./state.ts";

export interface CreateRun {
  readonly type: "CREATE";
  /** Has passed `parseRun`. */
  readonly definition: RunDefinition;
  readonly request?: RunRow["request"];
}

export interface UpdateRun {
  readonly type: "UPDATE";
  readonly id: string;
  /** Has passed `parseUpdate`. */
  readonly changes: RunUpdate;
}

export interface KillInstance {
  readonly type: "KILL_INSTANCE";
  readonly id: string;
  readonly number: number;
}

/** For the running instances, or only for that of `number`. */
export type Interruption = { readonly id: string; readonly number?: number } & (
  | { readonly type: "REQUEUE" }
  | { readonly type: "SIGNAL"; readonly signal: TaskSignal }
);

export interface RunRefusal {
  readonly status: 400 | 403 | 404 | 409;
  readonly message: string;
}

export interface RunsKinds {
  readonly state: State;
  readonly command:
    | CreateRun
    | UpdateRun
    | KillInstance
    | Interruption
    | { readonly type: "KILL" | "RETRY"; readonly id: string };
  readonly reply: Result<RunRow, RunRefusal>;
  readonly notice: never;
}

export type RunsTurn = Turn<RunsKinds>;
