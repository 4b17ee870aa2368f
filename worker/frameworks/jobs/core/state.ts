/** The tables of jobs. Only what waits or runs is in memory. */

import { principalOfBuiltIn } from "../../../api/built-ins.ts";
import type { Job } from "../../../protocol/jobs/job.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import { defined } from "../../../std/assert.ts";
import type { Table } from "../../../std/table.ts";
import { TimerQueue } from "../../../std/timer-queue.ts";
import type { ColdTable, Stored } from "../../core/contract.ts";
import { Session } from "../../core/session.ts";
import { SetIndex } from "../../core/set-index.ts";
import { dueTimes, Tables } from "../../core/tables.ts";
import { needsOf } from "../model/launch.ts";
import { type AgendaEntry, JobTable } from "./job-table.ts";
import {
  type Attempt,
  type EndedRun,
  type ImportRow,
  type JobRow,
  type LiveRun,
  type RoleRow,
  type Run,
  type RunName,
  runKey,
  type StrayRow,
} from "./rows.ts";
import { JobUsage } from "./usage.ts";

/** Beyond this, the oldest is dropped: its machine is unlikely to return. */
const FORGOTTEN_MAX = 1_000;

export class State {
  readonly tables: Tables;
  readonly session: Session;
  readonly jobs: JobTable;
  readonly usage: JobUsage;
  readonly definitions: ColdTable<Job>;
  readonly history: ColdTable<EndedRun>;
  /** Keys are "parent child". The parent need not exist. */
  readonly edges: ColdTable<0>;
  /** The due times of the runs that were started with a key. */
  readonly requests: ColdTable<number>;
  /** By the key of a live run, the `each` that it began with. */
  readonly parameters: ColdTable<readonly string[]>;
  /** Under "invented": the latest due time that no schedule gave. */
  readonly times: ColdTable<number>;
  readonly imports: Table<ImportRow>;
  readonly runs: Table<LiveRun>;
  readonly strays: Table<StrayRow>;
  readonly roles: Table<RoleRow>;
  /** Keys of runs: by `tendAtMs`, and by due time those whose parents have news. */
  readonly timers = new TimerQueue<string>();
  readonly unchecked = new TimerQueue<string>();
  /** By role, the keys of the runs that wait for an offer. */
  readonly queues = new SetIndex();
  /** By job, the keys of the runs whose agents are unreachable. */
  readonly absent = new SetIndex();
  /** How many runs wait for spare CPUs, or run on them. */
  spareRuns = 0;
  /** The jobs that this step still has to tend. */
  readonly untended = new Set<string>();
  /** While memory is crowded: the agenda's last entry that was left to wait. */
  passedOver: AgendaEntry | undefined;
  readonly #runsOfJob = new SetIndex();
  readonly #instancesOfRun = new SetIndex();
  readonly #straysOfJob = new SetIndex();

  constructor(stored: Stored) {
    this.tables = new Tables(stored);
    this.session = new Session(this.tables, principalOfBuiltIn("jobs"));
    this.jobs = new JobTable(stored);
    this.usage = new JobUsage(this.tables, this.jobs);
    this.definitions = stored.cold("definition");
    this.history = stored.cold("history");
    this.edges = stored.cold("edge");
    this.times = stored.cold("time");
    this.requests = stored.cold("request");
    this.parameters = stored.cold("parameter");
    this.imports = this.tables.open<ImportRow>("import", () => "last");
    this.roles = this.tables.open<RoleRow>("role", ({ role }) => role);
    this.runs = this.tables.open<LiveRun>("run", runKey, [
      dueTimes(this.timers, ({ tendAtMs }) => tendAtMs),
      dueTimes(this.unchecked, (run) =>
        run.state === "WAITING" && run.wait.for === "PARENTS" && !run.wait.isChecked
          ? run.dueMs
          : undefined,
      ),
      this.queues.follower((run) =>
        (run.state === "WAITING" ? run.wait.for === "OFFER" : run.absence?.isOverdue)
          ? [run.role]
          : [],
      ),
      this.absent.follower((run) => (run.state === "RUNNING" && run.absence ? [run.name] : [])),
      this.#runsOfJob.follower(({ name, instance }) => (instance ? [] : [name])),
      this.#instancesOfRun.follower(({ name, dueMs, instance }) =>
        instance ? [runKey({ name, dueMs })] : [],
      ),
      (_, before, after) => this.usage.followRun(before, after),
      (_, before, after) => this.#followTask(before, after),
      (_, before, after) => {
        this.spareRuns += Number(wantsSpare(after)) - Number(wantsSpare(before));
      },
    ]);
    this.strays = this.tables.open<StrayRow>("stray", ({ taskId }) => taskId, [
      this.#straysOfJob.follower(({ name, isAbandoned }) => (isAbandoned ? [] : [name])),
      (taskId, _, stray) => {
        const { ledger } = this.session;
        if (stray === undefined || stray.isForgotten) return ledger.forget(taskId);
        ledger.add(taskId, stray.agentId);
        if (stray.isKilled) ledger.kill(taskId);
      },
    ]);
  }

  get jobCount(): number {
    return this.roles.rows().reduce((sum, { jobs }) => sum + jobs, 0);
  }

  get imported(): ImportRow | undefined {
    return this.imports.get("last");
  }

  job(name: string): JobRow {
    return defined(this.jobs.get(name), `job ${name} exists`);
  }

  changeJob(name: string, fields: Partial<JobRow>): void {
    this.jobs.set(name, { ...this.job(name), ...fields });
  }

  definitionOf(name: string): Job {
    return defined(this.definitions.get(name), `job ${name} has a definition`);
  }

  /** The needs that earlier releases stored do not name the kind of container. */
  needsOf(name: string): Needs {
    const { needs } = this.job(name);
    const isCurrent = needs.abilities?.some((ability) => ability !== "secrets");
    return isCurrent ? needs : needsOf(this.definitionOf(name));
  }

  entry(named: RunName): Run | undefined {
    return this.runs.get(runKey(named)) ?? this.history.get(runKey(named));
  }

  /** Oldest first. */
  liveRunsOf(name: string): readonly LiveRun[] {
    return [...this.#runsOfJob.get(name)].sort().flatMap((key) => this.runs.get(key) ?? []);
  }

  /** The rows of a run's pending and running instances, by number. */
  instancesOf(run: RunName): readonly LiveRun[] {
    return [...this.#instancesOfRun.get(runKey(run))].flatMap((key) => this.runs.get(key) ?? []);
  }

  /** The run itself, or its instances if it has any. */
  partsOf(run: LiveRun): readonly LiveRun[] {
    return run.progress ? this.instancesOf(run) : [run];
  }

  liveCountOf(name: string): number {
    return this.#runsOfJob.get(name).size;
  }

  /** Without the abandoned ones. */
  straysOf(name: string): readonly StrayRow[] {
    return [...this.#straysOfJob.get(name)].flatMap((id) => this.strays.get(id) ?? []);
  }

  /** Its job and its history may be gone by the time that its agent returns. */
  keepForgotten({ name, dueMs }: RunName, taskId: string): void {
    const [oldest, ...others] = this.strays.rows().filter(({ isForgotten }) => isForgotten);
    if (oldest && others.length + 1 >= FORGOTTEN_MAX) this.strays.delete(oldest.taskId);
    const marks = { isKilled: true, isAbandoned: true, isForgotten: true } as const;
    const seq = this.strays.get(taskId)?.seq ?? this.tables.newSeq();
    this.strays.put({ seq, name, dueMs, taskId, agentId: undefined, ...marks });
  }

  killStraysOf(name: string): void {
    for (const stray of this.straysOf(name)) this.strays.put({ ...stray, isKilled: true });
  }

  childrenOf(name: string): readonly string[] {
    const prefix = `${name} `;
    return this.edges.keys({ prefix, limit: Infinity }).map((key) => key.slice(prefix.length));
  }

  parentsOf(name: string): readonly string[] {
    return this.jobs.get(name)?.rules.parents ?? [];
  }

  #followTask(before: LiveRun | undefined, after: LiveRun | undefined): void {
    const { ledger } = this.session;
    const [old, task] = [liveTaskOf(before), liveTaskOf(after)];
    if (old && old.taskId !== task?.taskId) ledger.forget(old.taskId);
    if (task === undefined) return;
    ledger.add(task.taskId, task.site.agentId);
    if (after?.state === "RUNNING" && after.stop) ledger.kill(task.taskId);
  }
}

function wantsSpare(run: LiveRun | undefined): boolean {
  if (run?.state !== "WAITING") return liveTaskOf(run)?.isSpare === true;
  return run.wait.for === "OFFER" && run.wait.needs.spare === true;
}

export function liveTaskOf(run: Run | undefined): Attempt | undefined {
  const last = run?.state === "RUNNING" ? run.attempts.at(-1) : undefined;
  return last && !isTerminal(last.state) ? last : undefined;
}
