/**
 * A reason's first sentence is its first line: it names the deciding cause, and is all that lists
 * show. So it has no abbreviation that ends in a period, and what would help follows a semicolon.
 */

import { cutText } from "./cut-text.ts";

/** Besides names. */
export const FIRST_LINE_MAX = 120;
/** Longer words are IDs or host names. */
const NAME = /\S{16,64}/g;
const NAMES_MAX = 3;
/** Nothing can be reserved for `*`, so services that may need a reservation get this role. */
export const RESERVING_ROLE = "marathon";

/** Rimrock's own lines fit. One that quotes a task, or comes from an older master, may be cut. */
export function firstLine(reason = ""): string {
  const [line = ""] = reason.trim().split(/(?<=\.) |\r?\n/, 1);
  const names = line.slice(0, 2 * FIRST_LINE_MAX).match(NAME) ?? [];
  return cutText(line, FIRST_LINE_MAX + names.slice(0, NAMES_MAX).join("").length);
}

/** Puts `line` first, and says it only once. */
export function withFirstLine(line: string | undefined, details = ""): string {
  if (line === undefined || details.startsWith(line)) return details;
  return `${line} ${details.replace(` ${line}`, "")}`.trim();
}

/** Users know a role as their team. */
export function teamName(role: string): string {
  if (role === RESERVING_ROLE) return "the default team of services";
  return role === "*" ? "the default team" : `team ${role}`;
}

/** For a list of teams, where the name is needed to type a command. */
export function teamLabel(role: string): string {
  if (role === RESERVING_ROLE) return `${role} (default for services)`;
  return role === "*" ? "* (default)" : role;
}
