/** The head of `rimrock top`: how full the cluster is, how much it runs, and what is wrong. */

import type { Counts } from "../../../../worker/protocol/records/lists.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { troubledStates } from "../../../../worker/sdk/views/service.ts";
import { stateCounts } from "../../../../worker/sdk/views/states.ts";
import { formatAmount } from "../../../../worker/std/readable.ts";
import type { Terminal } from "../../toolkit/command.ts";
import { cutToWidth, paint } from "../../toolkit/terminal/print.ts";
import { type Kind, usedText } from "./view.ts";

interface Level {
  readonly total: number;
  readonly allocated: number;
  readonly used: number;
}

export interface Totals {
  /** Absent if the user may not see the agents. */
  readonly levels: { readonly [Name in "cpus" | "mem"]?: Level | undefined };
  readonly counts: { readonly [K in Kind]?: number | undefined };
  /** Like "services: 1 failing". */
  readonly problems: readonly string[];
}

const BAR_WIDTH = { least: 10, most: 40 };
/** The label, and the longest usual text after the bar. */
const BESIDE_BAR = 58;

/** Never fails: a part that cannot be read is listed as a problem, and leaves the others. */
export async function readTotals(operator: Operator, signal: AbortSignal): Promise<Totals> {
  const unread: string[] = [];
  const part = <T>(name: string, reading: Promise<T>): Promise<T | undefined> =>
    reading.catch(() => void unread.push(name));
  const { records } = operator;
  const live = { state: ["live"], limit: 0 };
  const [series, tasks, services, jobs, runs, agents, frameworks] = await Promise.all([
    // This also makes the agents of a small cluster send samples every few seconds.
    part("usage", records.resourceSeries({ since: "1m" }, { signal })),
    part("tasks", records.search("tasks", live, { signal })),
    part("services", operator.services.list({ limit: 1, signal })),
    part("jobs", operator.jobs.list({ limit: 1, signal })),
    part("runs", operator.runs.list({ state: "live", limit: 1, signal })),
    part("agents", records.search("agents", { limit: 0 }, { signal })),
    part("frameworks", records.search("frameworks", live, { signal })),
  ]);
  const levelOf = (name: string): Level | undefined => {
    const { total, allocated, measured } = series?.resources[name] ?? {};
    const [all = 0, taken = 0, used = 0] = [total, allocated, measured].map((each) => each?.at(-1));
    return total && { total: all, allocated: taken, used };
  };
  return {
    levels: { cpus: levelOf("cpus"), mem: levelOf("mem") },
    counts: {
      tasks: tasks?.count,
      services: services?.count,
      jobs: jobs?.count,
      runs: runs?.count,
      agents: agents?.count,
      frameworks: frameworks?.count,
    },
    problems: [
      ...problemsOf("agents", agents?.states, ["UNREACHABLE", "OBSTRUCTED"]),
      ...problemsOf("services", services?.states, troubledStates),
      ...problemsOf("jobs", jobs?.states, ["failing"]),
      ...problemsOf("frameworks", frameworks?.states, ["DISCONNECTED", "RECOVERED"]),
      ...(jobs && !jobs.states ? ["jobs: too many to count"] : []),
      ...(unread.length > 0 ? [`cannot read ${unread.sort().join(", ")}`] : []),
    ],
  };
}

function problemsOf(kind: Kind, states: Counts = {}, bad: readonly string[]): string[] {
  const text = stateCounts(states, bad);
  return text ? [`${kind}: ${text}`] : [];
}

export const TOTALS_LINES = 3;

export function totalsLines(
  terminal: Terminal,
  totals: Totals | undefined,
  width: number,
): string[] {
  const label = (text: string): string => paint(terminal, "dim", text.padEnd(10));
  const cells = Math.max(BAR_WIDTH.least, Math.min(BAR_WIDTH.most, width - BESIDE_BAR));
  const level = (name: "cpus" | "mem"): string => {
    const found = totals?.levels[name];
    if (found === undefined) return "-";
    const [allocated, total] = [found.allocated, found.total].map((it) => formatAmount(name, it));
    const text = `${allocated} of ${total} allocated, ${usedText(name, found.used)} used`;
    return `${bar(terminal, found, cells)}  ${text}`;
  };
  const problems = cutToWidth(totals?.problems.join("; ") ?? "", Math.max(1, width - 11));
  return [
    label("CPUs") + level("cpus"),
    label("Memory") + level("mem"),
    label("Problems") + (problems ? paint(terminal, "red", problems) : totals ? "none" : "-"),
  ];
}

/** Used, allocated and free differ in shade, so that the bar needs no color. */
function bar(terminal: Terminal, { total, allocated, used }: Level, cells: number): string {
  const cellsOf = (amount: number): number =>
    total > 0 ? Math.min(cells, Math.round((amount / total) * cells)) : 0;
  const [solid, shaded] = [cellsOf(used), cellsOf(Math.max(used, allocated))];
  return (
    paint(terminal, "cyan", "█".repeat(solid) + "▒".repeat(shaded - solid)) +
    paint(terminal, "dim", "·".repeat(cells - shaded))
  );
}
