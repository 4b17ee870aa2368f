/**
 * Resolves a word on the command line to an agent, a framework, a task or a service.
 *
 * Tries ids, then names, then aliases, then id prefixes, and stops at the first kind that matches,
 * so that an exact word is never ambiguous with a prefix.
 */

import type { ListedService } from "../../../../worker/protocol/services/answers.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import { nearest } from "../../../../worker/std/nearest.ts";
import { lastOf } from "../../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { fail } from "../command.ts";

/** How many candidates an error lists. */
const LISTED = 10;

export interface Noun<T> {
  /** "task" */
  readonly noun: string;
  /** The command that lists them: "rimrock task list --all". */
  readonly list: string;
  /** Full ids first, then short forms such as `S1`. */
  readonly idsOf: (thing: T) => readonly string[];
  /** Compared case-insensitively if none matches exactly. */
  readonly namesOf: (thing: T) => readonly string[];
  /** Other names, which count only if no id or name matches. */
  readonly aliasesOf?: (thing: T) => readonly string[];
  /** An unambiguous name for a candidate, which the user can type next time. */
  readonly textOf: (thing: T) => string;
}

/** All matches in order, or an error if there are none. */
export function matching<T>(
  word: string,
  things: readonly T[],
  noun: Noun<T>,
): Result<readonly T[], string> {
  const { idsOf, namesOf, aliasesOf } = noun;
  const ways: readonly ((thing: T) => boolean)[] = [
    (thing) => idsOf(thing).includes(word),
    (thing) => namesOf(thing).includes(word),
    (thing) => namesOf(thing).some((name) => name.toLowerCase() === word.toLowerCase()),
    (thing) => aliasesOf?.(thing).includes(word) ?? false,
    (thing) => idsOf(thing).some((id) => id.startsWith(word)),
  ];
  for (const isMeant of word === "" ? [] : ways) {
    const found = things.filter(isMeant);
    if (found.length > 0) return ok(found);
  }
  const near = nearestName(word, things, noun);
  const hint = near === undefined ? `see: ${noun.list}` : `did you mean "${near}"?`;
  return err(`there is no ${noun.noun} "${word}": ${hint}`);
}

/** The name that the user probably meant. */
export function nearestName<T>(
  word: string,
  things: readonly T[],
  noun: Noun<T>,
): string | undefined {
  const known = things.flatMap((thing) => [...noun.idsOf(thing), ...noun.namesOf(thing)]);
  return nearest(word, known);
}

/** The single match, or an error that lists the candidates. */
export function onlyOne<T>(word: string, found: readonly T[], noun: Noun<T>): Result<T, string> {
  if (found[0] !== undefined && found.length === 1) return ok(found[0]);
  const list = lastOf(found.map(noun.textOf), LISTED);
  return err(`"${word}" matches ${found.length} ${noun.noun}s; specify one of: ${list}`);
}

export { lastOf };

/** An object's id, and how messages refer to it: "agent node-7 (S1)". */
export interface Named {
  readonly id: string;
  readonly label: string;
}

/** The services whose last part is `word`. None if it is a service's whole name. */
export async function shortMatches(operator: Operator, word: string) {
  const all = /^[a-z\d][a-z\d.-]*$/.test(word) ? await listedIds(operator, { text: word }) : [];
  const ids = all.includes(`/${word}`) ? [] : all.filter((id) => id.endsWith(`/${word}`));
  return { ids, isGroup: all.some((id) => id.startsWith(`/${word}/`)) };
}

export function onlyService(word: string, ids: readonly string[]): string {
  if (ids.length <= 1) return ids[0] ?? word;
  return fail(`"${word}" matches ${ids.length} services; specify one of: ${lastOf(ids, LISTED)}`);
}

export function groupNotice(word: string, ids: readonly string[]): string {
  return `using the project /${word}; for one service, use its full name: ${lastOf(ids, LISTED)}`;
}

/** The services below a group, such as a Compose project. Empty if `word` names no group. */
export async function servicesInGroup(
  operator: Operator,
  word: string,
): Promise<readonly string[]> {
  const group = `/${word}/`.replace(/\/+/g, "/");
  return group === "/"
    ? []
    : (await listedIds(operator, { group })).filter((id) => id.startsWith(group));
}

async function listedIds({ services }: Operator, filter: { text?: string; group?: string }) {
  const all = await allPages<"services", ListedService>("services", (page) =>
    services.list({ ...filter, ...page }),
  );
  return all.map(({ id }) => id);
}
