/** Draws docs/images/spare-cpus.svg. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import { pageOf } from "../paper/chart.ts";

export const VARIANTS = ["alone", "spare", "overstated"] as const;
export type Variant = (typeof VARIANTS)[number];

export interface SpareResult {
  readonly variant: Variant;
  readonly owner: "native" | "Docker";
  /** Percent of the machine. */
  readonly use: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  /** Percent of the service's throughput when it is alone. */
  readonly throughput: number;
  /** A multiple of its p99 latency when it is alone. */
  readonly latency: number;
}

const LABELS: { readonly [V in Variant]: string } = {
  alone: "Batch work waits",
  spare: "With --spare",
  overstated: "Overstated --resources",
};
const PANELS = [
  { title: "Use of the machine", key: "use", unit: "%", digits: 0 },
  { title: "Throughput in a burst", key: "throughput", unit: "%", digits: 0 },
  { title: "p99 at a moderate load", key: "p99Ms", unit: "ms", digits: 1 },
] as const;
const BARS = { left: 175, top: 56, width: 140, height: 20, rowHeight: 64, panelWidth: 212 };

export function drawSpareChart(results: readonly SpareResult[]): void {
  const topOf = (variant: Variant): number => BARS.top + VARIANTS.indexOf(variant) * BARS.rowHeight;
  const labels = VARIANTS.map(
    (it) => `<text class="label" x="${BARS.left - 10}" y="${topOf(it) + 25}">${LABELS[it]}</text>`,
  );
  const panels = PANELS.flatMap(({ title, key, unit, digits }, at) => {
    const x = BARS.left + at * BARS.panelWidth;
    const most = Math.max(...results.map((result) => result[key]));
    const bars = results.flatMap(({ variant, owner, [key]: value }) => {
      const [kind, offset] = owner === "native" ? ["ours", 0] : ["paper", BARS.height + 2];
      const [y, width] = [topOf(variant) + offset, Math.round((BARS.width * value) / most)];
      return [
        `<rect class="${kind}" x="${x}" y="${y}" width="${width}" height="${BARS.height}"/>`,
        `<text class="value" x="${x + width + 6}" y="${y + 15}">${value.toFixed(digits)} ${unit}</text>`,
      ];
    });
    return [`<text class="title" x="${x}" y="34">${title}</text>`, ...bars];
  });
  const page = pageOf([...labels, ...panels].map((line) => `  ${line}\n`).join(""), {
    title:
      "Use of a machine, and its service's throughput and latency, with and without spare CPUs.",
    gray: "Service in Docker",
    blue: "Service without Docker",
  });
  writeFileSync(join(ROOT, "docs/images/spare-cpus.svg"), page);
}
