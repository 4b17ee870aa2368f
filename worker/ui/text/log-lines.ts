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
  return Anser.ansiToJson(coded, { use_classes: true, remove_empty: true }).map(
    ({ content, fg, decorations }) => ({
      text: content.replace(/[^\P{Cc}\t]/gu, ""),
      classes: [fg?.replace("bright-", "") ?? [], decorations.map((name) => `ansi-${name}`)]
        .flat()
        .join(" "),
    }),
  );
}
