/** Answers `/series/resources`. */
import { sightOf } from "../../../api/authorizer.ts";
import { isRoleSeen } from "../../../api/rights/seen-roles.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import type {
  ResourceColumns,
  ResourceSeries,
  SeriesStep,
} from "../../../protocol/records/series.ts";
import { ANY_ROLE } from "../../../resources/roles.ts";
import { DAY_MS, overlapMs, periodStartMs, type Span } from "../../../std/periods.ts";
import { ok } from "../../../std/result.ts";
import type { QueryContext, Querying } from "../query.ts";
import type { Level } from "./latest.ts";
import { roleIn } from "./role-levels.ts";
import { addRates, resourceIn, type Tally } from "./tally.ts";
import type { Page, Tier } from "./tier.ts";

export interface AskedSeries {
  readonly step: SeriesStep | undefined;
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  /** Undefined: all. */
  readonly resources: readonly string[] | undefined;
  readonly by?: "role" | undefined;
}

interface Point {
  readonly timeMs: number;
  /** In thousandths. */
  readonly means: Tally;
}

/** A look at a larger cluster does not make all its agents report. */
export const WATCHED_AGENTS_MAX = 20;
/** In a long range, more roles than this may have had their turn among the largest. */
const ROLES_MAX = 32;

export function* readResourceSeries(
  context: QueryContext,
  asked: AskedSeries,
): Querying<ResourceSeries> {
  const { followers, state, nowMs, principal } = context;
  const { tiers, head } = followers.series;
  const { untilMs = nowMs } = asked;
  const { sinceMs = asked.step === "hour" ? 0 : untilMs - DAY_MS } = asked;
  const {
    step = Math.max(sinceMs, head.beganMs) < tiers.minute.oldestMs(nowMs) ? "hour" : "minute",
  } = asked;
  const oldestMs = Math.max(head.beganMs, tiers[step].oldestMs(nowMs));
  const facts = { step, reaches_back_to: timeOf(oldestMs) };
  const sees = sightOf(principal);
  if (sees?.({ type: "VIEW_AGENT" }) === false) return ok({ ...facts, time: [], resources: {} });
  const present = untilMs >= nowMs && sinceMs <= nowMs ? [presentPoint(context)] : [];
  if (present.length > 0 && state.tables.agent.size <= WATCHED_AGENTS_MAX) {
    for (const { id } of state.tables.agent.values()) followers.samples.watch(id, nowMs);
  }
  const span = { fromMs: Math.max(sinceMs, oldestMs), toMs: Math.min(untilMs, nowMs - 1) };
  const isAsked = (column: string): boolean => {
    const role = roleIn(column);
    if (!(asked.resources?.includes(resourceIn(column)) ?? true)) return false;
    if (role === undefined) return true;
    return asked.by === "role" && (!sees || role === ANY_ROLE || isRoleSeen(sees, role));
  };
  const points = [...(yield* pointsIn(context, tiers[step], span, isAsked)), ...present];
  const columns = new Set<string>();
  for (const { means } of points) for (const column in means) columns.add(column);
  const names = new Set(["cpus", "mem", ...[...columns].map(resourceIn)]);
  const resources: [string, ResourceColumns][] = [];
  for (const name of names) {
    if (!(asked.resources?.includes(name) ?? true)) continue;
    const own = [...columns].filter((column) => resourceIn(column) === name && isAsked(column));
    const roles = asked.by && (yield* rolesOf(own, points));
    resources.push([name, { ...columnsOf(name, points), roles }]);
    yield;
  }
  return ok({
    ...facts,
    time: points.map(({ timeMs }) => timeMs / 1_000),
    resources: Object.fromEntries(resources),
  });
}

/** What holds now, and is not in the tiers yet. */
function openLevels({ followers: { series, samples }, nowMs }: QueryContext): readonly Level[] {
  return [
    { fromMs: series.head.untilMs, rates: series.levels.rates() },
    ...samples.latest.levels(nowMs),
  ];
}

function presentPoint(context: QueryContext): Point {
  const means: Tally = {};
  for (const { rates } of openLevels(context)) addRates(means, rates, 1);
  return { timeMs: context.nowMs, means };
}

/** A point for each step that ends within the span. */
function* pointsIn(
  context: QueryContext,
  tier: Tier,
  span: Span,
  isAsked: (column: string) => boolean,
): Generator<undefined, readonly Point[]> {
  const { stepMs, pageMs } = tier.shape;
  const { beganMs } = context.followers.series.head;
  const points: Point[] = [];
  let page: Page | undefined;
  let saved: readonly [string, number[]][] = [];
  let open: readonly Level[] = [];
  for (
    let startMs = periodStartMs(span.fromMs, stepMs);
    startMs + stepMs <= span.toMs;
    startMs += stepMs
  ) {
    const pageStartMs = periodStartMs(startMs, pageMs);
    if (page?.startMs !== pageStartMs) {
      // Read both together: a turn moves sums from the levels to the page.
      page = tier.page(pageStartMs);
      saved = Object.entries(page.columns).filter(([column]) => isAsked(column));
      open = openLevels(context)
        .filter(({ fromMs }) => fromMs < pageStartMs + pageMs)
        .map(({ fromMs, rates }) => ({ fromMs, rates: rates.filter(([each]) => isAsked(each)) }));
    }
    const step = { fromMs: Math.max(startMs, beganMs), toMs: startMs + stepMs };
    const lengthMs = step.toMs - step.fromMs;
    const at = (startMs - pageStartMs) / stepMs;
    const means: Tally = {};
    for (const [column, sums] of saved) means[column] = (sums[at] ?? 0) / lengthMs;
    for (const { fromMs, rates } of open)
      addRates(means, rates, overlapMs(step, { ...step, fromMs }) / lengthMs);
    if (points.push({ timeMs: step.toMs, means }) % 4 === 0) yield;
  }
  return points;
}

function amount(thousandths = 0): number {
  return Math.max(0, Math.round(thousandths)) / 1_000;
}

/** Takes the columns of one resource. */
function* rolesOf(
  columns: readonly string[],
  points: readonly Point[],
): Generator<undefined, ResourceColumns["roles"]> {
  let largest: { role: string; values: number[]; area: number }[] = [];
  for (const column of columns) {
    const role = roleIn(column);
    if (role === undefined) continue;
    const values = points.map(({ means }) => amount(means[column]));
    const area = values.reduce((sum, value) => sum + value, 0);
    if (area > 0) largest.push({ role, values, area });
    largest = largest.sort((a, b) => b.area - a.area).slice(0, ROLES_MAX);
    yield;
  }
  return Object.fromEntries(largest.map(({ role, values }) => [role, values]));
}

function columnsOf(name: string, points: readonly Point[]): ResourceColumns {
  const of = (column: string): number[] => points.map(({ means }) => amount(means[column]));
  const [total, allocated, offered] = [`total:${name}`, `allocated:${name}`, `offered:${name}`];
  const unavailable = `unavailable:${name}`;
  return {
    total: of(total),
    allocated: of(allocated),
    offered: of(offered),
    free: points.map(({ means }) =>
      amount(
        (means[total] ?? 0) -
          (means[allocated] ?? 0) -
          (means[offered] ?? 0) -
          (means[unavailable] ?? 0),
      ),
    ),
    unavailable: points.some(({ means }) => means[unavailable]) ? of(unavailable) : undefined,
    reserved: of(`reserved:${name}`),
    measured: name === "cpus" || name === "mem" ? of(`measured:${name}`) : undefined,
  };
}
