/** Deletes old rows in slices, so that no transaction is long. */
import { type SQL, sql } from "drizzle-orm";
import { historyKinds } from "../protocol/records/history.ts";
import { timeOf } from "../protocol/records/records.ts";

/** Per table. */
export const PRUNED_ROWS = 2_000;
const HOUR_MS = 3_600_000;

/** Each statement returns one row with the count `deleted`. */
export function deleteSlices(beforeMs: number): readonly SQL[] {
  const isOld = sql`time < ${timeOf(beforeMs)}`;
  const hasEnded = sql`time <= ${timeOf(beforeMs - HOUR_MS)}`;
  // Readers need the highest batch to know which ones are still missing.
  const highest = sql`select max(batch) from rimrock.usage_batches where cluster = clusters.id`;
  return [
    ...historyKinds.map((kind) => deleteSlice(kind, isOld)),
    deleteSlice("agent_usage", hasEnded),
    deleteSlice("usage", hasEnded),
    deleteSlice("usage_batches", sql`${hasEnded} and batch < (${highest})`),
  ];
}

/** Hops from cluster to cluster in the table's index. Other masters may be at the same work. */
function deleteSlice(name: string, condition: SQL): SQL {
  const table = sql`rimrock.${sql.identifier(name)}`;
  return sql`
    with recursive clusters as (
      select min(cluster) as id from ${table}
      union all
      select (select min(cluster) from ${table} where cluster > id) from clusters where id is not null
    ), gone as (
      delete from ${table} where ctid = any(array(
        select place from clusters, lateral (
          select ctid as place from ${table} where cluster = id and ${condition}
          order by time limit ${PRUNED_ROWS} for update skip locked
        ) slice limit ${PRUNED_ROWS}
      )) returning 1
    )
    select count(*)::int as deleted from gone`;
}
