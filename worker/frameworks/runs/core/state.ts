/** The tables of runs, and the indexes that follow them. */

import { principalOfBuiltIn } from "../../../api/built-ins.ts";
import { type Holder, Holdings, type Usage } from "../../../api/totals.ts";
import { runClaimId } from "../../../protocol/runs/run-tasks.ts";
import type { InstanceState, RunDefinition } from "../../../protocol/runs/runs.ts";
import { defined } from "../../../std/assert.ts";
import type { Row, Table } from "../../../std/table.ts";
import { TimerQueue } from "../../../std/timer-queue.ts";
import type { ColdTable, Stored } from "../../core/contract.ts";
import { RoleTally } from "../../core/role-tally.ts";
import { Session } from "../../core/session.ts";
import { SetIndex } from "../../core/set-index.ts";
import { dueTimes, Tables } from "../../core/tables.ts";
import { waitEndMs } from "../../core/unreachable.ts";
import { Archive } from "./archive.ts";
import { Orphans } from "./orphans.ts";
import { PastUse } from "./past-use.ts";
import { People } from "./people.ts";
import { PersonLimits } from "./person-limits.ts";
import {
  type ArrayRow,
  holderOf,
  type InstanceRow,
  instanceKey,
  isDeferred,
  isOver,
  type RunRow,
  tasksPerInstance,
  waitSecondsOf,
  waitsFor,
  watchedBy,
} from "./rows.ts";
import { SizeTurns } from "./size-turns.ts";
import { Waiting } from "./waiting.ts";

type Counts = Record<InstanceState, number>;

/** The highest number of a run, stored only once that run is forgotten. */
interface NumberRow extends Row {
  readonly last: number;
}

const NONE: Readonly<Counts> = { WAITING: 0, RUNNING: 0, FINISHED: 0, FAILED: 0, KILLED: 0 };

export class State {
  readonly tables: Tables;
  readonly session: Session;
  readonly runs: Table<RunRow>;
  readonly instances: Table<InstanceRow>;
  readonly arrays: Table<ArrayRow>;
  readonly archive: Archive;
  readonly orphans: Orphans;
  readonly definitions: ColdTable<RunDefinition>;
  /** Run ids by deadline. */
  readonly deadlines = new TimerQueue<string>();
  /** Run ids by `startAtMs`. */
  readonly startTimes = new TimerQueue<string>();
  /** Instance keys by `askAtMs`. */
  readonly questions = new TimerQueue<string>();
  /** Instance keys by the end of their backoff, and of their wait for an unreachable agent. */
  readonly retryTimes = new TimerQueue<string>();
  readonly waitEnds = new TimerQueue<string>();
  /** Instance keys by run: those in their backoff, the unreachable ones, and the overdue. */
  readonly delayed = new SetIndex();
  readonly absent = new SetIndex();
  readonly overdue = new SetIndex();
  /** By the ID of a run, the live runs that wait for it. */
  readonly dependents = new SetIndex();
  /** By the ID of a run, the live runs that depend on single instances of it. */
  readonly watchers = new SetIndex();
  /** The IDs of the watchers to check. All are due at once. */
  readonly checks = new TimerQueue<string>();
  /** Instance keys by run: the pending ones that wait for instances of other runs. */
  readonly blocked = new SetIndex();
  /** The IDs of the runs to stop for an unmet dependency. All are due at once. */
  readonly unmet = new TimerQueue<string>();
  /** The IDs of the runs with `hasAlert`. */
  readonly alerted = new Set<string>();
  readonly people = new People();
  readonly pastUse: PastUse;
  readonly personLimits: PersonLimits;
  readonly sizeTurns: SizeTurns;
  readonly live = new Holdings();
  readonly liveRoles = new RoleTally("runRoles");
  readonly ended = new Holdings();
  /** The roles of live runs. `waiting`: the runs that want to launch an instance. */
  readonly roles = new Map<string, { runs: number; readonly waiting: Waiting }>();
  /** The runs that may use spare CPUs, while they run or want to launch an instance. */
  readonly spareRuns = new Set<string>();
  readonly #ends = new Map<Holder, TimerQueue<string>>();
  /** By run, the instances that have rows. */
  readonly #rows = new Map<string, { readonly counts: Counts; readonly numbers: Set<number> }>();
  readonly #instanceKeyOfTask = new Map<string, string>();
  readonly #runOfRequest = new Map<string, RunRow>();
  readonly #idOfNumber = new Map<string, string>();
  readonly #numbers: Table<NumberRow>;
  #lastNumber: number;
  readonly #isLoaded: boolean = false;

  constructor(stored: Stored) {
    this.tables = new Tables(stored);
    this.session = new Session(this.tables, principalOfBuiltIn("runs"));
    this.definitions = stored.cold("definition");
    this.archive = new Archive(this.tables, stored);
    this.orphans = new Orphans(this.tables, this.session);
    this.pastUse = new PastUse(this.tables, this.people);
    this.personLimits = new PersonLimits(this.tables, this.people, {
      waitingIn: (role) => this.roles.get(role)?.waiting,
      isOverdue: ({ id }) => this.overdue.has(id),
      isClaimed: ({ id }) => this.session.claims.has(runClaimId(id)),
    });
    this.sizeTurns = new SizeTurns(this.tables);
    this.#numbers = this.tables.open<NumberRow>("number", () => "number");
    this.#lastNumber = this.#numbers.get("number")?.last ?? 0;
    this.arrays = this.tables.open<ArrayRow>("array", ({ runId }) => runId, [
      (id, before, after) => {
        // While loading, the runs follow later.
        if (after && this.#isLoaded) this.#requeue(this.run(id));
        if (before && after && before.ended !== after.ended) this.#checkWatchers(id);
      },
    ]);
    this.runs = this.tables.open<RunRow>("run", ({ id }) => id, [
      dueTimes(this.deadlines, (run) =>
        run.stop || run.endedMs !== undefined ? undefined : run.deadlineMs,
      ),
      dueTimes(this.startTimes, (run) => (run.endedMs === undefined ? run.startAtMs : undefined)),
      dueTimes(this.unmet, (run) => (run.unmet && waitsFor(run) ? 0 : undefined)),
      this.dependents.follower((run) => waitsFor(run) ?? []),
      this.watchers.follower(watchedBy),
      (id, _, after) => void (after?.hasAlert ? this.alerted.add(id) : this.alerted.delete(id)),
      (id, _, after) => {
        this.#checkWatchers(id);
        if (after && watchedBy(after).length > 0) this.checks.set(id, 0);
      },
      (_, before, after) => this.#followRun(before, after),
    ]);
    this.instances = this.tables.open<InstanceRow>("instance", instanceKey, [
      dueTimes(this.questions, ({ launch }) => launch?.askAtMs),
      dueTimes(this.retryTimes, ({ retryAtMs }) => retryAtMs),
      dueTimes(this.waitEnds, ({ runId, launch }) =>
        launch?.absence?.isOverdue
          ? undefined
          : waitEndMs(launch?.absence, waitSecondsOf(this.run(runId))),
      ),
      this.delayed.follower(({ runId, retryAtMs }) => (retryAtMs === undefined ? [] : [runId])),
      this.absent.follower(({ runId, launch }) => (launch?.absence ? [runId] : [])),
      this.overdue.follower(({ runId, launch }) => (launch?.absence?.isOverdue ? [runId] : [])),
      this.blocked.follower((it) => (it.awaited && it.state === "WAITING" ? [it.runId] : [])),
      (_, __, after) => {
        if (after && after.state !== "WAITING" && after.state !== "RUNNING")
          this.#checkWatchers(after.runId);
      },
      (key, before, after) => this.#followTasks(key, before, after),
      (_, before, after) => this.#countInstance(before, after),
    ]);
    this.#isLoaded = true;
  }

  run(id: string): RunRow {
    return defined(this.runs.get(id), `run ${id} exists`);
  }

  /** IDs are never all digits. */
  find(idOrNumber: string): RunRow | undefined {
    return this.runs.get(this.#idOfNumber.get(idOrNumber) ?? idOrNumber);
  }

  get nextNumber(): number {
    return this.#lastNumber + 1;
  }

  deleteRun({ id, number, lastNumber = number }: RunRow): void {
    if (lastNumber === this.#lastNumber) this.#numbers.put({ seq: 0, last: lastNumber });
    this.runs.delete(id);
  }

  definitionOf({ id }: RunRow): RunDefinition {
    return defined(this.definitions.get(id), `run ${id} has a definition`);
  }

  countsOf({ id, instances, stop }: RunRow): Readonly<Counts> {
    const counts = { ...(this.#rows.get(id)?.counts ?? NONE) };
    const array = this.arrays.get(id);
    if (array === undefined) return counts;
    const { FAILED, KILLED } = (!stop && array.repeating) || NONE;
    counts.FINISHED += array.ended.FINISHED;
    counts.FAILED += array.ended.FAILED - FAILED;
    counts.KILLED += array.ended.KILLED - KILLED;
    const unstarted = instances - array.started - (array.skipped?.length ?? 0);
    counts[stop ? "KILLED" : "WAITING"] += unstarted + FAILED + KILLED;
    return counts;
  }

  /** The pending instances that wait for no instance of another run. */
  readyCount(run: RunRow): number {
    if (run.afterEach === undefined) return this.countsOf(run).WAITING;
    return (this.#rows.get(run.id)?.counts.WAITING ?? 0) - this.blocked.get(run.id).size;
  }

  /** The pending instances that `parallel` and their backoff allow to start, and the overdue. */
  wantedCount(run: RunRow): number {
    if (isDeferred(run)) return 0;
    const places = (run.parallel ?? Infinity) - this.countsOf(run).RUNNING;
    const allowed = Math.min(this.readyCount(run), places);
    // A gang can start again only with room for every unreachable member.
    const replaced = run.gang && this.overdue.has(run.id) ? this.absent : this.overdue;
    return Math.max(0, allowed - this.delayed.get(run.id).size) + replaced.get(run.id).size;
  }

  /** The run's instances in one of the indexes, in the order of their numbers. */
  indexed(index: SetIndex, { id }: RunRow): readonly InstanceRow[] {
    return [...index.get(id)]
      .flatMap((key) => this.instances.get(key) ?? [])
      .sort((a, b) => a.number - b.number);
  }

  rowCountOf({ id }: RunRow): number {
    return this.#rows.get(id)?.numbers.size ?? 0;
  }

  /** Those that have rows, in the order of their numbers. Unless the run is an array, all do. */
  instancesOf({ id: runId }: RunRow): readonly InstanceRow[] {
    return [...(this.#rows.get(runId)?.numbers ?? [])]
      .sort((a, b) => a - b)
      .map((number) => defined(this.instances.get(instanceKey({ runId, number })), "it has a row"));
  }

  instanceOfTask(taskId: string): InstanceRow | undefined {
    return this.instances.get(this.#instanceKeyOfTask.get(taskId) ?? "");
  }

  runOfRequest(owner: string | undefined, key: string): RunRow | undefined {
    return this.#runOfRequest.get(requestKey(owner, key));
  }

  /** The ids of a holder's ended runs, by the time of their end. */
  endsOf(owner: Holder): TimerQueue<string> {
    const ends = this.#ends.get(owner) ?? new TimerQueue<string>();
    this.#ends.set(owner, ends);
    return ends;
  }

  /** A large array that watches others also checks itself, since an end makes room for a row. */
  #checkWatchers(id: string): void {
    for (const watcher of this.watchers.get(id)) this.checks.set(watcher, 0);
    if (this.#isLoaded && this.runs.get(id)?.afterEach) this.checks.set(id, 0);
  }

  #followRun(before: RunRow | undefined, after: RunRow | undefined): void {
    if (after?.endedMs !== undefined) this.endsOf(holderOf(after)).set(after.id, after.endedMs);
    else if (before?.endedMs !== undefined) this.endsOf(holderOf(before)).delete(before.id);
    if (after) this.#countRun(after, 1);
    if (before) this.#countRun(before, -1);
    if (before?.request) this.#runOfRequest.delete(requestKey(before.owner, before.request.key));
    if (after?.request) this.#runOfRequest.set(requestKey(after.owner, after.request.key), after);
    if (before?.number && !after) this.#idOfNumber.delete(String(before.number));
    if (after?.number) this.#idOfNumber.set(String(after.number), after.id);
    this.#lastNumber = Math.max(this.#lastNumber, after?.lastNumber ?? after?.number ?? 0);
    if (before && !after) this.#rows.delete(before.id);
    if (before && !after) this.spareRuns.delete(before.id);
    if (after) this.#requeue(after);
  }

  #countRun(run: RunRow, by: 1 | -1): void {
    const { role, owner, endedMs } = run;
    (endedMs === undefined ? this.live : this.ended).add(holderOf(run), usageOf(run), by);
    if (endedMs !== undefined) return;
    this.liveRoles.add(owner, role, by);
    this.people.countRun(run, by);
    const entry = this.roles.get(role) ?? { runs: 0, waiting: new Waiting() };
    entry.runs += by;
    if (entry.runs === 0) this.roles.delete(role);
    else this.roles.set(role, entry);
  }

  #countInstance(before: InstanceRow | undefined, after: InstanceRow | undefined): void {
    const { runId, number } = defined(after ?? before, "a change has a row");
    const rows = this.#rows.get(runId) ?? { counts: { ...NONE }, numbers: new Set<number>() };
    this.#rows.set(runId, rows);
    if (before) rows.counts[before.state]--;
    if (after) rows.counts[after.state]++;
    const run = this.run(runId);
    const isRunning = after?.state === "RUNNING";
    if (isRunning !== (before?.state === "RUNNING"))
      this.people.countRunning(run, isRunning ? 1 : -1);
    // An array's rows count once they exceed what it was admitted with.
    const excess = () => Math.max(0, rows.numbers.size * tasksPerInstance(run) - run.tasks);
    const excessBefore = excess();
    if (after) rows.numbers.add(number);
    else rows.numbers.delete(number);
    this.live.tally("runTasks").add(holderOf(run), excess() - excessBefore);
    this.#requeue(run);
  }

  #requeue(run: RunRow): void {
    const waiting = this.roles.get(run.role)?.waiting;
    const count = this.wantedCount(run);
    const isWaiting = count > 0;
    if (isWaiting) waiting?.set(run, { count, isOverdue: this.overdue.has(run.id) });
    // Its person's later runs may have waited behind it.
    else if (waiting?.delete(run.id) && this.#isLoaded) this.people.freedRoles.add(run.role);
    if (run.needs.spare && (isWaiting || this.countsOf(run).RUNNING > 0))
      this.spareRuns.add(run.id);
    else this.spareRuns.delete(run.id);
  }

  #followTasks(key: string, before: InstanceRow | undefined, after: InstanceRow | undefined): void {
    const { ledger } = this.session;
    if (after?.launch === undefined) {
      for (const { id } of before?.launch?.tasks ?? []) {
        this.#instanceKeyOfTask.delete(id);
        if (!this.orphans.has(id)) ledger.forget(id);
      }
      return;
    }
    for (const task of after.launch.tasks) {
      this.#instanceKeyOfTask.set(task.id, key);
      if (this.orphans.has(task.id)) continue;
      if (isOver(task)) ledger.forget(task.id);
      else ledger.add(task.id, after.launch.site.agentId);
    }
  }
}

export function usageOf(run: RunRow): Usage {
  const { tasks, bytes, parameterBytes = 0, endedMs, keepsFiles } = run;
  // Of an ended run, only the files count: `tasks` bounds the rest.
  const runBytes = endedMs === undefined ? bytes + parameterBytes : keepsFiles ? bytes : 0;
  return { runs: 1, runTasks: tasks, runBytes };
}

function requestKey(owner: string | undefined, key: string): string {
  return JSON.stringify([owner, key]);
}
