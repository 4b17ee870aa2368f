/** Runs in words, for the command and the web UI. */

import { shellText } from "../std/shell-words.ts";
import type { ListedRun, RunTask } from "./runs.ts";

/** "2 waiting, 1 running" */
export function countsText({ counts }: ListedRun): string {
  return Object.entries(counts)
    .flatMap(([state, count]) => (count > 0 ? `${count} ${state.toLowerCase()}` : []))
    .join(", ");
}

export function commandText({ command, image }: RunTask): string {
  if (command.length === 0) return `the default command of ${image}`;
  return typeof command === "string" ? command : shellText(command);
}
