/**
 * A framework's store as the records of a backup. It reads the live store, and ends with the
 * earlier texts of whatever changed meanwhile, so that an import gets the state of one moment.
 */

import type { BuiltInName } from "../../api/built-ins.ts";
import type { FrameworkRecord } from "../../ports/built-in.ts";
import { EXPORT_END } from "../../ports/built-in.ts";
import { withoutUriPasswords } from "../../protocol/tasks/secrets.ts";
import { splitText } from "../../std/split-text.ts";
import type { Store } from "./store.ts";
import { allKeys } from "./texts.ts";

/** All in characters. */
const RECORD_LENGTH = 200_000;
const PIECE_LENGTH = 64_000;
const CHANGED_LENGTH_MAX = 8_000_000;

type Entry = Pick<FrameworkRecord, "space" | "key" | "text">;

interface ExportOptions {
  readonly builtIn: BuiltInName;
  readonly hasSecrets: boolean;
}

/** Leaves out waiting announcements and a staged import. */
export function isExported(space: string): boolean {
  return /^(?:rows\/|cold\/|host$)/.test(space);
}

export function exportStore(store: Store, options: ExportOptions): ReadableStream<Uint8Array> {
  const lines = linesOf(store, options);
  return new ReadableStream({
    pull: (controller) => {
      let piece = "";
      let next = lines.next();
      for (; !next.done; next = lines.next()) {
        piece += `${next.value}\n`;
        if (piece.length >= PIECE_LENGTH) break;
      }
      if (piece !== "") controller.enqueue(new TextEncoder().encode(piece));
      if (next.done) controller.close();
    },
    cancel: () => void lines.return(),
  });
}

/** Omits the end if too much has changed, or if an import has removed its watcher. */
function* linesOf({ texts, watchers }: Store, options: ExportOptions): Generator<string, void> {
  const changed = new Map<string, Entry>();
  let changedLength = 0;
  const watch = (space: string, key: string): void => {
    const name = `${space} ${key}`;
    if (changed.has(name) || !isExported(space)) return;
    const text = texts.get(space, key);
    changed.set(name, { space, key, text });
    changedLength += name.length + (text?.length ?? 0);
    if (changedLength > CHANGED_LENGTH_MAX) watchers.delete(watch);
  };
  watchers.add(watch);
  try {
    for (const space of texts.spaces().filter(isExported)) {
      for (const key of allKeys(texts, space))
        yield* recordsOf({ space, key, text: texts.get(space, key) }, options);
    }
    if (!watchers.delete(watch)) return;
    for (const entry of changed.values()) yield* recordsOf(entry, options);
    yield EXPORT_END;
  } finally {
    watchers.delete(watch);
  }
}

function recordsOf(
  { text: stored, ...place }: Entry,
  { builtIn, hasSecrets }: ExportOptions,
): readonly string[] {
  const parts =
    stored === undefined
      ? [undefined]
      : splitText(hasSecrets ? stored : redacted(stored), RECORD_LENGTH);
  return parts.map((text, at) =>
    JSON.stringify({
      builtIn,
      ...place,
      text,
      ...(at > 0 && { continues: true }),
    } satisfies FrameworkRecord),
  );
}

/** Empties the passwords in URIs and the values of inline secrets, also in JSON within a string. */
function redacted(text: string): string {
  const shown = text.includes("@") ? text.replace(/[^"]+/g, withoutUriPasswords) : text;
  return shown.replace(/("value\\?":\{\\?"data\\?":\\?")[^"\\]*/g, "$1");
}
