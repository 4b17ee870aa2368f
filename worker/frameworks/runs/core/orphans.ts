/**
 * The tasks that were given up as unreachable. Each is killed when its agent returns. A gang's
 * member gets no grace period, and holds up the gang's next attempt until it has ended.
 */

import { isAway, isTerminal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { Row, Table } from "../../../std/table.ts";
import type { Session } from "../../core/session.ts";
import { SetIndex } from "../../core/set-index.ts";
import type { Tables } from "../../core/tables.ts";
import type { RunRow } from "./rows.ts";

/** Beyond this, the oldest is forgotten: its machine is unlikely to return. */
const ORPHANS_MAX = 5_000;
const AT_ONCE = { grace_period: { nanoseconds: 0n } };

interface OrphanRow extends Row {
  readonly taskId: string;
  readonly runId: string;
  readonly agentId: string;
  readonly isReachable: boolean;
  readonly hasGrace?: boolean;
}

export class Orphans {
  readonly #tables: Tables;
  readonly #rows: Table<OrphanRow>;
  /** By run id, the ids of its reachable orphans. */
  readonly #reachable = new SetIndex();

  constructor(tables: Tables, { ledger }: Session) {
    this.#tables = tables;
    this.#rows = tables.open<OrphanRow>("orphan", ({ taskId }) => taskId, [
      this.#reachable.follower(({ runId, isReachable }) => (isReachable ? [runId] : [])),
      (taskId, before, after) => {
        if (before && after) return;
        ledger.forget(taskId);
        if (after === undefined) return;
        ledger.add(taskId, after.agentId);
        ledger.kill(taskId, after.hasGrace ? undefined : AT_ONCE);
      },
    ]);
  }

  has(taskId: string): boolean {
    return this.#rows.has(taskId);
  }

  holdUp(runId: string): boolean {
    return this.#reachable.has(runId);
  }

  add({ id: runId, gang }: RunRow, taskId: string, agentId: string): void {
    const [oldest] = this.#rows.values();
    if (oldest && this.#rows.size >= ORPHANS_MAX) this.#rows.delete(oldest.taskId);
    this.#rows.put({
      seq: this.#tables.newSeq(),
      taskId,
      runId,
      agentId,
      isReachable: false,
      hasGrace: !gang,
    });
  }

  /** Returns the id of the run, if the task is an orphan. */
  update({ task_id, state }: mesos.TaskStatus): string | undefined {
    const orphan = this.#rows.get(task_id.value);
    if (orphan === undefined) return undefined;
    if (isTerminal(state)) this.#rows.delete(orphan.taskId);
    else if (orphan.isReachable === isAway(state))
      this.#rows.put({ ...orphan, isReachable: !isAway(state) });
    return orphan.runId;
  }
}
