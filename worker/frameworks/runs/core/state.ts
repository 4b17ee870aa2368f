/** The tables of runs, and the indexes that follow them. */

import { principalOfBuiltIn } from "../../../api/built-ins.ts";
import { type Holder, Holdings, type Usage } from "../../../api/totals.ts";
import type { InstanceState, RunDefinition } from "../../../protocol/runs.ts";
import { defined } from "../../../std/assert.ts";
import type { Table } from "../../../std/table.ts";
import { TimerQueue } from "../../../std/timer-queue.ts";
import type { ColdTable, Stored } from "../../core/contract.ts";
import { RoleTally } from "../../core/role-tally.ts";
import { Session } from "../../core/session.ts";
import { dueTimes, Tables } from "../../core/tables.ts";
import { type InstanceRow, instanceKey, isOver, type RunRow } from "./rows.ts";

export class State {
  readonly tables: Tables;
  readonly session: Session;
  readonly runs: Table<RunRow>;
  readonly instances: Table<InstanceRow>;
  readonly definitions: ColdTable<RunDefinition>;
  /** Run ids by deadline. */
  readonly deadlines = new TimerQueue<string>();
  /** Instance keys by `askAtMs`. */
  readonly questions = new TimerQueue<string>();
  readonly live = new Holdings();
  readonly liveRoles = new RoleTally("runRoles");
  readonly ended = new Holdings();
  /** The roles of live runs. */
  readonly roles = new Map<string, { runs: number; readonly waiting: Set<string> }>();
  readonly #ends = new Map<Holder, TimerQueue<string>>();
  readonly #counts = new Map<string, Record<InstanceState, number>>();
  readonly #instanceKeyOfTask = new Map<string, string>();
  readonly #runOfRequest = new Map<string, RunRow>();

  constructor(stored: Stored) {
    this.tables = new Tables(stored);
    this.session = new Session(this.tables, principalOfBuiltIn("runs"));
    this.definitions = stored.cold("definition");
    this.runs = this.tables.open<RunRow>("run", ({ id }) => id, [
      dueTimes(this.deadlines, (run) =>
        run.stop || run.endedMs !== undefined ? undefined : run.deadlineMs,
      ),
      (_, before, after) => this.#followRun(before, after),
    ]);
    this.instances = this.tables.open<InstanceRow>("instance", instanceKey, [
      dueTimes(this.questions, ({ launch }) => launch?.askAtMs),
      (key, before, after) => this.#followTasks(key, before, after),
      (_, before, after) => {
        if (after) this.#countInstance(after, 1);
        if (before) this.#countInstance(before, -1);
      },
    ]);
  }

  run(id: string): RunRow {
    return defined(this.runs.get(id), `run ${id} exists`);
  }

  definitionOf({ id }: RunRow): RunDefinition {
    return defined(this.definitions.get(id), `run ${id} has a definition`);
  }

  countsOf({ id }: RunRow): Readonly<Record<InstanceState, number>> {
    return defined(this.#counts.get(id), `run ${id} has instances`);
  }

  instancesOf({ id: runId, instances: length }: RunRow): readonly InstanceRow[] {
    const keys = Array.from({ length }, (_, index) => instanceKey({ runId, number: index + 1 }));
    return keys.map((key) => defined(this.instances.get(key), "a run has all its instances"));
  }

  instanceOfTask(taskId: string): InstanceRow | undefined {
    return this.instances.get(this.#instanceKeyOfTask.get(taskId) ?? "");
  }

  runOfRequest(owner: string | undefined, key: string): RunRow | undefined {
    return this.#runOfRequest.get(requestKey(owner, key));
  }

  /** The ids of a principal's ended runs, by the time of their end. */
  endsOf(owner: Holder): TimerQueue<string> {
    const ends = this.#ends.get(owner) ?? new TimerQueue<string>();
    this.#ends.set(owner, ends);
    return ends;
  }

  #followRun(before: RunRow | undefined, after: RunRow | undefined): void {
    if (after?.endedMs !== undefined) this.endsOf(after.owner).set(after.id, after.endedMs);
    else if (before?.endedMs !== undefined) this.endsOf(before.owner).delete(before.id);
    if (after) this.#countRun(after, 1);
    if (before) this.#countRun(before, -1);
    if (before?.request) this.#runOfRequest.delete(requestKey(before.owner, before.request.key));
    if (after?.request) this.#runOfRequest.set(requestKey(after.owner, after.request.key), after);
    if (before && !after) this.#counts.delete(before.id);
  }

  #countRun(run: RunRow, by: 1 | -1): void {
    const { role, owner, endedMs } = run;
    (endedMs === undefined ? this.live : this.ended).add(owner, usageOf(run), by);
    if (endedMs !== undefined) return;
    this.liveRoles.add(owner, role, by);
    const entry = this.roles.get(role) ?? { runs: 0, waiting: new Set() };
    entry.runs += by;
    if (entry.runs === 0) this.roles.delete(role);
    else this.roles.set(role, entry);
  }

  #countInstance({ runId, state }: InstanceRow, by: 1 | -1): void {
    const counts = this.#counts.get(runId) ?? {
      WAITING: 0,
      RUNNING: 0,
      FINISHED: 0,
      FAILED: 0,
      KILLED: 0,
    };
    this.#counts.set(runId, counts);
    counts[state] += by;
    const waiting = this.roles.get(this.run(runId).role)?.waiting;
    if (counts.WAITING > 0) waiting?.add(runId);
    else waiting?.delete(runId);
  }

  #followTasks(key: string, before: InstanceRow | undefined, after: InstanceRow | undefined): void {
    const { ledger } = this.session;
    if (after?.launch === undefined) {
      for (const { id } of before?.launch?.tasks ?? []) {
        this.#instanceKeyOfTask.delete(id);
        ledger.forget(id);
      }
      return;
    }
    for (const task of after.launch.tasks) {
      this.#instanceKeyOfTask.set(task.id, key);
      if (isOver(task)) ledger.forget(task.id);
      else ledger.add(task.id, after.launch.site.agentId);
    }
  }
}

export function usageOf({ tasks, bytes }: RunRow): Usage {
  return { runs: 1, runTasks: tasks, runBytes: bytes };
}

function requestKey(owner: string | undefined, key: string): string {
  return JSON.stringify([owner, key]);
}
