/** `rimrock top`: connects the model to the terminal and the cluster. */

import { pause } from "../../../../worker/sdk/back-off.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { parseCommandLine } from "../../toolkit/command-line/parse.ts";
import { changes } from "../../toolkit/list/changes.ts";
import { errorLine } from "../../toolkit/terminal/error-line.ts";
import { paint, printable } from "../../toolkit/terminal/print.ts";
import { drawScreen, takeScreen } from "../../toolkit/terminal/screen.ts";
import { Keys } from "./keys.ts";
import { KEYS, linesOf, type Size, tableHeight } from "./lines.ts";
import { kindNamed, LIST, type Model, opened, pressed, withPage } from "./model.ts";
import { readTotals, type Totals } from "./totals.ts";
import { Usage } from "./usage.ts";
import { type Kind, kinds, type Source } from "./view.ts";
import { views } from "./views.ts";

const CHANGED_BY = ["task", "agent", "framework", "service", "job", "run"];
/** Samples make no events. The first pause only lets the agents send their first ones. */
const MEASURE_MS = { first: 2_000, later: 10_000 };

export const top = defineCommand({
  name: "top",
  summary: "Browse running work, agents and their usage in a live terminal UI",
  description: `Opens on the active tasks, below the cluster's totals. Usage is seconds old in a cluster of up to
20 agents, and up to 12 minutes old in a larger one.

Keys:\n\n${KEYS}`,
  operands: { kind: "words", placeholder: `[${kinds.join("|")}]` },
  examples: ["rimrock top", "rimrock top services"],
  run: async (_values, context) => {
    const { keyboard, operands, json } = context;
    const kind =
      kindNamed(operands.words.join(" ")) ?? failUsage(`specify one of: ${kinds.join(", ")}`);
    if (json || !keyboard.isTerminal || !keyboard.size())
      fail('"rimrock top" requires a terminal; in a script, use: rimrock task list --watch');
    // Fails before it takes the screen if the cluster is out of reach.
    await context.operator.records.search("frameworks", { limit: 0 });
    await new Top(context, kind).run();
    return 0;
  },
});

class Top {
  readonly #context: CommandContext;
  readonly #stop = new AbortController();
  readonly #keys: Keys;
  readonly #usage = new Usage();
  #model: Model;
  #totals: Totals | undefined;
  /** Ends the pause before the next measurement. */
  #measureNow = new AbortController();
  #leaveScreen: (() => void) | undefined;
  /** Gets the keys while a command runs, or its output is being read. */
  #onKey: ((key: string) => void) | undefined;

  constructor(context: CommandContext, kind: Kind) {
    this.#context = context;
    this.#model = opened(kind);
    this.#keys = new Keys(context.keyboard, (key) =>
      this.#onKey ? this.#onKey(key) : this.#press(key),
    );
  }

  async run(): Promise<void> {
    const { keyboard, terminal, operator, onInterrupt } = this.#context;
    const undo = [
      keyboard.raw(),
      keyboard.onResize(() => void this.#read()),
      onInterrupt(() => this.#stop.abort()),
    ];
    this.#leaveScreen = takeScreen(terminal);
    this.#show(this.#model);
    const measuring = this.#keepMeasuring();
    try {
      for await (const _ of changes(operator, CHANGED_BY, this.#stop.signal)) await this.#read();
    } finally {
      this.#stop.abort();
      this.#measureNow.abort();
      await measuring;
      this.#leave();
      for (const step of undo) step();
    }
  }

  async #keepMeasuring(): Promise<void> {
    const { operator } = this.#context;
    const { signal } = this.#stop;
    for (let pauseMs = MEASURE_MS.first; !signal.aborted; pauseMs = MEASURE_MS.later) {
      this.#measureNow = new AbortController();
      const owners = this.#model.rows.map(({ owner }) => owner);
      const totals = readTotals(operator, signal);
      const problem = await this.#usage
        .refresh(operator, owners, signal)
        .then(() => undefined, errorLine);
      this.#totals = await totals;
      // After a failure, reading the rows would ask for their usage again without a pause.
      if (problem) this.#show({ ...this.#model, problem });
      else await this.#read();
      await pause(pauseMs, this.#measureNow.signal);
    }
  }

  get #size(): Size {
    const { rows, columns } = this.#context.keyboard.size() ?? {};
    return { rows: rows || 24, columns: columns || 80 };
  }

  #press(key: string): void {
    const { query } = this.#model;
    this.#show(pressed(this.#model, key, tableHeight(this.#size)));
    const { mode } = this.#model;
    if (mode.type === "QUIT") this.#stop.abort();
    else if (mode.type === "RUN") void this.#runCommand(mode.command.words);
    else if (this.#model.query !== query) void this.#read();
  }

  async #read(): Promise<void> {
    const { query } = this.#model;
    const source: Source = {
      operator: this.#context.operator,
      signal: this.#stop.signal,
      usageOf: (owner) => this.#usage.of(owner),
    };
    try {
      const page = await views[query.kind].read(source, query, tableHeight(this.#size));
      if (this.#model.query !== query) return;
      this.#show(withPage(this.#model, page));
      if (this.#usage.hasUnread) this.#measureNow.abort();
      if (query.offset === 0 || query.offset < page.count) return;
      // The list has shrunk to before this page.
      this.#model = { ...this.#model, query: { ...query, offset: 0 } };
      await this.#read();
    } catch (error) {
      if (this.#model.query === query) this.#show({ ...this.#model, problem: errorLine(error) });
    }
  }

  #show(model: Model): void {
    const { terminal } = this.#context;
    this.#model = model;
    if (!this.#leaveScreen || this.#stop.signal.aborted) return;
    drawScreen(terminal, linesOf(terminal, model, { totals: this.#totals, size: this.#size }));
  }

  #leave(): void {
    this.#leaveScreen?.();
    this.#leaveScreen = undefined;
  }

  /** On the ordinary screen, where the output can be scrolled and copied. */
  async #runCommand(words: readonly string[]): Promise<void> {
    const { terminal, keyboard, commands } = this.#context;
    const line = parseCommandLine(words, commands, {});
    if (!line.ok || line.value.kind !== "RUN") {
      // A job's name may begin with a dash, and then reads as a flag.
      const problem = `"rimrock ${words.join(" ")}" is not a valid command`;
      return this.#show({ ...this.#model, mode: LIST, problem });
    }
    const { command, values, operands, json } = line.value;
    const interrupt = new AbortController();
    this.#leave();
    this.#onKey = (key) =>
      ["ctrl-c", "escape", "q"].includes(key) &&
      (interrupt.signal.aborted ? this.#stop : interrupt).abort();
    terminal.out(`\n${paint(terminal, "bold", printable(`rimrock ${words.join(" ")}`))}\n`);
    await command
      .run(values, {
        ...this.#context,
        operands,
        json,
        keyboard: {
          isTerminal: true,
          size: () => keyboard.size(),
          onResize: (listener) => keyboard.onResize(listener),
          bytes: () => this.#keys.lend(),
          raw: () => () => {},
        },
        onInterrupt: (listener) => {
          interrupt.signal.addEventListener("abort", listener);
          return () => interrupt.signal.removeEventListener("abort", listener);
        },
      })
      .catch((error: unknown) => terminal.err(`${printable(errorLine(error))}\n`));
    this.#keys.takeBack();
    if (!interrupt.signal.aborted) {
      terminal.out(`${paint(terminal, "dim", "Press any key to go back.")}\n`);
      await new Promise((resolve) => {
        this.#onKey = resolve;
      });
    }
    this.#onKey = undefined;
    if (!this.#stop.signal.aborted) this.#leaveScreen = takeScreen(terminal);
    this.#show({ ...this.#model, mode: LIST });
    await this.#read();
  }
}
