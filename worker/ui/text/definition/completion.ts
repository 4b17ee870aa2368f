/** What may be typed at the cursor of a YAML or JSON file that is still being written. */
import { isMap, isScalar, isSeq, parseAllDocuments, stringify } from "yaml";
import { formatOf } from "./format.ts";
import { type Field, fieldAt, fieldsAt, type Schema, type Step } from "./schema.ts";

export interface Suggestion {
  readonly label: string;
  /** Replaces the word at the cursor. */
  readonly text: string;
  readonly field: Field;
  readonly isKey: boolean;
}

/** The word at the cursor, without its quotes. */
interface Word {
  readonly from: number;
  readonly to: number;
}

interface Place {
  readonly path: readonly Step[];
  /** The other keys of the object, if the cursor is at a key. */
  readonly siblings?: readonly string[];
}

/** Stands in for the word, so that the parser finds a node even where nothing is typed yet. */
const MARKER = "rimrockCursorMarker";

export function suggestionsAt(
  schema: Schema,
  file: string,
  at: number,
): Word & { readonly suggestions: readonly Suggestion[] } {
  const word = wordAt(file, at);
  const [before, after] = lineAround(file, word);
  const isJson = formatOf(file) === "json";
  const isQuoted = /["']$/.test(before);
  const hasColon = /^["']?\s*:/.test(after);
  // In a block, a word alone on its line is a key only once its colon follows.
  const isAlone = !isJson && /^\s*(- +)*$/.test(before) && /^\s*(#.*)?$/.test(after);
  const quote = isQuoted && !after.includes(before.slice(-1)) ? before.slice(-1) : "";
  const marker = MARKER + quote + (isAlone ? ": " : "");
  const place = placeOf(file.slice(0, word.from) + marker + file.slice(word.to));
  if (place === undefined) return { ...word, suggestions: [] };
  const written = (value: unknown): string => {
    if (isQuoted) return `${value}${quote}`;
    return isJson ? JSON.stringify(value) : stringify(value).trim();
  };
  const colon = hasColon || (isQuoted && !quote) ? "" : ": ";
  const keys = (place.siblings ? fieldsAt(schema, place.path, place.siblings) : []).map(
    (field) => ({ label: field.name, text: written(field.name) + colon, field, isKey: true }),
  );
  const field = fieldAt(schema, place.path);
  const isValue = place.siblings === undefined || (isAlone && place.siblings.length === 0);
  const values = (isValue ? field.values : []).map((value) => ({
    label: String(value),
    text: written(value),
    field,
    isKey: false,
  }));
  return { ...word, suggestions: [...values, ...keys] };
}

/** The field whose key is written at `at`. */
export function fieldUnder(
  schema: Schema,
  file: string,
  at: number,
): (Word & { readonly field: Field }) | undefined {
  const word = wordAt(file, at);
  const key = file.slice(word.from, word.to);
  const place = placeOf(file.slice(0, word.from) + MARKER + file.slice(word.to));
  if (key === "" || place?.siblings === undefined) return undefined;
  const field = fieldAt(schema, [...place.path, { key, siblings: [...place.siblings, key] }]);
  return field.types.length > 0 ? { ...word, field } : undefined;
}

function wordAt(file: string, at: number): Word {
  const [before, after] = lineAround(file, { from: at, to: at });
  const [start = ""] = /[\w/]*$/.exec(before.slice(-100)) ?? [];
  const [end = ""] = /^[\w/]*/.exec(after) ?? [];
  return { from: at - start.length, to: at + end.length };
}

function lineAround(file: string, { from, to }: Word): readonly [string, string] {
  const before = file.slice(0, from);
  return [before.slice(before.lastIndexOf("\n") + 1), file.slice(to).split("\n", 1).join()];
}

function placeOf(marked: string): Place | undefined {
  const isMarker = (node: unknown): boolean => isScalar(node) && node.value === MARKER;
  const search = (node: unknown, path: readonly Step[]): readonly Place[] => {
    if (isMarker(node)) return [{ path }];
    if (isSeq(node)) return node.items.flatMap((item) => search(item, [...path, "ITEM"]));
    if (!isMap(node)) return [];
    const siblings = node.items.map(({ key }) => String(key)).filter((key) => key !== MARKER);
    return node.items.flatMap(({ key, value }) =>
      isMarker(key) ? { path, siblings } : search(value, [...path, { key: String(key), siblings }]),
    );
  };
  return parseAllDocuments(marked).flatMap(({ contents }) => search(contents, []))[0];
}
