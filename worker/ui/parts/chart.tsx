/** Amounts of one resource over time, with a legend and a tooltip. */
import "uplot/dist/uPlot.min.css";
import "./chart.css";
import { type Child, useEffect, useRef, useState } from "hono/jsx/dom";
import Plot from "uplot";
import { useAttached } from "../client/attached.ts";
import { Store, useStore } from "../client/store.ts";
import {
  amountText,
  amountTicks,
  latestOf,
  lonePoints,
  peakOf,
  resourceWord,
  stack,
  timeLabels,
  timeSteps,
  type Values,
} from "../text/chart.ts";
import { exactTime, zone } from "./time.tsx";

export interface Line {
  readonly label: string;
  /** A custom property of the style sheet. */
  readonly colour: string;
  /** Lines differ in this too, so that color is not the only sign. */
  readonly dash?: number[];
  readonly isFilled?: boolean;
  readonly values: Values;
}

/** In seconds since 1970. */
export type Period = readonly [from: number, to: number];

interface ChartProps {
  readonly resource: string;
  /** Seconds since 1970. */
  readonly time: readonly number[];
  /** Where the time axis begins and ends, for charts that share it. Default: as `time` does. */
  readonly period?: Period;
  /** One that is always zero is left out. */
  readonly lines: readonly Line[];
  /** Piles up the filled lines, the first at the bottom. */
  readonly isStacked?: boolean;
  /** The caption, on the left and on the right. */
  readonly title?: string;
  readonly note?: Child;
  /** The legend has only the names, without the latest amounts. */
  readonly hidesLatest?: boolean;
  readonly height?: number;
}

const MARKS = {
  capacity: { colour: "--muted", dash: [5, 4] },
  requested: { colour: "--muted", dash: [5, 4] },
  guarantee: { colour: "--text", dash: [2, 3] },
  limit: { colour: "--failed", dash: [8, 3] },
};

/** A dashed line to compare with. A number holds for the whole of `time`. */
export function mark(
  label: keyof typeof MARKS,
  time: readonly number[],
  amount: Values | number = 0,
): Line {
  const values = typeof amount === "number" ? time.map(() => amount) : amount;
  return { label, ...MARKS[label], values };
}

const dark = matchMedia("(prefers-color-scheme: dark)");
const isDark = new Store(dark.matches);
dark.onchange = () => isDark.set(dark.matches);

interface Pointer {
  readonly at: number;
  /** Pixels from the chart's left edge, and the chart's width. */
  readonly x: number;
  readonly width: number;
}

export function Chart(props: ChartProps) {
  const { resource, time, title, note, isStacked, height = 140 } = props;
  const lines = props.lines.filter(({ values }) => values.some(Boolean));
  const areas = lines.filter(({ isFilled }) => isFilled);
  const strokes = lines.filter(({ isFilled }) => !isFilled);
  const heights = areas.map(({ values }) => values);
  // Each area covers the lower part of the one that is drawn before it.
  const drawn = [...areas.toReversed(), ...strokes];
  const data = alignedData(time, [
    ...(isStacked ? stack(heights) : heights).toReversed(),
    ...strokes.map(({ values }) => values),
  ]);
  const { box, pointer } = usePlot({ ...props, height, lines: drawn }, data);
  const words = lines.map(
    ({ label, values }) =>
      `${label}: ${amountText(resource, latestOf(values))}, peak ${amountText(resource, peakOf(values))}`,
  );
  const entry = (line: Line, amount: string) => (
    <div key={line.label + line.colour}>
      <Swatch {...line} />
      <span>{line.label}</span> <b>{amount}</b>
    </div>
  );
  const at = Math.min(pointer?.at ?? 0, time.length - 1);
  return (
    <figure class="chart">
      {title && (
        <figcaption>
          <strong>{title}</strong> <span>{note}</span>
        </figcaption>
      )}
      <div
        ref={box}
        class="plot"
        style={{ height: `${height}px` }}
        role="img"
        aria-label={`${resourceWord(resource)} over time. ${words.join("; ")}`}
      />
      <div class="chart-key">
        {lines.map((line) =>
          entry(line, props.hidesLatest ? "" : amountText(resource, latestOf(line.values))),
        )}
      </div>
      {pointer && (
        <div class="chart-key chart-tip" style={placeOf(pointer)} aria-hidden="true">
          <div>{exactTime((time[at] ?? 0) * 1_000).replace(/^.{5}(.{11}):\d\d/, "$1")}</div>
          {[...strokes, ...areas.toReversed()].map((line) =>
            entry(line, amountText(resource, line.values[at])),
          )}
        </div>
      )}
    </figure>
  );
}

/** `lines` has the order of `data`. */
type Drawing = ChartProps & { readonly height: number };

function usePlot(drawing: Drawing, data: Plot.AlignedData) {
  const { resource, lines, height } = drawing;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot>(null);
  const latest = useRef(data);
  latest.current = data;
  const period = useRef<Period | undefined>(undefined);
  period.current = drawing.period;
  const [pointer, setPointer] = useState<Pointer | undefined>(undefined);
  useAttached(() => {
    const element = box.current;
    if (!element) return;
    const options = optionsOf(drawing, element, {
      point: setPointer,
      period: () => period.current ?? undefined,
    });
    const made = new Plot(options, latest.current ?? data, element);
    const sizes = new ResizeObserver(
      () =>
        made.width !== element.clientWidth && made.setSize({ width: element.clientWidth, height }),
    );
    plot.current = made;
    sizes.observe(element);
    return () => {
      plot.current = null;
      sizes.disconnect();
      made.destroy();
    };
  }, [
    useStore(isDark),
    useStore(zone),
    resource,
    lines.map(({ label, colour }) => label + colour).join(),
  ]);
  useEffect(() => {
    if (plot.current?.series.length === data.length) plot.current.setData(data);
  }, [JSON.stringify([data, drawing.period])]);
  return { box, pointer };
}

function Swatch({ colour, dash, isFilled }: Line) {
  const style = { color: `var(${colour})` };
  return isFilled ? (
    <i style={style} />
  ) : (
    <svg class="stroke" width="14" height="8" style={style} aria-hidden="true">
      <path d="M0 4h14" stroke-dasharray={dash?.join(" ")} />
    </svg>
  );
}

/** Beside the pointer, on the side that has more room. */
function placeOf({ x, width }: Pointer): Record<string, string> {
  return x > width / 2
    ? { left: "auto", right: `${width - x + 12}px` }
    : { left: `${x + 12}px`, right: "auto" };
}

/** A value is the mean of the interval before it, so a single one is drawn as a level. */
function alignedData(time: readonly number[], columns: readonly Values[]): Plot.AlignedData {
  const [only] = time;
  return time.length === 1 && only !== undefined
    ? [[only - 30, only], ...columns.map((values) => [...values, ...values])]
    : [[...time], ...columns.map((values) => [...values])];
}

const LONE_POINTS: Plot.Series.Points = {
  show: false,
  size: 4,
  filter: (made, at) => lonePoints(made.data[at] ?? []),
};

function optionsOf(
  { resource, lines, isStacked, height }: Drawing,
  element: HTMLElement,
  { point, period }: { point(pointer: Pointer | undefined): void; period(): Period | undefined },
): Plot.Options {
  // A canvas cannot resolve `light-dark`.
  const resolved = (color: string): string => {
    element.style.outlineColor = color;
    return getComputedStyle(element).outlineColor;
  };
  const fillOf = (name: string): string =>
    `color-mix(in srgb, var(${name}) ${isStacked ? "45%, var(--surface)" : "18%, transparent"})`;
  const axis = {
    stroke: resolved("var(--muted)"),
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
  };
  const setCursor = ({ cursor: { idx, left = -1 }, over, width }: Plot): void =>
    point(
      typeof idx === "number" && left >= 0
        ? { at: idx, x: left + over.offsetLeft, width }
        : undefined,
    );
  return {
    width: element.clientWidth,
    height,
    padding: [10, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false } },
    hooks: { setCursor: [setCursor] },
    ...(zone.get() === "UTC" && {
      tzDate: (seconds) => Plot.tzDate(new Date(seconds * 1_000), "Etc/UTC"),
    }),
    scales: {
      x: { range: (_, from, to) => [...(period() ?? [Math.min(from, to - 30), to])] },
      y: { range: (_, __, most) => [0, (most || 1) * 1.04] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 64,
        grid: { show: false },
        incrs: (_, __, from, to) => timeSteps(to - from),
        values: (made, ticks, _, __, step) =>
          timeLabels(
            ticks.map((at) => exactTime(at * 1_000)),
            step,
            // The right edge would cut a label in two.
          ).map((label, at) =>
            made.valToPos(ticks[at] ?? 0, "x") > made.bbox.width / Plot.pxRatio - 20 ? "" : label,
          ),
      },
      {
        ...axis,
        // The same for every resource, so that the times of charts above each other line up.
        size: 54,
        space: 1,
        grid: { stroke: resolved("color-mix(in srgb, var(--line) 70%, transparent)"), width: 1 },
        splits: (_, __, ___, most) => amountTicks(resource, most),
        values: (_, ticks) => ticks.map((value) => amountText(resource, value)),
      },
    ],
    series: [
      {},
      ...lines.map(
        ({ colour, dash, isFilled }): Plot.Series => ({
          dash,
          width: dash ? 1 : 1.5,
          stroke: resolved(`var(${colour})`),
          fill: isFilled ? resolved(fillOf(colour)) : undefined,
          points: { ...LONE_POINTS, fill: resolved(`var(${colour})`) },
        }),
      ),
    ],
  };
}
