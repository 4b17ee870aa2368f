/** Turns the control plane's JSON lines into text for a local log file. */

import { fieldsText, withoutControls } from "../../worker/std/log-line.ts";

/** Indents a message's further lines, such as a stack. Lines of workerd itself stay as they are. */
export function readableLine(line: string): string {
  try {
    const { time, level, message, ...fields } = JSON.parse(line);
    const [first, ...rest] = message.trimEnd().split("\n");
    const head = `${time} ${level.toUpperCase()} ${first}${fieldsText(fields)}`;
    return [head, ...rest].map(withoutControls).join("\n  ");
  } catch {
    return line;
  }
}
