/**
 * Writes a stored service or job as people would: with the short fields, and without defaults.
 *
 * It knows no default. It tries each simplification, and keeps one only if the reader of files
 * still returns the same definition, so the result cannot differ from what is stored.
 */

import { type DefinitionKind, kindOfDefinition } from "../../protocol/definition-kind.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { isSameJson } from "../../std/plain-json.ts";

export type Document = Readonly<Record<string, unknown>>;
/** Returns a document that may mean the same. */
export type Rewrite = (document: Document) => Document;

export interface Shortening {
  readonly kind: DefinitionKind;
  /** What a file would become. Undefined if it is invalid. */
  read(file: Document): unknown;
  /** They replace long fields, and get a document that still has its defaults. */
  readonly toShort: readonly Rewrite[];
  /** They turn objects into text, such as `8080:80`, once the defaults are gone. */
  readonly toText: readonly Rewrite[];
}

/** Their keys are the user's, so they have no defaults. */
const MAPS = new Set([
  ...["env", "environment", "labels", "secrets", "options", "parameters"],
  ...["links", "dependsOn", "devices", "checkHeaders"],
]);
/** The JSON values that all reads may have together. A huge definition keeps some defaults. */
const READ_VALUES_MAX = 100_000;
/** Reading this much text takes as long as reading one value. */
const CHARACTERS_PER_VALUE = 500;
/** In a list, a default is among the most common values of its field. This bounds the reads. */
const VALUES_TRIED = 4;
/** Stands for each item of a list. */
const EACH = "[]";

type Path = readonly string[];

export function shorten(long: Document, { kind, read, toShort, toText }: Shortening): Document {
  const meant = read(long);
  // A definition of an earlier release may break a newer rule. Then nothing can be verified.
  if (meant === undefined) return long;
  let file = long;
  let readsLeft = READ_VALUES_MAX / costOf(long);
  const attempt = (candidate: Document): void => {
    if (readsLeft <= 0 || isSameJson(candidate, file)) return;
    readsLeft--;
    if (isSameJson(read(candidate), meant)) file = candidate;
  };
  const dropDefaults = (path: Path): void => {
    if (readsLeft <= 0) return;
    if (path.length > 0 && path.at(-1) !== EACH)
      for (const value of mostCommon(valuesAt(file, path))) attempt(without(file, path, value));
    if (MAPS.has(path.at(-1) ?? "")) return;
    const left = valuesAt(file, path);
    const keys = left.flatMap((it) =>
      Array.isArray(it) ? EACH : isObject(it) ? Object.keys(it) : [],
    );
    for (const key of new Set(keys)) dropDefaults([...path, key]);
  };
  for (const rewrite of toShort) attempt(rewrite(file));
  dropDefaults([]);
  for (const rewrite of toText) attempt(rewrite(file));
  return kindOfDefinition(file) === kind ? file : { kind, ...file };
}

function costOf(value: unknown): number {
  if (typeof value === "string") return 1 + value.length / CHARACTERS_PER_VALUE;
  const parts = typeof value === "object" && value !== null ? Object.values(value) : [];
  return parts.reduce((sum: number, it) => sum + costOf(it), 1);
}

function valuesAt(value: unknown, [key, ...rest]: Path): readonly unknown[] {
  if (key === undefined) return value === undefined ? [] : [value];
  if (Array.isArray(value)) return key === EACH ? value.flatMap((it) => valuesAt(it, rest)) : [];
  return isObject(value) ? valuesAt(value[key], rest) : [];
}

function mostCommon(values: readonly unknown[]): readonly unknown[] {
  if (values.length === 1) return values;
  const counts = new Map<string, number>();
  for (const text of values.map((it) => JSON.stringify(it)))
    counts.set(text, (counts.get(text) ?? 0) + 1);
  const ranked = [...counts].sort((a, b) => b[1] - a[1]).slice(0, VALUES_TRIED);
  return ranked.map(([text]): unknown => JSON.parse(text));
}

/** Removes the field at `path` wherever it has this value. */
function without(document: Document, [key = "", ...rest]: Path, value: unknown): Document {
  const { [key]: own, ...others } = document;
  if (own === undefined) return document;
  if (rest.length === 0) return isSameJson(own, value) ? others : document;
  const below = (it: unknown, path: Path): unknown => {
    if (!Array.isArray(it)) return isObject(it) ? without(it, path, value) : it;
    return path[0] === EACH ? it.map((item) => below(item, path.slice(1))) : it;
  };
  return { ...document, [key]: below(own, rest) };
}
