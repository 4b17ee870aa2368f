/** The fields in which two definitions differ. */

import { archiveParts, bytesOfFiles, shownName, splitFetch } from "../protocol/files/task-files.ts";
import type { RunFile } from "../protocol/runs/runs.ts";
import { type RunSpec, shownCountOf } from "../protocol/services/run-spec.ts";
import type { Artifact } from "../protocol/services/task-fields.ts";
import { isObject } from "../protocol/wire/descriptor.ts";
import { isSameJson } from "../std/plain-json.ts";
import { formatBytes } from "../std/readable.ts";
import { textHash } from "../std/text-hash.ts";
import { textDiff } from "./text-diff.ts";

export interface Change {
  /** Like `cpus`, `env.MODE`, `files.app.conf` or `healthChecks[0].path`. */
  readonly field: string;
  readonly before: unknown;
  readonly after: unknown;
  readonly diff?: readonly string[];
}

/** An app or a job has `fetch`, and each container of a pod has `artifacts`. */
type Definition = object & {
  readonly fetch?: readonly Artifact[];
  readonly containers?: readonly { readonly artifacts: readonly Artifact[] }[];
};

/** How many of a definition's changed files a plan quotes. */
export const PLAN_DIFFS = 10;

/**
 * A file is described, and up to `diffs` edited text files get a diff. The order of files has no
 * effect, so it is not a change.
 */
export function* definitionChanges(
  before: Definition,
  after: Definition,
  diffs = 0,
): Iterable<Change> {
  const [old, fresh] = [partsOf(before), partsOf(after)];
  yield* changesBetween(old.rest, fresh.rest, "");
  let left = diffs;
  for (const field of new Set([...old.files.keys(), ...fresh.files.keys()])) {
    const [from, to] = [old.files.get(field), fresh.files.get(field)];
    if (from && to && isSameFile(from, to)) continue;
    const diff = from && to && left > 0 ? textDiff(from.base64 ?? "", to.base64 ?? "") : undefined;
    if (diff) left--;
    yield {
      field,
      before: from && fileText(from),
      after: to && fileText(to),
      ...(diff && { diff }),
    };
  }
}

/** As `definitionChanges`, with the instance counts as people read them. */
export function serviceChanges(before: RunSpec, after: RunSpec, diffs = 0): Change[] {
  return Array.from(definitionChanges(before, after, diffs), (change) =>
    /^(?:scaling\.)?instances$/.test(change.field)
      ? { ...change, before: shownCountOf(before), after: shownCountOf(after) }
      : change,
  );
}

/** The files are keyed by their field. */
function partsOf(definition: Definition): { rest: object; files: ReadonlyMap<string, RunFile> } {
  const files = new Map<string, RunFile>();
  const downloadsOf = (artifacts: readonly Artifact[], prefix: string): readonly Artifact[] => {
    const parts = splitFetch(artifacts);
    for (const file of parts.files) files.set(`${prefix}files.${shownName(file)}`, file);
    return parts.downloads;
  };
  const fetch = definition.fetch && downloadsOf(definition.fetch, "");
  const containers = definition.containers?.map((container, at) => ({
    ...container,
    artifacts: downloadsOf(container.artifacts, `containers[${at}].`),
  }));
  return { rest: files.size > 0 ? { ...definition, fetch, containers } : definition, files };
}

/** An archive's name has the digest of its content. */
function isSameFile(a: RunFile, b: RunFile): boolean {
  return a.extract && b.extract ? a.name === b.name : isSameJson(a, b);
}

/** The checksum only shows the reader that two files of one size differ. */
function fileText(file: RunFile): string {
  const checksum =
    archiveParts(file.name)?.digest.slice(0, 8) ??
    textHash(file.base64 ?? file.digest ?? "").toString(16);
  const mode = file.executable ? ", executable" : "";
  const size = file.digest ? "uploaded" : formatBytes(bytesOfFiles([file]));
  return `${size}${mode}, checksum ${checksum.padStart(8, "0")}`;
}

function* changesBetween(before: unknown, after: unknown, field: string): Iterable<Change> {
  if (isSameJson(before, after)) return;
  if (isObject(before) && isObject(after)) {
    const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
    for (const key of new Set([...from.keys(), ...to.keys()]))
      yield* changesBetween(from.get(key), to.get(key), field ? `${field}.${key}` : key);
  } else if (isObjects(before) && isObjects(after) && before.length === after.length) {
    for (const [index, item] of before.entries())
      yield* changesBetween(item, after[index], `${field}[${index}]`);
  } else {
    yield { field, before, after };
  }
}

function isObjects(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.every(isObject);
}
