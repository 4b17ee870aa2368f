/** Ten million tasks of a month, as large as real ones, made inside the database. */
import { historyMigrations, type Postgres } from "../../support/postgres.ts";

const TASKS = 10_000_000;
export const MONTH = { sinceMs: Date.UTC(2026, 0, 1), untilMs: Date.UTC(2026, 0, 31) };
/** Ids begin with the cluster's. */
export const ID = "1f0c55aa-7b1e-4c0d-9a53-2f6d8e41b7c9";

/** `$name` stands for a column of the query below. */
const status = (state: string) => ({ time: "$iso", state, source: "SOURCE_EXECUTOR" });
const last = { ...status("$state"), message: "Command exited with status 0", exit_code: 0 };
const EVENT = JSON.stringify({
  type: "task.completed",
  number: "$n",
  life: "1f0c55aa",
  time: "$iso",
  task: {
    id: "$id",
    run: "$n",
    name: "$name",
    state: "$state",
    role: "$role",
    framework: {
      id: `${ID}-$framework`,
      name: "framework-$framework",
      user: "app",
      principal: "owner-$framework",
    },
    agent: { id: `${ID}-S$agent`, hostname: "host-$agent" },
    container_id: ID,
    resources: { cpus: 0.5, mem: 512 },
    labels: { job: "$name" },
    launched: "$iso",
    status: last,
    statuses: [status("TASK_STARTING"), status("TASK_RUNNING"), last],
    used: { cpu_seconds: 12.5, mem_seconds: 9_000, mem_peak: 310 },
  },
})
  .replaceAll('"$n"', "$n")
  .replace(/\$(\w+)/g, "', $1, '");

/** 50 roles in 10 teams, 200 frameworks, 5,000 agents; 5 % fail and 0.1 % are lost. */
const INSERT = `
  INSERT INTO rimrock.tasks
  SELECT time, n, 'default', '1f0c55aa', 'tasks', 'task.completed', state, ARRAY[role], id, name,
    '${ID}-' || framework, 'framework-' || framework, '${ID}-S' || agent, 'host-' || agent,
    'owner-' || framework, NULL, ARRAY['job', 'job=' || name],
    concat_ws(chr(10), id, name, 'command exited with status 0'), concat('${EVENT}')::json
  FROM (
    SELECT n, time, to_char(time AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS iso,
      'task-' || n AS id, 'job-' || n % 1009 AS name, (n % 200)::text AS framework,
      (n / 7 % 5000)::text AS agent, concat('team-', n % 10, '/role-', n % 50) AS role,
      CASE WHEN n % 997 = 0 THEN 'TASK_LOST' WHEN n % 19 = 0 THEN 'TASK_FAILED' ELSE 'TASK_FINISHED' END AS state
    FROM (SELECT generate_series(1, ${TASKS}) AS n) numbers,
      LATERAL (SELECT to_timestamp(${MONTH.sinceMs / 1_000}) + n * interval '259 ms' AS time) times
    OFFSET 0
  ) made`;

/** Builds the indexes afterwards, which is far quicker. An interrupted run goes on later. */
export async function fillTasks(postgres: Postgres): Promise<void> {
  const schema = Object.values(historyMigrations()).join("\n");
  const indexes = [
    ...schema.matchAll(/^(?:CREATE INDEX|.* ADD CONSTRAINT) ((?:tasks|history)_\w+).*/gm),
  ];
  if ((await postgres.rows("SELECT FROM rimrock.tasks LIMIT 1")).length === 0) {
    // With wal_level=minimal, a table that its transaction has truncated skips the log.
    await postgres.rows(`
      ALTER TABLE rimrock.history DROP CONSTRAINT history_key;
      DROP INDEX IF EXISTS ${indexes.map(([, name]) => `rimrock.${name}`).join()};
      TRUNCATE rimrock.tasks; ${INSERT}`);
  }
  for (const [statement, name] of indexes) {
    const found = await postgres.rows(`SELECT FROM pg_class WHERE relname = '${name}'`);
    if (found.length === 0) await postgres.rows(`SET maintenance_work_mem = '2GB'; ${statement}`);
  }
  const statistics = await postgres.rows("SELECT FROM pg_stats WHERE tablename = 'tasks'");
  if (statistics.length === 0) await postgres.rows("ANALYZE rimrock.tasks");
}
