/** The arithmetic of charts: ticks, labels and stacks. */
import { formatAmount } from "../../std/readable.ts";

/** Null where nothing was measured. */
export type Values = readonly (number | null)[];

const NAMES: Readonly<Record<string, string>> = {
  cpus: "CPU",
  cpus_revocable: "Spare CPUs",
  mem: "Memory",
  disk: "Disk",
  gpus: "GPU",
};

export function resourceTitle(resource: string): string {
  return Object.hasOwn(NAMES, resource) ? `${NAMES[resource]}` : resource;
}

/** Within a sentence. */
export function resourceWord(resource: string): string {
  return resource === "cpus_revocable" ? "spare CPUs" : resource;
}

/** At most five round amounts from 0 to `most`, whose labels all differ. */
export function amountTicks(resource: string, most: number): number[] {
  const isSize = resource === "mem" || resource === "disk";
  const least = Math.max(most / 4.5, 0.001);
  const decade = 10 ** Math.floor(Math.log10(least));
  // Labels have at most three decimals.
  const factors = decade < 0.01 ? [1, 2, 5] : [1, 2, 2.5, 5];
  const step = isSize
    ? 2 ** Math.ceil(Math.log2(least))
    : decade * (factors.find((factor) => decade * factor >= least) ?? 10);
  return Array.from({ length: Math.floor(most / step + 1e-9) + 1 }, (_, at) => at * step);
}

const DAY = 86_400;
const SHORT_STEPS = [15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200];
const LONG_STEPS = [1, 2, 4, 7, 10, 30, 60, 90, 120, 180, 365].map((days) => days * DAY);

/** The seconds between ticks to choose from. Times of day would repeat in a span of days. */
export function timeSteps(spanSeconds: number): number[] {
  return spanSeconds > 2 * DAY ? LONG_STEPS : [...SHORT_STEPS, ...LONG_STEPS];
}

const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");

/** Takes times as "2026-03-01 08:30:02". A label that would repeat is left blank. */
export function timeLabels(times: readonly string[], stepSeconds: number): string[] {
  const labels = times.map((time) =>
    stepSeconds >= DAY || time.slice(11, 19) === "00:00:00"
      ? `${MONTHS[Number(time.slice(5, 7)) - 1]} ${Number(time.slice(8, 10))}`
      : time.slice(11, stepSeconds < 60 ? 19 : 16),
  );
  return labels.map((label, at) => (labels.indexOf(label) === at ? label : ""));
}

/** Each column plus those before it. */
export function stack(columns: readonly Values[]): Values[] {
  let sums: Values = [];
  return columns.map((values) => {
    sums = values.map((value, at) => (value ?? 0) + (sums[at] ?? 0));
    return sums;
  });
}

/** The indexes of the values between two gaps, which no line would show. */
export function lonePoints(values: ArrayLike<number | null | undefined>): number[] {
  const has = (at: number): boolean => typeof values[at] === "number";
  return Array.from(values, (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

export function peakOf(values: Values): number {
  return values.reduce<number>((most, value) => Math.max(most, value ?? 0), 0);
}

export function latestOf(values: Values): number | undefined {
  return values.findLast((value) => value !== null) ?? undefined;
}

export function amountText(resource: string, value: number | null | undefined): string {
  return typeof value === "number" ? formatAmount(resource, value) : "–";
}

export interface RoleBands {
  /** By name, so that bands keep their places. */
  readonly named: readonly (readonly [role: string, values: readonly number[]])[];
  /** What the named roles leave of the whole. */
  readonly other: readonly number[];
}

/** The `most` roles with the largest areas. A past band that is too thin to see is left out. */
export function roleBands(
  roles: Readonly<Record<string, readonly number[]>>,
  whole: readonly number[],
  most: number,
): RoleBands {
  const area = (values: readonly number[]): number => values.reduce((sum, each) => sum + each, 0);
  const thinnest = peakOf(whole) / 200;
  const isShown = (values: Values): boolean => Boolean(values.at(-1)) || peakOf(values) > thinnest;
  const named = Object.entries(roles)
    .filter(([, values]) => isShown(values))
    .sort(([, a], [, b]) => area(b) - area(a))
    .slice(0, most)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const other = whole.map((all, at) => {
    const rest = all - area(named.map(([, values]) => values[at] ?? 0));
    // Each value is rounded to thousandths.
    return rest > 0.001 * named.length ? rest : 0;
  });
  return { named, other: isShown(other) ? other : other.map(() => 0) };
}
