/** Whole requests against a large history: front door, edge, master, bridge and PostgreSQL. */
import { migrate } from "../../../agent/cli/database/migrate.ts";
import { timeOf } from "../../../worker/protocol/records/records.ts";
import { endEverything, newFolder, startCluster } from "../../e2e/harness.ts";
import { historyMigrations, Postgres } from "../../support/postgres.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { fillTasks, MONTH } from "./fill-tasks.ts";
import { fillUsage } from "./fill-usage.ts";

const [WARM_UP, RUNS] = [10, 30];

interface Read {
  readonly name: string;
  /** How many entries the answer must have. */
  readonly entries: number;
  path(run: number): string;
}

/** Each run reads other rows, from another day. */
const page = (name: string, filter: (run: number) => string): Read => ({
  name: `a page of 100 from 10 million tasks, ${name}`,
  entries: 100,
  path: (run) => `tasks?${filter(run)}&until=${timeOf(MONTH.untilMs - (run % 25) * 86_400_000)}`,
});

const reads: readonly Read[] = [
  page("by role and state", (run) => `role=team-${run % 10}/role-${run % 50}&state=failed`),
  page("by a parent role and a rare state", (run) => `role=team-${run % 10}&state=lost`),
  page("unfiltered", () => ""),
  page("by framework", (run) => `framework=framework-${run}`),
  page("by agent", (run) => `agent=host-${run}`),
  page("by name", (run) => `task=job-${run}`),
  page("by a label of 0.1 % (no index)", (run) => `label=job=job-${run}`),
  {
    name: "usage of a month by role (50 roles, 200 frameworks, 3 resources)",
    entries: 50,
    path: () => `usage?by=role&since=${timeOf(MONTH.sinceMs)}&until=${timeOf(MONTH.untilMs)}`,
  },
];

export const historyReads: Benchmark = {
  name: "history/reads",
  async measure({ folder = newFolder() }) {
    // These only shorten the filling.
    const postgres = await Postgres.start(folder, [
      "fsync=off",
      "wal_level=minimal",
      "max_wal_senders=0",
      "autovacuum=off",
    ]);
    try {
      await migrate(postgres.url(), historyMigrations());
      await fillTasks(postgres);
      await fillUsage(postgres);
      const { url } = await startCluster({
        agents: 0,
        env: { DATABASE_URL: postgres.url().reveal() },
      });
      const measured: Measured[] = [];
      for (const read of reads) measured.push(await timed(url, read));
      return measured;
    } finally {
      await postgres.stop();
      await endEverything();
    }
  },
};

async function timed(url: string, { name, entries, path }: Read): Promise<Measured> {
  const samples: number[] = [];
  for (let run = 0; run < WARM_UP + RUNS; run++) {
    const startMs = performance.now();
    const answer = await fetch(`${url}/history/${path(run)}`);
    const text = await answer.text();
    samples.push(performance.now() - startMs);
    const found = answer.ok ? JSON.parse(text) : {};
    if ((found.tasks ?? found.usage)?.length !== entries)
      throw new Error(`${path(run)}: ${text.slice(0, 500)}`);
  }
  return {
    figure: { name, unit: "ms" },
    samples: samples.slice(WARM_UP),
  };
}
