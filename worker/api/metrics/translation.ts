/** Translates the names and units of `/metrics/snapshot` into those of Prometheus. */

import { SPARE_NAME } from "../../resources/spare.ts";
import type { Exposition, Family, Labels } from "./exposition.ts";

export interface Series {
  readonly family: Family;
  readonly labels?: Labels;
  /** The number of the snapshot's units in one base unit. */
  readonly divisor?: number;
}

type Entry = readonly [name: string, series: Series];

/** Drops the names that `table` lacks, so the table bounds the number of series. */
export function translate(
  into: Exposition,
  table: ReadonlyMap<string, Series>,
  metrics: Iterable<readonly [name: string, value: number]>,
  labels: Labels = {},
): void {
  for (const [name, value] of metrics) {
    const series = table.get(name);
    if (series)
      into.add(series.family, value / (series.divisor ?? 1), { ...labels, ...series.labels });
  }
}

export function plain(name: string, family: Family): Entry {
  return [name, { family }];
}

/** `pattern` names the label where its values stand, as in `tasks_{state}`. */
export function labelled(
  pattern: string,
  values: readonly string[],
  family: Family,
): readonly Entry[] {
  const [before, label = "", after] = pattern.split(/[{}]/);
  return values.map((value) => [
    `${before}${value}${after}`,
    { family, labels: { [label]: value } },
  ]);
}

const QUANTILES = { p50: "0.5", p99: "0.99", max: "1" };

/** For a distribution of milliseconds. */
export function quantiles(name: string, family: Family, labels: Labels = {}): readonly Entry[] {
  return Object.entries(QUANTILES).map(([suffix, quantile]) => [
    `${name}/${suffix}`,
    { family, labels: { ...labels, quantile }, divisor: 1_000 },
  ]);
}

export const USUAL_RESOURCES: readonly string[] = ["cpus", "mem", "disk", "gpus"];

export function resourceUnit(resource: string): Required<Omit<Series, "family">> {
  if (resource === "mem" || resource === "disk")
    return { labels: { resource, unit: "byte" }, divisor: 2 ** -20 };
  const isCpus = resource === "cpus" || resource === SPARE_NAME;
  return { labels: { resource, unit: isCpus ? "core" : "item" }, divisor: 1 };
}
