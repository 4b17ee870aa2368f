/** Amounts of one resource over time. */
import "uplot/dist/uPlot.min.css";
import "./chart.css";
import { useEffect, useRef } from "hono/jsx/dom";
import Plot from "uplot";
import { formatAmount } from "../../std/readable.ts";
import { useAttached } from "../client/attached.ts";
import { Store, useStore } from "../client/store.ts";
import { exactTime, zone } from "./time.tsx";

export interface Line {
  readonly label: string;
  /** A custom property of the style sheet. */
  readonly colour: string;
  /** Lines differ in this too, so that colour is not the only sign. */
  readonly dash?: number[];
  readonly isFilled?: boolean;
  readonly values: readonly number[];
}

interface ChartProps {
  readonly resource: string;
  /** Seconds since 1970. */
  readonly time: readonly number[];
  readonly lines: readonly Line[];
}

const dark = matchMedia("(prefers-color-scheme: dark)");
const isDark = new Store(dark.matches);
dark.onchange = () => isDark.set(dark.matches);

const HEIGHT = 150;
const LEAST_SECONDS = 300;

export function Chart(props: ChartProps) {
  const { resource, time, lines } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot>(null);
  const data: Plot.AlignedData = [[...time], ...lines.map(({ values }) => [...values])];
  useAttached(() => {
    const element = box.current;
    if (!element) return;
    const drawn = new Plot(optionsOf(props, element), data, element);
    const sizes = new ResizeObserver(
      () =>
        drawn.width !== element.clientWidth &&
        drawn.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    plot.current = drawn;
    sizes.observe(element);
    return () => {
      sizes.disconnect();
      drawn.destroy();
    };
  }, [useStore(isDark), useStore(zone), lines.map(({ label }) => label).join()]);
  useEffect(() => plot.current?.setData(data), [time]);
  const words = lines.map(
    ({ label, values }) =>
      `${label}: ${formatAmount(resource, values.at(-1))}, peak ${formatAmount(resource, Math.max(0, ...values))}`,
  );
  return (
    <div
      ref={box}
      class="chart"
      role="img"
      aria-label={`${resource} over time. ${words.join("; ")}`}
    />
  );
}

function optionsOf({ resource, lines }: ChartProps, element: HTMLElement): Plot.Options {
  // A canvas cannot resolve `light-dark`.
  const resolved = (name: string): string => {
    element.style.outlineColor = `var(${name})`;
    return getComputedStyle(element).outlineColor;
  };
  const axis = {
    stroke: resolved("--muted"),
    font: "11px system-ui, sans-serif",
    ticks: { show: false },
  };
  const tick = (seconds: number, step: number): string =>
    exactTime(seconds * 1_000).slice(...(step >= 86_400 ? [5, 10] : [11, 16]));
  // Without a step that fits, the axis is blank. Tasks often ask for a fraction of a core.
  const powers = Array.from({ length: 48 }, (_, at) => 2 ** (at - 1));
  const steps = [0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, ...powers];
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 16, 0, 0],
    cursor: { y: false },
    ...(zone.get() === "UTC" && {
      tzDate: (seconds) => Plot.tzDate(new Date(seconds * 1_000), "Etc/UTC"),
    }),
    scales: {
      x: {
        range: ({ data: [time] }, from, to) => {
          const end = Math.min(to, time.at(-1) ?? to);
          return [Math.min(from, end - LEAST_SECONDS), end];
        },
      },
      y: { range: (_, __, most) => [0, most || 1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 50,
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((at) => tick(at, step)),
      },
      {
        ...axis,
        size: 56,
        space: 26,
        incrs: steps,
        grid: { stroke: resolved("--line"), width: 1 },
        values: (_, ticks) => ticks.map((value) => formatAmount(resource, value)),
      },
    ],
    series: [
      {
        value: (_, seconds) => (seconds === null ? "now" : exactTime(seconds * 1_000).slice(5, 16)),
      },
      ...lines.map(
        ({ label, colour, dash, isFilled }): Plot.Series => ({
          label,
          dash,
          width: 1.5,
          stroke: resolved(colour),
          fill: isFilled ? resolved("--heat-1") : undefined,
          points: { show: ({ data }) => data[0].length < 3 },
          value: ({ data }, value, line) =>
            formatAmount(resource, value ?? data[line]?.at(-1) ?? 0),
        }),
      ),
    ],
    legend: { markers: { dash: (_, line) => (lines[line - 1]?.dash ? "dashed" : "solid") } },
  };
}
