/**
 * Which thing a word on the command line names: the one way for agents, frameworks and tasks.
 *
 * By id, then by name, then by how an id begins; the first way that finds anything counts, so that
 * an exact word never means something else as well. Pure.
 */
import { nearest } from "../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

/** How many of several that are meant a sentence lists. */
const LISTED = 10;

export interface Noun<T> {
  /** "task" */
  readonly noun: string;
  /** What shows those that there are: "rimrock task list --all". */
  readonly list: string;
  /** Whole ones first; a short form (`S1`) is one, too. */
  readonly idsOf: (thing: T) => readonly string[];
  /** In any case, when none is equal as it is. */
  readonly namesOf: (thing: T) => readonly string[];
  /** How one of several candidates is told from the others, and named next time. */
  readonly textOf: (thing: T) => string;
}

/** All that the word may mean, in their order; the error is a sentence about nobody. */
export function matching<T>(
  word: string,
  things: readonly T[],
  noun: Noun<T>,
): Result<readonly T[], string> {
  const { idsOf, namesOf } = noun;
  const ways: readonly ((thing: T) => boolean)[] = [
    (thing) => idsOf(thing).includes(word),
    (thing) => namesOf(thing).includes(word),
    (thing) => namesOf(thing).some((name) => name.toLowerCase() === word.toLowerCase()),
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

/** What somebody who wrote the word may have wanted to write. */
export function nearestName<T>(
  word: string,
  things: readonly T[],
  noun: Noun<T>,
): string | undefined {
  const known = things.flatMap((thing) => [...noun.idsOf(thing), ...noun.namesOf(thing)]);
  return nearest(word, known);
}

/** The only one; the error is a sentence that lists the candidates. */
export function onlyOne<T>(word: string, found: readonly T[], noun: Noun<T>): Result<T, string> {
  if (found[0] !== undefined && found.length === 1) return ok(found[0]);
  const list = lastOf(found.map(noun.textOf), LISTED);
  return err(`"${word}" may be one of ${found.length} ${noun.noun}s: ${list}`);
}

/** Lists the last `count` names and counts the rest. */
export function lastOf(names: readonly string[], count: number): string {
  const more = names.length > count ? `, and ${names.length - count} more` : "";
  return `${names.slice(-count).join(", ")}${more}`;
}

/** The part behind the cluster's name: `S1` of an agent, `0003` of a framework. */
export function shortId(id: string): string {
  return id.replace(/^.*-(?=(?:S\d+|\d{4,})$)/, "");
}
