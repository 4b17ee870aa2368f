/** Answers `/series/resources`. */
import { sightOf } from "../../../api/authorizer.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import type {
  ResourceColumns,
  ResourceSeries,
  SeriesStep,
} from "../../../protocol/records/series.ts";
import { DAY_MS, overlapMs, periodStartMs, type Span } from "../../../std/periods.ts";
import { ok } from "../../../std/result.ts";
import type { QueryContext, Querying } from "../query.ts";
import type { Level } from "./latest.ts";
import { addRates, resourceIn, type Tally } from "./tally.ts";
import type { Page, Tier } from "./tier.ts";

export interface AskedSeries {
  readonly step: SeriesStep | undefined;
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  /** Undefined: all. */
  readonly resources: readonly string[] | undefined;
}

interface Point {
  readonly timeMs: number;
  /** In thousandths. */
  readonly means: Tally;
}

/** A look at a larger cluster does not make all its agents report. */
const WATCHED_AGENTS_MAX = 20;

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
  if (sightOf(principal)?.({ type: "VIEW_AGENT" }) === false)
    return ok({ ...facts, time: [], resources: {} });
  const present = untilMs >= nowMs && sinceMs <= nowMs ? [presentPoint(context)] : [];
  if (present.length > 0 && state.tables.agent.size <= WATCHED_AGENTS_MAX) {
    for (const { id } of state.tables.agent.values()) followers.samples.watch(id, nowMs);
  }
  const span = { fromMs: Math.max(sinceMs, oldestMs), toMs: Math.min(untilMs, nowMs - 1) };
  const points = [...(yield* pointsIn(context, tiers[step], span)), ...present];
  const columns = new Set<string>();
  for (const { means } of points) for (const column in means) columns.add(column);
  const names = new Set(["cpus", "mem", ...[...columns].map(resourceIn)]);
  const resources: [string, ResourceColumns][] = [];
  for (const name of names) {
    if (asked.resources?.includes(name) ?? true) resources.push([name, columnsOf(name, points)]);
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
): Generator<undefined, readonly Point[]> {
  const { stepMs, pageMs } = tier.shape;
  const { beganMs } = context.followers.series.head;
  const points: Point[] = [];
  let page: Page | undefined;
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
      open = openLevels(context).filter(({ fromMs }) => fromMs < pageStartMs + pageMs);
    }
    const step = { fromMs: Math.max(startMs, beganMs), toMs: startMs + stepMs };
    const lengthMs = step.toMs - step.fromMs;
    const at = (startMs - pageStartMs) / stepMs;
    const means: Tally = {};
    for (const [column, sums] of Object.entries(page.columns))
      means[column] = (sums[at] ?? 0) / lengthMs;
    for (const { fromMs, rates } of open)
      addRates(means, rates, overlapMs(step, { ...step, fromMs }) / lengthMs);
    if (points.push({ timeMs: step.toMs, means }) % 4 === 0) yield;
  }
  return points;
}

function columnsOf(name: string, points: readonly Point[]): ResourceColumns {
  const amount = (thousandths = 0): number => Math.max(0, Math.round(thousandths)) / 1_000;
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
