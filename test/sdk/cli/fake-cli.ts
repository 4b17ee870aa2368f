/** The command line on a scripted master with files: what it wrote, and its exit code. */

import { commands } from "../../../agent/cli/commands/index.ts";
import { runCli } from "../../../agent/cli/toolkit/command-line/cli.ts";
import type { ClockOptions } from "../../../worker/sdk/clock.ts";
import type { Transport } from "../../../worker/sdk/transport.ts";
import { FakeFiles } from "../fake-files.ts";
import { MASTER_URL, ScriptedMaster } from "../scripted-master.ts";

/** A keyboard that a test controls. */
export class FakeKeyboard {
  isTerminal = false;
  window: { rows: number; columns: number } | undefined;
  isRaw = false;
  #typed: Uint8Array[] = [];
  #hasEnded = false;
  #wake: (() => void) | undefined;
  readonly #listeners = new Set<() => void>();

  size(): { rows: number; columns: number } | undefined {
    return this.window;
  }

  onResize(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  resize(rows: number, columns: number): void {
    this.window = { rows, columns };
    for (const listener of this.#listeners) listener();
  }

  raw(): () => void {
    this.isRaw = true;
    return () => {
      this.isRaw = false;
    };
  }

  type(text: string): void {
    this.#typed.push(new TextEncoder().encode(text));
    this.#wake?.();
  }

  end(): void {
    this.#hasEnded = true;
    this.#wake?.();
  }

  async *bytes(): AsyncGenerator<Uint8Array, void> {
    for (;;) {
      yield* this.#typed.splice(0);
      if (this.#hasEnded) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

export class FakeCli {
  readonly master = new ScriptedMaster();
  /** Replace it to run commands against another master. */
  transport: Transport = this.master.transport;
  readonly files = new FakeFiles();
  readonly keyboard = new FakeKeyboard();
  environment: Readonly<Record<string, string>> = {};
  out = "";
  err = "";
  /** Both streams, as `2>&1` gives them. */
  both = Buffer.alloc(0);
  /** Default: the real time. */
  timing: ClockOptions | undefined;
  /** Set: nothing can be written to stdout, as on a full disk. */
  outError: Error | undefined;
  readonly #listeners = new Set<() => void>();

  constructor() {
    this.master.other = (request) => this.files.answer(request);
  }

  run(...argv: readonly string[]): Promise<number> {
    const text = (piece: string | Uint8Array): string =>
      typeof piece === "string" ? piece : new TextDecoder().decode(piece);
    return runCli(argv, commands, {
      terminal: {
        colour: false,
        out: (piece) => {
          if (this.outError !== undefined) throw this.outError;
          this.out += text(piece);
          this.#note(piece);
        },
        err: (piece) => {
          this.err += text(piece);
          this.#note(piece);
        },
      },
      keyboard: this.keyboard,
      environment: { RIMROCK_MASTER: MASTER_URL, ...this.environment },
      transport: () => this.transport,
      timing: this.timing,
      onReaderGone: () => {},
      onInterrupt: (listener) => {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
      },
    });
  }

  #note(piece: string | Uint8Array): void {
    this.both = Buffer.concat([this.both, Buffer.from(piece)]);
  }

  interrupt(): void {
    if (this.#listeners.size === 0)
      throw new Error("nobody listens: Ctrl-C would kill the process");
    for (const listener of this.#listeners) listener();
  }
}
