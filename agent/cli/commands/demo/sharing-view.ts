/** The output of a demo of sharing: lines of narration, and below them the chart. */

import type { CommandContext } from "../../toolkit/command.ts";
import { chartLines, type ShareChart } from "./share-chart.ts";

const WIDTH = { least: 56, most: 80 };

/** Redraws the chart in place on a terminal, and otherwise prints it once. `--json` silences it. */
export class SharingView {
  readonly #context: CommandContext;
  #drawnLines = 0;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  say(line: string): void {
    this.#replaceChart([line]);
  }

  update(chart: ShareChart): void {
    const size = this.#context.keyboard.size();
    if (size === undefined || this.#context.environment.TERM === "dumb") return;
    const lines = this.#linesOf(chart);
    // The cursor cannot return to lines that have wrapped or scrolled away.
    if (size.columns < WIDTH.least || size.rows <= lines.length) return;
    this.#replaceChart(lines);
    this.#drawnLines = lines.length;
  }

  finish(chart: ShareChart): void {
    this.#replaceChart(this.#linesOf(chart));
  }

  #linesOf(chart: ShareChart): string[] {
    const { terminal, keyboard } = this.#context;
    const columns = keyboard.size()?.columns ?? WIDTH.most;
    // Some terminals wrap a line that reaches their last column.
    const width = Math.min(Math.max(columns, WIDTH.least), WIDTH.most) - 1;
    return ["", ...chartLines(chart, terminal, width)];
  }

  #replaceChart(lines: readonly string[]): void {
    const { terminal, json } = this.#context;
    if (json) return;
    // One write, so that the chart does not flicker. The lines hold only this command's own text.
    const erase = this.#drawnLines > 0 ? `\r\x1b[${this.#drawnLines}A\x1b[J` : "";
    terminal.out(Buffer.from(`${erase}${lines.join("\n")}\n`));
    this.#drawnLines = 0;
  }
}
