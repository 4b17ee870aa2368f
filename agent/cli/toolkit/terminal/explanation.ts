/** Lays out an explanation from the control plane, which is a few sentences on one line. */

/** A command that ends a sentence, after a colon or "run", or in quotes. */
const LAST_COMMAND =
  /^(.*(?::|\brun)) (rimrock [a-z][^()]*?)(?:(?<! )\.)?$|^(.*) "(rimrock [a-z][^"]*)"\.?$/s;
/** A command in quotes counts as one word, so that it can be copied. Several spaces stay too. */
const WORD = /\S*(["'`])rimrock [a-z].*?\1\S*|\S+(?: {2,}\S+)*/g;
/** A service's explanation may quote a task's message. Advice follows it without a period. */
const TASK_MESSAGE =
  /((?:Last failure|Exited(?: with code \d+)?) on .*?)(?= (?:Deploy a fix, [a-z ]+|See): rimrock service (?:restart|logs) [\w/.-]*\w$|$)/s;

export interface ExplanationLine {
  readonly text: string;
  readonly isCommand: boolean;
}

/** Each sentence starts a line and wraps at `width`. A command that ends one has its own line. */
export function explanationLines(text: string, width: number): readonly ExplanationLine[] {
  const [before = "", message = "", after = ""] = text.split(TASK_MESSAGE);
  return [
    ...sentenceLines(before, width),
    ...messageLines(message, width),
    ...sentenceLines(after, width),
  ];
}

/** For what a task or its framework wrote, which must never look like Rimrock's own advice. */
export function messageLines(text: string, width: number): readonly ExplanationLine[] {
  return wrap(text, width).map((line) => ({ text: line, isCommand: false }));
}

function sentenceLines(text: string, width: number): readonly ExplanationLine[] {
  return text.split(/(?<=[.!?]) +(?=[A-Z])/).flatMap((sentence) => {
    const [, plainLead, plain, quotedLead, quoted] = LAST_COMMAND.exec(sentence) ?? [];
    const [lead, command] = [plainLead ?? quotedLead, plain ?? quoted];
    const prose = lead === undefined ? sentence : lead.replace(/:?$/, ":");
    const lines = messageLines(prose, width);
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
