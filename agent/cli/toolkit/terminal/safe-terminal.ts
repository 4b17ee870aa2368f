/**
 * Keeps names and messages from controlling the terminal. Every string that a command prints passes
 * here. Bytes do not: they carry a task's own output, or the command's own cursor movements.
 */
import type { Terminal } from "../command.ts";

export const COLOURS = {
  red: 31,
  green: 32,
  yellow: 33,
  cyan: 36,
  dim: 2,
  bold: 1,
  inverse: 7,
} as const;

/** Control characters other than tabs and line ends, and those that reorder text. */
const UNSAFE = /(?!\r?\n|\t)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;
/** `paint`'s sequences can neither move nor hide text. */
const UNSAFE_WITH_COLOURS = new RegExp(
  `(?!\u001b\\[(?:0|${Object.values(COLOURS).join("|")})m)${UNSAFE.source}`,
  UNSAFE.flags,
);

export function safeTerminal(terminal: Terminal): Terminal {
  const safe = (text: string | Uint8Array): string | Uint8Array =>
    typeof text === "string" ? safeText(text, terminal) : text;
  return {
    colour: terminal.colour,
    out: (text) => terminal.out(safe(text)),
    err: (text) => terminal.err(safe(text)),
  };
}

/** Uses JSON's escapes, so the values in `--json` output stay exact. */
export function safeText(text: string, { colour }: Pick<Terminal, "colour">): string {
  return text.replace(
    colour ? UNSAFE_WITH_COLOURS : UNSAFE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
