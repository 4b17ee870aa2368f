/** Lays out an explanation from the control plane, which is a few sentences on one line. */

/** A command that ends a sentence, after a colon or "run", or in quotes. */
const LAST_COMMAND =
  /^(.*(?::|\brun)) (rimrock [a-z][^()]*?)\.?$|^(.*) "(rimrock [a-z][^"]*)"\.?$/s;
/** A command in quotes counts as one word, so that it can be copied. */
const WORD = /\S*(["'`])rimrock [a-z].*?\1\S*|\S+/g;

export interface ExplanationLine {
  readonly text: string;
  readonly isCommand: boolean;
}

/** Each sentence starts a line and wraps at `width`. A command that ends one has its own line. */
export function explanationLines(text: string, width: number): readonly ExplanationLine[] {
  return text.split(/(?<=[.!?]) +(?=[A-Z])/).flatMap((sentence) => {
    const [, plainLead, plain, quotedLead, quoted] = LAST_COMMAND.exec(sentence) ?? [];
    const [lead, command] = [plainLead ?? quotedLead, plain ?? quoted];
    const prose = lead === undefined ? sentence : lead.replace(/:?$/, ":");
    const lines = wrap(prose, width).map((line) => ({ text: line, isCommand: false }));
    return command ? [...lines, { text: command, isCommand: true }] : lines;
  });
}

function wrap(text: string, width: number): readonly string[] {
  const lines: string[] = [];
  for (const word of text.match(WORD) ?? []) {
    const joined = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && joined.length <= width) lines[lines.length - 1] = joined;
    else lines.push(word);
  }
  return lines;
}
