/**
 * Finds the candidates of a page in bounded time, whatever the filters and the table's statistics.
 *
 * The most telling filter chooses some ranges of an index, each ordered by time. PostgreSQL merges
 * them, and checks the other filters on at most `SCANNED_ROWS` rows. The last of those is returned
 * even if it does not match, so that the search can go on from there.
 */
import {
  and,
  arrayContains,
  type Column,
  eq,
  gte,
  inArray,
  lt,
  or,
  type SQL,
  sql,
} from "drizzle-orm";
import { typesOf } from "../protocol/records/event-filter.ts";
import type { HistoryEvent, HistoryFilter, HistoryQuery } from "../protocol/records/history.ts";
import { type Time, timeOf } from "../protocol/records/records.ts";
import type { Candidates } from "./database.ts";
import type { Transact } from "./neon.ts";
import { history } from "./schema.ts";
import { isoTime, keyOf, storableText } from "./values.ts";

export const SCANNED_ROWS = 20_000;
/** A role with more ranges is so common that reading by time finds its tasks sooner. */
const RANGES_MAX = 100;

const NEWEST_FIRST = sql`order by time desc, number desc, life desc`;

/** Conditions that no row meets twice. */
type Ranges = readonly (SQL | undefined)[];

export async function selectHistory(
  transact: Transact,
  cluster: string,
  query: HistoryQuery,
): Promise<Candidates> {
  const { kind, filter, limit } = query;
  const ofKind = and(eq(history.cluster, cluster), eq(history.kind, kind));
  const ranges =
    namedRanges(filter)[0] ??
    (kind === "tasks" ? await roleRanges(transact, cluster, filter) : undefined) ??
    broadRanges(filter);
  const bound = sql.raw(String(SCANNED_ROWS));
  const scans = ranges.map(
    (range) => sql`(
      select time, number, life, event, ${matching(filter) ?? sql`true`} as matches
      from ${history} where ${and(ofKind, period(query), range)} ${NEWEST_FIRST})`,
  );
  const [, [reach], rows] = await transact<
    [never, { oldest: Time | null }, { event: HistoryEvent; is_last: boolean }]
  >(
    // The planner cannot know how early the limit ends the scan, and might sort a whole range.
    sql`set local enable_sort = off`,
    sql`select ${isoTime(sql`min(time)`)} as oldest from ${history} where ${ofKind}`,
    sql`
      select event, place = ${bound} as is_last from (
        select *, row_number() over (${NEWEST_FIRST}) as place
        from (${sql.join(scans, sql` union all `)} ${scans.length > 1 ? NEWEST_FIRST : sql``}) merged
        ${NEWEST_FIRST} limit ${bound}
      ) scanned
      where matches or place = ${bound} ${NEWEST_FIRST} limit ${limit}`,
  );
  return {
    events: rows.map(({ event }) => event),
    mayHaveMore: rows.length === limit || rows.at(-1)?.is_last === true,
    oldest: reach?.oldest ?? undefined,
  };
}

/** For each filter that takes an id or a name, the most telling first. */
function namedRanges({ task, agent, framework }: HistoryFilter): readonly Ranges[] {
  const ranges = (wanted: string | undefined, id: Column, name: Column): Ranges[] => {
    if (wanted === undefined) return [];
    const key = keyOf(wanted);
    return [[eq(id, key), sql`${name} = ${key} and ${id} <> ${key}`]];
  };
  return [
    ...ranges(task, history.task_id, history.task_name),
    ...ranges(agent, history.agent_id, history.hostname),
    ...ranges(framework, history.framework_id, history.framework_name),
  ];
}

/** Hops through the index to the pairs of role and state that occur in the role and below it. */
async function roleRanges(
  transact: Transact,
  cluster: string,
  { role, states }: HistoryFilter,
): Promise<Ranges | undefined> {
  if (role === undefined) return undefined;
  // "0" is the character after "/".
  const first = (condition: SQL): SQL => sql`(
    select roles[1] as role, state from rimrock.tasks
    where cluster = ${cluster} and ${condition} and roles[1] < ${`${keyOf(role)}0`}
    order by roles[1], state limit 1)`;
  const [pairs] = await transact<[{ role: string; state: string }]>(sql`
    with recursive pair as (
      ${first(sql`roles[1] >= ${keyOf(role)}`)}
      union all
      select later.* from pair, lateral (
        ${first(sql`roles[1] = pair.role and state > pair.state`)}
        union all ${first(sql`roles[1] > pair.role`)} limit 1
      ) later
    )
    select * from pair where ${and(isWithin(role), states && inArray(sql`state`, states))}
    limit ${RANGES_MAX + 1}`);
  if (pairs.length > RANGES_MAX) return undefined;
  const ranges = pairs.map((pair) => sql`roles[1] = ${pair.role} and state = ${pair.state}`);
  return ranges.length > 0 ? ranges : [sql`false`];
}

function broadRanges({ principal, states }: HistoryFilter): Ranges {
  if (principal !== undefined) return [eq(history.principal, keyOf(principal))];
  return states ? [...new Set(states)].map((state) => eq(history.state, state)) : [undefined];
}

function period({ sinceMs, untilMs, cursor }: HistoryQuery): SQL | undefined {
  return and(
    given(sinceMs, (ms) => gte(history.time, timeOf(ms))),
    given(untilMs, (ms) => lt(history.time, timeOf(ms))),
    given(
      cursor,
      ({ time, number, life }) => sql`(time, number, life) < (${time}, ${number}, ${life})`,
    ),
  );
}

function matching(filter: HistoryFilter): SQL | undefined {
  return and(
    ...namedRanges(filter).map((ranges) => or(...ranges)),
    given(typesOf(filter), (types) => inArray(history.type, [...types])),
    given(filter.states, (states) => inArray(history.state, states)),
    given(filter.principal, (principal) => eq(history.principal, keyOf(principal))),
    given(filter.call, (call) => eq(history.call, keyOf(call))),
    given(filter.labels, (labels) => arrayContains(history.labels, labels.map(keyOf))),
    given(
      filter.text,
      (text) => sql`strpos(${history.words}, ${storableText(text.toLowerCase())}) > 0`,
    ),
    given(
      filter.role,
      (role) => sql`exists (select from unnest(${history.roles}) as role where ${isWithin(role)})`,
    ),
  );
}

function isWithin(role: string): SQL {
  return sql`starts_with(role || '/', ${keyOf(`${role}/`)})`;
}

function given<T>(value: T | undefined, condition: (value: T) => SQL): SQL | undefined {
  return value === undefined ? undefined : condition(value);
}
