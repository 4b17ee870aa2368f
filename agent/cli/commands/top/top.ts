/** `rimrock top`: connects the model to the terminal and the cluster. */

import type { ListKind } from "../../../../worker/protocol/records/lists.ts";
import { asEntered } from "../../../../worker/sdk/paths.ts";
import { assert } from "../../../../worker/std/assert.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { errorLine } from "../../toolkit/error-line.ts";
import { changes } from "../../toolkit/list/changes.ts";
import { parseCommandLine } from "../../toolkit/parse.ts";
import { paint, printable } from "../../toolkit/print.ts";
import { drawScreen, takeScreen } from "../../toolkit/screen.ts";
import { Keys } from "./keys.ts";
import { FRAME_LINES, KEYS, linesOf } from "./lines.ts";
import { kinds, LIST, type Model, opened, pressed, withPage } from "./model.ts";

export const top = defineCommand({
  name: "top",
  summary: "Browse tasks, agents and frameworks in a live terminal UI",
  description: `Keys:\n\n${KEYS}`,
  operands: { kind: "words", placeholder: "[tasks|agents|frameworks]" },
  examples: ["rimrock top", "rimrock top agents"],
  run: async (_values, context) => {
    const { keyboard, operands, json } = context;
    const kind =
      kinds.find((name) => name.startsWith(operands.words.join(" "))) ??
      failUsage(`specify one of: ${kinds.join(", ")}`);
    if (json || !keyboard.isTerminal || !keyboard.size())
      fail('"rimrock top" requires a terminal; in a script, use: rimrock task list --watch');
    // Fails before it takes the screen if the cluster is out of reach.
    await context.operator.records.search(kind, { limit: 0 });
    await new Top(context, kind).run();
    return 0;
  },
});

class Top {
  readonly #context: CommandContext;
  readonly #stop = new AbortController();
  readonly #keys: Keys;
  #model: Model;
  #leaveScreen: (() => void) | undefined;
  /** Gets the keys while a command runs, or its output is being read. */
  #onKey: ((key: string) => void) | undefined;

  constructor(context: CommandContext, kind: ListKind) {
    this.#context = context;
    this.#model = opened({ kind });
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
    try {
      for await (const _ of changes(operator, ["task", "agent", "framework"], this.#stop.signal))
        await this.#read();
    } finally {
      this.#leave();
      for (const step of undo) step();
    }
  }

  get #height(): number {
    return Math.max(1, (this.#context.keyboard.size()?.rows || 24) - FRAME_LINES);
  }

  #press(key: string): void {
    const { query } = this.#model;
    this.#show(pressed(this.#model, key, this.#height));
    const { mode } = this.#model;
    if (mode.type === "QUIT") this.#stop.abort();
    else if (mode.type === "RUN") void this.#runCommand(mode.command.words);
    else if (this.#model.query !== query) void this.#read();
  }

  async #read(): Promise<void> {
    const { query } = this.#model;
    const { kind, state, sort, ...filters } = query;
    try {
      const page = await this.#context.operator.records.search(
        kind,
        { ...filters, state: asEntered(state), sort: asEntered(sort), limit: this.#height },
        { signal: this.#stop.signal },
      );
      if (this.#model.query !== query) return;
      this.#show(withPage(this.#model, kind, page));
      if (query.offset === 0 || query.offset < page.count) return;
      // The list has shrunk to before this page.
      this.#model = { ...this.#model, query: { ...query, offset: 0 } };
      await this.#read();
    } catch (error) {
      this.#show({ ...this.#model, problem: errorLine(error) });
    }
  }

  #show(model: Model): void {
    const { terminal, keyboard } = this.#context;
    const room = { height: this.#height, width: keyboard.size()?.columns || 80 };
    this.#model = model;
    if (this.#leaveScreen) drawScreen(terminal, linesOf(terminal, model, room));
  }

  #leave(): void {
    this.#leaveScreen?.();
    this.#leaveScreen = undefined;
  }

  /** On the ordinary screen, where the output can be scrolled and copied. */
  async #runCommand(words: readonly string[]): Promise<void> {
    const { terminal, keyboard, commands } = this.#context;
    const line = parseCommandLine(words, commands, {});
    assert(line.ok && line.value.kind === "RUN", "a row's command is valid");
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
  }
}
