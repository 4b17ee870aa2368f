/** A stacked terminal chart of the CPUs that each role uses over time, with one row per CPU. */

import type { Terminal } from "../../toolkit/command.ts";
import { type Colour, paint } from "../../toolkit/terminal/print.ts";

export interface Sample {
  readonly seconds: number;
  /** By role. */
  readonly cpus: Readonly<Record<string, number>>;
}

export interface ShareChart {
  readonly totalCpus: number;
  /** From the bottom up. The symbols tell the roles apart without color. */
  readonly roles: readonly { name: string; symbol: string; colour: Colour }[];
  /** In the order of their times. */
  readonly samples: readonly Sample[];
  /** The times at which steps 1, 2, … began, in seconds. */
  readonly stepStarts: readonly number[];
}

const MARGIN = "100% |".length;
const TICK_COLUMNS = 10;
/** The time scale grows by this much whenever the chart is full. */
const COLUMN_SECONDS = 0.5;

/** No line is wider than `width`, provided that the legend fits. */
export function chartLines(chart: ShareChart, terminal: Terminal, width: number): string[] {
  const { totalCpus, roles, samples, stepStarts } = chart;
  const columns = width - MARGIN;
  const lastSeconds = samples.at(-1)?.seconds ?? 0;
  const scale = COLUMN_SECONDS * (Math.floor(lastSeconds / COLUMN_SECONDS / columns) + 1);
  const stacks = Array.from({ length: Math.floor(lastSeconds / scale) + 1 }, (_, column) => {
    const cpus = samples.findLast(({ seconds }) => seconds < (column + 1) * scale)?.cpus ?? {};
    return roles.flatMap(({ name, symbol, colour }) =>
      Array<string>(Math.round(cpus[name] ?? 0)).fill(paint(terminal, colour, symbol)),
    );
  });
  const rows = Array.from({ length: totalCpus }, (_, index) => {
    const level = totalCpus - index;
    const percent = (100 * level) / totalCpus;
    const label = percent % 25 === 0 ? `${percent}%` : "";
    return `${label.padStart(4)} |${stacks.map((stack) => stack[level - 1] ?? " ").join("")}`;
  });
  const ticks = Array.from({ length: Math.floor(columns / TICK_COLUMNS) }, (_, tick) =>
    `${tick * TICK_COLUMNS * scale} s`.padEnd(TICK_COLUMNS),
  );
  const axis = Array<string>(columns).fill("-");
  for (const [index, seconds] of stepStarts.entries())
    axis[Math.min(Math.floor(seconds / scale), columns - 1)] = String(index + 1);
  const legend = roles.map(
    ({ name, symbol, colour }) => `${paint(terminal, colour, symbol)} ${name}`,
  );
  return [
    `Share of the ${totalCpus} CPUs by team:  ${legend.join("  ")}`,
    ...rows,
    `step +${axis.join("")}`,
    `${" ".repeat(MARGIN)}${ticks.join("")}`,
  ].map((line) => line.trimEnd());
}
