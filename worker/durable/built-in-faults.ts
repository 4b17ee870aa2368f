/**
 * The turns that have failed on one built-in framework's calls. Each ends a life of the master with
 * all its streams, and the framework would repeat the call at once. So this outlasts lives.
 */

import type * as scheduler from "../protocol/v1/scheduler.ts";

const PAUSE_FIRST_MS = 1_000;
const PAUSE_LAST_MS = 60_000;
const FORGOTTEN_MS = 300_000;
/** Earlier ones may be the disk's. */
const FAULTS_TO_BLAME_LAUNCH = 3;

export class BuiltInFaults {
  #count = 0;
  #errors: scheduler.Event[] = [];
  /** The framework gets no exchange before this time. */
  pausedUntilMs = 0;

  get hasAny(): boolean {
    return this.#count > 0;
  }

  note(nowMs: number, call: scheduler.Call | undefined): void {
    if (nowMs - this.pausedUntilMs > FORGOTTEN_MS) this.forget();
    this.pausedUntilMs = nowMs + Math.min(PAUSE_FIRST_MS * 2 ** this.#count++, PAUSE_LAST_MS);
    if (this.#count < FAULTS_TO_BLAME_LAUNCH) return;
    const tasks = (call?.accept?.operations ?? []).flatMap(
      ({ launch, launch_group }) => launch?.task_infos ?? launch_group?.task_group.tasks ?? [],
    );
    const error = {
      state: "TASK_ERROR",
      source: "SOURCE_MASTER",
      reason: "REASON_TASK_INVALID",
      message:
        "Internal error in the master while launching this task. See the master's log, and " +
        "please report this bug",
      timestamp: nowMs / 1_000,
    } as const;
    this.#errors = tasks.map(({ task_id, agent_id }) => ({
      type: "UPDATE",
      update: { status: { ...error, task_id, agent_id } },
    }));
  }

  forget(): void {
    this.#count = 0;
  }

  /** For the next subscription: the ends of the tasks that could not be launched. */
  takeErrors(): readonly scheduler.Event[] {
    return this.#errors.splice(0);
  }
}
