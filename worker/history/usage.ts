/** Stores and sums usage. A query that does not ask about agents reads a far smaller table. */
import { and, type SQL, sql } from "drizzle-orm";
import type { ClusterEvent } from "../protocol/records/events.ts";
import { timeOf } from "../protocol/records/records.ts";
import {
  USAGE_GROUPS_MAX,
  type UsageDimension,
  type UsageQuery,
  type UsageRow,
  usageMeasures,
} from "../protocol/records/usage.ts";
import { isoTime, keyOf, storableJson, storableText } from "./values.ts";

const NAMES = sql`resource, role, framework_id, framework_name, framework_user, principal`;
/** A sum that overflows is an error in PostgreSQL. */
const AMOUNT_MAX = 1e100;

export function insertUsage(
  cluster: string,
  { time, number, life, usage }: ClusterEvent<"usage">,
): SQL {
  const rows = storableJson(JSON.stringify(usage.rows.flatMap((row) => rowsOf(cluster, row))));
  return sql`
    with fresh as (
      insert into rimrock.usage_batches values (${cluster}, ${time}, ${number}, ${life}, ${usage.batch})
      on conflict do nothing returning batch
    ), added as (
      insert into rimrock.agent_usage
      select given.* from fresh, json_populate_recordset(null::rimrock.agent_usage, ${rows}) given
      returning *
    )
    insert into rimrock.usage
    select time, sum(offered), sum(allocated), sum(used), cluster, ${NAMES},
      sha256(convert_to(row(${NAMES}, author)::text, 'UTF8')), author
    from added group by cluster, time, ${NAMES}, author
    on conflict (cluster, time, digest) do update set
      offered = usage.offered + excluded.offered,
      allocated = usage.allocated + excluded.allocated,
      used = usage.used + excluded.used`;
}

/** One for each resource. */
function rowsOf(cluster: string, row: UsageRow): readonly object[] {
  const { hour, role, framework, agent, author } = row;
  const resources = new Set(usageMeasures.flatMap((measure) => Object.keys(row[measure])));
  return [...resources].map((resource) => ({
    time: hour,
    ...Object.fromEntries(
      usageMeasures.map((measure) => [
        measure,
        Math.min(Number(row[measure][resource]) || 0, AMOUNT_MAX),
      ]),
    ),
    cluster,
    resource,
    role,
    framework_id: framework.id,
    framework_name: framework.name,
    framework_user: framework.user,
    principal: framework.principal,
    author,
    agent_id: agent && keyOf(agent.id),
    hostname: agent?.hostname && keyOf(agent.hostname),
  }));
}

interface Dimension {
  /** What rows are grouped by. It gets the dimension's name. */
  readonly key: SQL;
  /** Further columns that `shown` needs. */
  readonly carried?: readonly string[];
  readonly shown: SQL;
}

const dimensions: { readonly [D in UsageDimension]: Dimension } = {
  day: { key: sql`date_bin('1 day', time, 'epoch')`, shown: isoTime(sql`day`) },
  hour: { key: sql`time`, shown: isoTime(sql`hour`) },
  role: { key: sql`role`, shown: sql`role` },
  user: { key: sql`coalesce(author, principal)`, shown: sql`"user"` },
  framework: {
    key: sql`framework_id`,
    carried: ["framework_name", "framework_user", "principal"],
    shown: sql`json_build_object(
      'id', framework, 'name', max(framework_name), 'user', max(framework_user), 'principal', max(principal))`,
  },
  agent: {
    key: sql`agent_id`,
    carried: ["hostname"],
    shown: sql`case when agent is not null then json_build_object('id', agent, 'hostname', max(hostname)) end`,
  },
};

/** One row, whose column `stored` is a `StoredUsage`. One statement reads one snapshot. */
export function selectUsage(cluster: string, query: UsageQuery): SQL {
  const by = [...new Set(query.by)].map((name) => ({
    name: sql.identifier(name),
    ...dimensions[name],
  }));
  const measures = usageMeasures.map((name) => sql.identifier(name));
  const carried = by
    .flatMap((dimension) => dimension.carried ?? [])
    .map((name) => sql.identifier(name));
  const needsAgents = query.by.includes("agent") || query.agent !== undefined;
  const list = (...parts: readonly SQL[][]): SQL => sql.join(parts.flat(), sql`, `);
  const names = by.map(({ name }) => sql`${name}`);
  const sumColumns = list(
    by.map(({ key, name }) => sql`${key} as ${name}`),
    carried.map((name) => sql`max(${name}) as ${name}`),
    measures.map((name) => sql`sum(${name}) as ${name}`),
  );
  const groupColumns = list(
    by.map(({ shown, name }) => sql`${shown} as ${name}`),
    measures.map((name) => sql`json_object_agg(resource, nullif(${name}, 0)) as ${name}`),
  );
  return sql`
    with sums as (
      select resource, ${sumColumns}
      from ${needsAgents ? sql`rimrock.agent_usage` : sql`rimrock.usage`}
      where cluster = ${cluster} and ${matching(query)} group by ${list(names, [sql`resource`])}
    ), grouped as (
      select ${groupColumns} from sums group by (${list(names)}) having count(*) > 0
      limit ${USAGE_GROUPS_MAX + 1}
    )
    select json_strip_nulls(json_build_object(
      'groups', (select coalesce(json_agg(grouped), '[]') from grouped),
      'batch', (select coalesce(max(batch), 0) from rimrock.usage_batches where cluster = ${cluster}),
      'oldest', (select ${isoTime(sql`min(time)`)} from rimrock.usage where cluster = ${cluster})
    )) as stored`;
}

function matching({ sinceMs, untilMs, role, framework, agent }: UsageQuery): SQL | undefined {
  return and(
    sql`time >= ${timeOf(sinceMs)} and time < ${timeOf(untilMs)}`,
    role ? sql`starts_with(role || '/', ${storableText(`${role}/`)})` : undefined,
    framework ? sql`${storableText(framework)}::text in (framework_id, framework_name)` : undefined,
    agent ? sql`${keyOf(agent)}::text in (agent_id, hostname)` : undefined,
  );
}
