/** The process of the `rimrock` command. */
import { fstatSync, writeSync } from "node:fs";
import { isatty } from "node:tty";
import { waitForFarHosts } from "../http-client/proxy.ts";
import { openTransport } from "../http-client/transport.ts";
import { stopSignals } from "../system/hang-up.ts";
import type { Command, Keyboard, Terminal } from "./toolkit/command.ts";
import { runCli } from "./toolkit/command-line/cli.ts";
import { commandStart } from "./toolkit/command-line/parse.ts";

/** Undefined: the command has nothing to clean up. */
let cleanUp: (() => void) | undefined;
let isReaderGone = false;
const readerGone = (): void => {
  if (cleanUp === undefined) process.exit(0);
  if (isReaderGone) return;
  isReaderGone = true;
  cleanUp();
};

export async function runProcess(commands: readonly Command[]): Promise<never> {
  const signals = stopSignals();
  const argv = process.argv.slice(2);
  waitForFarHosts();
  // This command uses `fetch`, whose HTTP parser is WebAssembly. Optimizing it takes long, and the
  // process cannot exit meanwhile. Others avoid the flag: V8 rejects cached code after any change.
  if (argv[commandStart(argv)] === "cluster")
    (await import("node:v8")).setFlagsFromString("--liftoff-only");
  const exitCode = await runCli(argv, commands, {
    terminal: processTerminal(readerGone),
    keyboard: processKeyboard(),
    environment: process.env,
    transport: openTransport,
    onReaderGone: (listener) => {
      cleanUp = listener;
    },
    onInterrupt: (listener) => {
      for (const signal of signals) process.on(signal, listener);
      return () => {
        for (const signal of signals) process.off(signal, listener);
      };
    },
  });
  // Exit explicitly, or keep-alive connections would keep the process running.
  process.exit(isReaderGone ? 0 : exitCode);
}

function processKeyboard(): Keyboard {
  // Node creates these streams at their first use, which takes a few milliseconds.
  return {
    get isTerminal() {
      return isatty(0);
    },
    get isRedirected() {
      const input = fstatSync(0);
      return input.isFIFO() || (input.isFile() && input.size > 0);
    },
    size: () =>
      isatty(1) ? { rows: process.stdout.rows, columns: process.stdout.columns } : undefined,
    onResize: (listener) => {
      process.stdout.on("resize", listener);
      return () => process.stdout.off("resize", listener);
    },
    // stdin yields bytes because no encoding is set.
    bytes: () => process.stdin as AsyncIterable<Uint8Array>,
    raw: () => {
      if (!process.stdin.isTTY) return () => {};
      process.stdin.setRawMode(true);
      return () => process.stdin.setRawMode(false);
    },
  };
}

/** Uses colour only if both streams are terminals and NO_COLOR is not set. */
function processTerminal(onReaderGone: () => void): Terminal {
  const isSeen = isatty(1) && isatty(2);
  const colour = isSeen && !process.env.NO_COLOR && process.env.TERM !== "dumb";
  return {
    colour,
    out: (text) => writeAll(1, text, onReaderGone),
    err: (text) => writeAll(2, text, onReaderGone),
  };
}

/**
 * Writes synchronously, so that no output is lost at exit. Waits for a slow reader (EAGAIN), and
 * drops the output if the reader is gone (EPIPE).
 */
function writeAll(descriptor: 1 | 2, text: string | Uint8Array, onReaderGone: () => void): void {
  const bytes = typeof text === "string" ? Buffer.from(text) : text;
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(descriptor, bytes, at);
    } catch (error) {
      const code = error instanceof Error && "code" in error ? error.code : undefined;
      if (code === "EPIPE") {
        onReaderGone();
        return;
      }
      if (code !== "EAGAIN") {
        const name = descriptor === 1 ? "standard output" : "standard error";
        throw new Error(`cannot write to ${name} (${code ?? error})`, { cause: error });
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    }
  }
}
