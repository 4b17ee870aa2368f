/** A backup does not know what ran after it was made, so nothing from that time runs by itself. */

import { endRun, skip } from "./endings.ts";
import type { JobsTurn } from "./kinds.ts";
import { IMPORT_ASK_MS } from "./limits.ts";
import { hasBegun, runKey } from "./rows.ts";
import { successesAbove } from "./successes.ts";

export const BEFORE_IMPORT =
  "Not run again: the cluster was restored from a backup, and this run may already have happened after the backup was taken";

export function distrustImported(turn: JobsTurn): void {
  const { state, nowMs } = turn;
  state.imports.put({ seq: 0, atMs: nowMs, askAtMs: nowMs + IMPORT_ASK_MS });
  for (const run of state.runs.rows()) {
    // The instances of a skipped run have gone with it.
    if (!state.runs.has(runKey(run))) continue;
    if (run.progress && hasBegun(run)) {
      const { instances, opened, failed, failure = { message: BEFORE_IMPORT } } = run.progress;
      const unopened = instances - opened - successesAbove(run.successes, opened);
      const rest = { opened: instances, failed: failed + unopened };
      if (opened < instances)
        state.runs.put({ ...run, progress: { ...run.progress, ...rest, failure } });
    } else if (run.state === "RUNNING")
      state.runs.put({ ...run, isImported: true, mayHaveRun: true });
    else if (hasBegun(run)) endRun(turn, run, { state: "FAILED", message: BEFORE_IMPORT });
    else skip(turn, run, "MISSED", BEFORE_IMPORT);
  }
}

/** Without a subscription the call is dropped, but the next subscription asks the same. */
export function askAfterImport({ state, nowMs, effects }: JobsTurn): void {
  const { imported } = state;
  if (imported?.askAtMs === undefined || imported.askAtMs > nowMs) return;
  state.imports.put({ ...imported, askAtMs: undefined });
  effects.push({ type: "CALL", call: { type: "RECONCILE", reconcile: {} } });
}
