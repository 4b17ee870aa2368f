/** Draws docs/images/paper.svg. Each benchmark replaces its own panel and keeps the other. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import { median } from "../figure.ts";

export interface ChartRow {
  readonly label: string;
  /** Absent if the paper's figure is not known. */
  readonly paper?: number;
  readonly samples: readonly number[];
}

interface Panel {
  readonly title: string;
  readonly left: number;
  /** The value of a bar of full width. */
  readonly most: number;
  /** Marked by a dashed line. */
  readonly neutral?: number;
  readonly text: (value: number) => string;
}

const FILE = join(ROOT, "docs/images/paper.svg");
const [WIDTH, HEIGHT] = [820, 290];
const BARS = { left: 145, top: 52, width: 190, height: 17, rowHeight: 48 };
const TEXTS = {
  title: "Speedup and data locality in the Mesos paper, and of Rimrock with modeled workloads.",
  gray: "Mesos paper, real workloads",
  blue: "Rimrock, modeled workloads on virtual time",
};
const PANELS = {
  sharing: {
    title: "Speedup of sharing over static partitions",
    left: 22,
    most: 2.5,
    neutral: 1,
    text: (value) => `${value.toFixed(2)}×`,
  },
  locality: {
    title: "Tasks on a machine that has their data",
    left: 415,
    most: 100,
    text: (value) => `${Number(value.toFixed(1))} %`,
  },
} satisfies Record<string, Panel>;

export function redrawChart(name: keyof typeof PANELS, rows: readonly ChartRow[]): void {
  const before = existsSync(FILE) ? readFileSync(FILE, "utf8") : "";
  const panels = Object.keys(PANELS).map((id) =>
    id === name
      ? panelOf(name, rows)
      : (new RegExp(`  <g id="${id}".*?</g>\n`, "s").exec(before)?.[0] ?? ""),
  );
  writeFileSync(FILE, pageOf(panels.join(""), TEXTS));
}

function panelOf(name: keyof typeof PANELS, rows: readonly ChartRow[]): string {
  const { title, left, most, neutral, text }: Panel = PANELS[name];
  const widthOf = (value: number): number => Math.round((BARS.width * value) / most);
  const bar = (kind: string, y: number, value: number): string[] => [
    `<rect class="${kind}" x="${BARS.left}" y="${y}" width="${widthOf(value)}" height="${BARS.height}"/>`,
    `<text class="value" x="${BARS.left + widthOf(Math.max(value, neutral ?? 0)) + 6}" y="${y + 13}">${text(value)}</text>`,
  ];
  const parts = rows.flatMap(({ label, paper, samples }, index) => {
    const y = BARS.top + index * BARS.rowHeight;
    return [
      `<text class="label" x="${BARS.left - 8}" y="${y + 22}">${label}</text>`,
      ...(paper === undefined ? [] : bar("paper", y, paper)),
      ...bar("ours", y + BARS.height + 2, median(samples)),
    ];
  });
  if (neutral !== undefined) {
    const length = rows.length * BARS.rowHeight;
    parts.push(`<path d="M${BARS.left + widthOf(neutral)} ${BARS.top - 6}v${length}"/>`);
  }
  const lines = [`<text class="title" x="10" y="30">${title}</text>`, ...parts];
  const body = lines.map((line) => `    ${line}\n`).join("");
  return `  <g id="${name}" transform="translate(${left})">\n${body}  </g>\n`;
}

/** `texts`: the description, and the legend of each color. */
export function pageOf(panels: string, texts: typeof TEXTS): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}" viewBox="0 0 ${WIDTH} ${HEIGHT}" role="img">
  <title>${texts.title}</title>
  <style>
    svg { font: 13px system-ui, "Segoe UI", Helvetica, Arial, sans-serif }
    text { fill: #1f2328 }
    .page { fill: #ffffff }
    .title { font-size: 14px; font-weight: 600 }
    .label { text-anchor: end }
    .value { font-size: 12px }
    .paper { fill: #afb8c1 }
    .ours { fill: #0969da }
    path { stroke: #1f2328; stroke-dasharray: 3 3 }
    @media (prefers-color-scheme: dark) {
      text { fill: #e6edf3 }
      .page { fill: #0d1117 }
      .paper { fill: #57606a }
      .ours { fill: #58a6ff }
      path { stroke: #e6edf3 }
    }
  </style>
  <rect class="page" width="${WIDTH}" height="${HEIGHT}" rx="6"/>
${panels}  <rect class="paper" x="130" y="260" width="14" height="14"/>
  <text x="150" y="272">${texts.gray}</text>
  <rect class="ours" x="380" y="260" width="14" height="14"/>
  <text x="400" y="272">${texts.blue}</text>
</svg>
`;
}
