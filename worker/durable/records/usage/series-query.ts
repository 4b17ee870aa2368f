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
  readonly by?: "role";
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
  const found = new Found(isAsked);
  yield* addPoints(context, tiers[step], span, found);
  for (const point of present) found.add(point);
  const { points } = found;
  const columns = new Set<string>();
  for (const { means } of points) for (const column in means) columns.add(column);
  const names = new Set(["cpus", "mem", ...[...columns].map(resourceIn)]);
  const resources: [string, ResourceColumns][] = [];
  for (const name of names) {
    if (!(asked.resources?.includes(name) ?? true)) continue;
    const roles = asked.by && (yield* found.rolesOf(name));
    resources.push([name, { ...columnsOf(name, points), roles }]);
    yield;
  }
  return ok({
    ...facts,
    time: points.map(({ timeMs }) => timeMs / 1_000),
    resources: Object.fromEntries(resources),
  });
}

class Found {
  readonly points: Point[] = [];
  readonly isAsked: (column: string) => boolean;
  /** By column, with gaps. As fields of a year's points, roles would take tens of megabytes. */
  readonly #ofRoles = new Map<string, number[]>();

  constructor(isAsked: (column: string) => boolean) {
    this.isAsked = isAsked;
  }

  add({ timeMs, means }: Point): void {
    const own: Tally = {};
    for (const [column, mean] of Object.entries(means)) {
      if (roleIn(column) === undefined) own[column] = mean;
      else if (amount(mean) > 0 && this.isAsked(column)) {
        const values = this.#ofRoles.get(column) ?? [];
        values[this.points.length] = amount(mean);
        this.#ofRoles.set(column, values);
      }
    }
    this.points.push({ timeMs, means: own });
  }

  *rolesOf(resource: string): Generator<undefined, ResourceColumns["roles"]> {
    const all: { role: string; values: readonly number[]; area: number }[] = [];
    for (const [column, values] of this.#ofRoles) {
      const role = roleIn(column);
      if (role === undefined || resourceIn(column) !== resource) continue;
      all.push({ role, values, area: values.reduce((sum, value) => sum + value, 0) });
      yield;
    }
    const largest = all.sort((a, b) => b.area - a.area).slice(0, ROLES_MAX);
    return Object.fromEntries(
      largest.map(({ role, values }) => [role, this.points.map((_, at) => values[at] ?? 0)]),
    );
  }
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
function* addPoints(
  context: QueryContext,
  tier: Tier,
  span: Span,
  found: Found,
): Generator<undefined, void> {
  const { stepMs, pageMs } = tier.shape;
  const { beganMs } = context.followers.series.head;
  const { isAsked } = found;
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
    found.add({ timeMs: step.toMs, means });
    if (found.points.length % 4 === 0) yield;
  }
}

function amount(thousandths = 0): number {
  return Math.max(0, Math.round(thousandths)) / 1_000;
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
