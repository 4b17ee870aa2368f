/** Draws whole screens on a terminal, without flicker. */
import type { Terminal } from "./command.ts";

/** Switches to the alternate screen without cursor and wrapping. Returns the way back. */
export function takeScreen(terminal: Terminal): () => void {
  terminal.out("\x1b[?1049h\x1b[?25l\x1b[?7l");
  return () => terminal.out("\x1b[?7h\x1b[?25h\x1b[?1049l");
}

export function drawScreen(terminal: Terminal, lines: readonly string[]): void {
  terminal.out(`\x1b[H${lines.join("\x1b[K\r\n")}\x1b[J`);
}
