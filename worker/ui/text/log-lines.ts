/** Turns a log's bytes into lines, and a line's escape codes into colours or nothing. */
import Anser from "anser";

/** A longer line is broken, so that a file without line ends cannot stall the page. */
const LINE_LENGTH = 8_000;

export class LineSplitter {
  readonly #decoder = new TextDecoder();
  /** The last line, which has not ended yet. */
  rest = "";

  push(bytes: Uint8Array): string[] {
    const lines = (this.rest + this.#decoder.decode(bytes, { stream: true }))
      .split("\n")
      .flatMap(broken);
    this.rest = lines.pop() ?? "";
    return lines;
  }
}

function broken(line: string): string[] {
  return line.length <= LINE_LENGTH
    ? [line]
    : [line.slice(0, LINE_LENGTH), ...broken(line.slice(LINE_LENGTH))];
}

export interface Span {
  readonly text: string;
  readonly classes: string;
}

/** A progress bar shows its last state. Titles and the addresses of links are dropped. */
export function spansOf(line: string): readonly Span[] {
  const last = line.split("\r").findLast(Boolean) ?? "";
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these delimit the codes.
  const coded = last.replace(/\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)?|\x1b[()]./g, "");
  return Anser.ansiToJson(coded, { remove_empty: true }).map(
    ({ content, fg, bg, decorations }) => ({
      text: content.replace(/[^\P{Cc}\t]/gu, ""),
      classes: [hueOf(bg) ?? hueOf(fg) ?? [], decorations]
        .flat()
        .map((name) => `ansi-${name}`)
        .join(" "),
    }),
  );
}

/** The index has one bit each for red, green and blue. */
const HUES = [undefined, "red", "green", "yellow", "blue", "magenta", "cyan"];

/**
 * The nearest of the colors that are readable in both themes, for "R, G, B". A background's hue
 * colors the text, and black and white stay the theme's own.
 */
function hueOf(color: string | null): string | undefined {
  if (!color) return undefined;
  const parts = color.split(",").map(Number);
  const [least, most] = [Math.min(...parts), Math.max(...parts)];
  if (most - least < 40) return most > 60 && most < 200 ? "gray" : undefined;
  return HUES[parts.reduce((bits, it, at) => bits + (2 * it > least + most ? 1 << at : 0), 0)];
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: it starts a code.
const STYLE_CODE = /\x1b\[[\d;]*m/g;
const OPEN_CODES_MAX = 8;

/** A color lasts until its reset, so each line repeats the codes that earlier ones left open. */
export function withOpenCodes(lines: readonly string[]): readonly string[] {
  let open: readonly string[] = [];
  return lines.map((line) => {
    const whole = open.join("") + line;
    const codes = whole.match(STYLE_CODE) ?? [];
    open = codes.slice(codes.findLastIndex((it) => /\[0*m/.test(it)) + 1).slice(-OPEN_CODES_MAX);
    return whole;
  });
}
