/** What jobs and their live runs count against the cluster's totals. */

import { type Holder, Holdings } from "../../../api/totals.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import { memorySize } from "../../../std/memory-size.ts";
import type { Table } from "../../../std/table.ts";
import { RoleTally } from "../../core/role-tally.ts";
import type { Tables } from "../../core/tables.ts";
import type { JobTable } from "./job-table.ts";
import { HISTORY_MAX, HISTORY_MIN, HISTORY_TOTAL } from "./limits.ts";
import type { JobRow, LiveRun, UsageRow } from "./rows.ts";

const PAGE = 200;

/** The live runs of one job. */
interface Live {
  readonly owner: Holder;
  runs: number;
  /** What each of them has in memory while it waits for an offer. */
  needsBytes: number;
}

export class JobUsage {
  readonly holdings = new Holdings();
  readonly roles = new RoleTally("jobRoles");
  readonly #tables: Tables;
  readonly #jobs: JobTable;
  /** Jobs stay on disk, so their sums are stored. */
  readonly #rows: Table<UsageRow>;
  readonly #live = new Map<string, Live>();

  constructor(tables: Tables, jobs: JobTable) {
    this.#tables = tables;
    this.#jobs = jobs;
    this.#rows = tables.open<UsageRow>("usage", keyOf, [
      (_, before, after) => {
        if (before) this.#follow(before, -1);
        if (after) this.#follow(after, 1);
      },
    ]);
  }

  /** Call it before a job's row is replaced. */
  replaceJob(before: JobRow | undefined, after: JobRow | undefined): void {
    const live = before && this.#live.get(before.name);
    if (live && after) {
      const needsBytes = needsSize(after.needs);
      this.holdings.add(live.owner, { jobRunBytes: live.runs * (needsBytes - live.needsBytes) }, 1);
      live.needsBytes = needsBytes;
    }
    if (after) this.#store(after, { jobs: 1, bytes: after.bytes });
    if (before) this.#store(before, { jobs: -1, bytes: -before.bytes });
  }

  /** For a store of a release that did not keep the sums. */
  recount(): void {
    for (const row of this.#rows.rows()) this.#rows.delete(keyOf(row));
    const sums = new Map<string, Omit<UsageRow, "seq">>();
    let after: string | undefined;
    do {
      const page = this.#jobs.page({ after, limit: PAGE });
      for (const job of page) {
        const { jobs = 0, bytes = 0 } = sums.get(keyOf(job)) ?? {};
        const { owner, role } = job;
        sums.set(keyOf(job), { owner, role, jobs: jobs + 1, bytes: bytes + job.bytes });
      }
      after = page[PAGE - 1]?.name;
    } while (after !== undefined);
    for (const sum of sums.values()) this.#store(sum, sum);
  }

  followRun(before: LiveRun | undefined, after: LiveRun | undefined): void {
    if (before && after && before.input === after.input) return;
    if (after) this.#countRun(after, 1);
    if (before) this.#countRun(before, -1);
  }

  /** The principals share the history equally, and so do the jobs of each. */
  historyLimit(owner: Holder): number {
    const jobs = this.holdings.tally("jobs");
    const fair = Math.floor(HISTORY_TOTAL / Math.max(1, jobs.holderCount * jobs.of(owner)));
    return Math.max(HISTORY_MIN, Math.min(HISTORY_MAX, fair));
  }

  #countRun({ name, input }: LiveRun, sign: 1 | -1): void {
    let live = this.#live.get(name);
    if (live === undefined) {
      const job = this.#jobs.get(name);
      live = { owner: job?.owner, runs: 0, needsBytes: needsSize(job?.needs) };
      this.#live.set(name, live);
    }
    const jobRunBytes = live.needsBytes + memorySize(input);
    this.holdings.add(live.owner, { jobRuns: 1, jobRunBytes }, sign);
    live.runs += sign;
    if (live.runs === 0) this.#live.delete(name);
  }

  #store(
    { owner, role }: Pick<JobRow, "owner" | "role">,
    added: Pick<UsageRow, "jobs" | "bytes">,
  ): void {
    const key = keyOf({ owner, role });
    const { seq = this.#tables.newSeq(), jobs = 0, bytes = 0 } = this.#rows.get(key) ?? {};
    if (jobs + added.jobs === 0) this.#rows.delete(key);
    else this.#rows.put({ seq, owner, role, jobs: jobs + added.jobs, bytes: bytes + added.bytes });
  }

  #follow({ owner, role, jobs, bytes }: UsageRow, sign: 1 | -1): void {
    this.holdings.add(owner, { jobs, jobBytes: bytes }, sign);
    this.roles.add(owner, role, sign * jobs);
  }
}

/** The needs of a job without constraints or ports are covered by the total of runs. */
export function needsSize(needs: Needs | undefined): number {
  return Math.max(0, memorySize(needs) - 512);
}

function keyOf({ owner, role }: Pick<JobRow, "owner" | "role">): string {
  return JSON.stringify([role, owner]);
}
