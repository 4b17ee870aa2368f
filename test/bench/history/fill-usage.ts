/** A month in which 200 frameworks in 50 roles hold three resources in every hour. */
import type { Postgres } from "../../support/postgres.ts";
import { ID, MONTH } from "./fill-tasks.ts";

/** Fills only the sums over agents: a query by role reads nothing else. */
export async function fillUsage(postgres: Postgres): Promise<void> {
  if ((await postgres.rows("SELECT FROM rimrock.usage LIMIT 1")).length > 0) return;
  await postgres.rows(`
    INSERT INTO rimrock.usage
    SELECT to_timestamp(start), 360, 3600, 1800, 'default', resource,
      concat('team-', n % 10, '/role-', n % 50), '${ID}-' || n, 'framework-' || n, 'app',
      'owner-' || n, sha256((resource || n)::bytea)
    FROM generate_series(${MONTH.sinceMs / 1_000}, ${MONTH.untilMs / 1_000 - 1}, 3600) start,
      generate_series(0, 199) n, unnest(ARRAY['cpus', 'mem', 'disk']) resource
    ORDER BY start;
    ANALYZE rimrock.usage`);
}
