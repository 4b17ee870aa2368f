/** Observes what really happens on a simulated machine, for checks from outside. */

import type * as link from "../../../worker/protocol/link/messages.ts";
import type { Change } from "../../../worker/std/table.ts";
import type { Launch } from "../../core/effect.ts";
import type { Batch } from "../../host/host.ts";

export type ContainerEnd =
  | { readonly type: "EXITED"; readonly code: number }
  | { readonly type: "KILLED" }
  | { readonly type: "LAUNCH_FAILED" };

/** Each `run` is a `runKey`. A method may throw to report a broken rule. */
export interface Witness {
  /** The agent is about to commit these steps. */
  stepped(batch: Batch): void;
  committed(changes: readonly Change[]): void;
  /** The agent has stored that it carried out these commands. */
  took(commands: readonly link.Command[]): void;
  fetching(run: string): void;
  launched(run: string, launch: Launch): void;
  started(run: string, intent: number | string): void;
  ended(run: string, end: ContainerEnd): void;
}

export function runKey(runNumber: number, taskId: string): string {
  return `${runNumber}/${taskId}`;
}
