/** Draws whole screens on a terminal, without flicker. */
import type { Terminal } from "../command.ts";
import { safeText } from "./safe-terminal.ts";

/** Switches to the alternate screen without cursor and wrapping. Returns the way back. */
export function takeScreen(terminal: Terminal): () => void {
  terminal.out(Buffer.from("\x1b[?1049h\x1b[?25l\x1b[?7l"));
  return () => terminal.out(Buffer.from("\x1b[?7h\x1b[?25h\x1b[?1049l"));
}

export function drawScreen(terminal: Terminal, lines: readonly string[]): void {
  const safe = lines.map((line) => safeText(line, terminal));
  terminal.out(Buffer.from(`\x1b[H${safe.join("\x1b[K\r\n")}\x1b[J`));
}
