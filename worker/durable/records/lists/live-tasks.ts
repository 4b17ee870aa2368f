/** The tasks in memory as entries. Statuses and labels are parsed only on demand. */

import { agentRef } from "../../../core/records/agent.ts";
import { frameworkRef } from "../../../core/records/framework.ts";
import {
  labelsInBody,
  latestStatus,
  statusRecord,
  taskRecord,
} from "../../../core/records/task.ts";
import { amountsIn, shortText } from "../../../core/records/values.ts";
import type { ColdReader } from "../../../core/state/cold.ts";
import type { TaskRow, UpdateRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import { taskKey } from "../../../core/state/tables.ts";
import { everyStatus } from "../../../core/task/timeline.ts";
import type { AgentRef, FrameworkRef, TaskRecord } from "../../../protocol/records/records.ts";
import { defined } from "../../../std/assert.ts";
import type { Pairs } from "./list.ts";
import type { Parsed } from "./task-cache.ts";
import type { LatestStatus, TaskEntry } from "./task-entry.ts";

const STATUS_BYTES = 60;

/** The rows of one moment. */
export class LiveTasks {
  readonly #state: MasterState;
  readonly #bodies: ColdReader;
  readonly #parsed: Parsed;
  readonly #rows: readonly TaskRow[];
  readonly #frameworks: ReadonlyMap<string, FrameworkRef>;

  constructor(state: MasterState, bodies: ColdReader, parsed: Parsed) {
    this.#state = state;
    this.#bodies = bodies;
    this.#parsed = parsed;
    this.#rows = state.tables.task.rows();
    this.#frameworks = new Map(
      state.tables.framework.rows().map((row) => [row.id, frameworkRef(row)]),
    );
  }

  /** Newest first. Batches are small while their rows need parsing. */
  *batches(): Generator<readonly TaskEntry[]> {
    for (let [end, size] = [this.#rows.length, 4]; end > 0;) {
      const { misses } = this.#parsed;
      yield this.#rows.slice(Math.max(end - size, 0), end).map((row) => new LiveTask(row, this));
      end -= size;
      size = this.#parsed.misses > misses ? 4 : 128;
    }
  }

  record(row: TaskRow): TaskRecord {
    return taskRecord(row, {
      framework: this.framework(row),
      agent: this.agent(row),
      body: this.#bodies.get("taskBody", row.seq),
      updates: this.#updates(row),
    });
  }

  framework({ frameworkId }: TaskRow): FrameworkRef {
    return defined(this.#frameworks.get(frameworkId), "a task has its framework");
  }

  agent({ agentId }: TaskRow): AgentRef {
    return agentRef(this.#state, agentId);
  }

  labels(row: TaskRow): Pairs {
    const parsed = this.#parsed;
    return (
      parsed.labels.get(row) ??
      parsed.keep(
        parsed.labels,
        row,
        parsed.shared(labelsInBody(this.#bodies.get("taskBody", row.seq)) ?? {}),
      )
    );
  }

  firstStatusMs(row: TaskRow): number {
    const parsed = this.#parsed;
    const known = parsed.launches.get(row);
    if (known !== undefined) return known;
    const [first] = everyStatus(row);
    return parsed.keep(parsed.launches, row, first ? Date.parse(statusRecord(first).time) : 0);
  }

  status(row: TaskRow): LatestStatus {
    const parsed = this.#parsed;
    // An update that waits for its framework arrives without a change to the row.
    const updates = row.state !== row.statusState ? this.#updates(row) : [];
    const isSettled = updates.length === 0;
    const known = isSettled && parsed.statuses.get(row);
    if (known) return known;
    const { time, reason, message, healthy } = latestStatus(row, updates) ?? {};
    const status = {
      sinceMs: time === undefined ? (row.launchedMs ?? 0) : Date.parse(time),
      verdict: parsed.shared({ reason, message, healthy }),
    };
    return isSettled ? parsed.keep(parsed.statuses, row, status, STATUS_BYTES) : status;
  }

  #updates({ frameworkId, id, seq }: TaskRow): readonly UpdateRow[] {
    const { tables, index } = this.#state;
    const key = taskKey(frameworkId, id);
    return tables.task.get(key)?.seq === seq ? index.updatesOfTask(key) : [];
  }
}

class LiveTask implements TaskEntry {
  readonly source: TaskRow;
  readonly #tasks: LiveTasks;

  constructor(row: TaskRow, tasks: LiveTasks) {
    this.source = row;
    this.#tasks = tasks;
  }

  get id() {
    return this.source.id;
  }
  get name() {
    return shortText(this.source.name);
  }
  get state() {
    return this.source.state;
  }
  get role() {
    return this.source.role;
  }
  get user() {
    return this.source.user;
  }
  get author() {
    return this.source.author;
  }
  get run() {
    return this.source.seq;
  }
  get tie() {
    return this.source.seq;
  }
  get launchedMs() {
    return this.source.launchedMs ?? this.#tasks.firstStatusMs(this.source);
  }
  get resources() {
    return amountsIn(this.source.resources);
  }
  get framework() {
    return this.#tasks.framework(this.source);
  }
  get agent() {
    return this.#tasks.agent(this.source);
  }
  get labels() {
    return this.#tasks.labels(this.source);
  }
  get sinceMs() {
    return this.#tasks.status(this.source).sinceMs;
  }
  get verdict() {
    return this.#tasks.status(this.source).verdict;
  }
}
