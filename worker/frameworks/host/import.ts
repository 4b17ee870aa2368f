/** Keeps the records of a backup beside the live ones, until they replace them. */

import type { FrameworkRecord, FrameworkRpc } from "../../ports/built-in.ts";
import { assert, defined } from "../../std/assert.ts";
import { isExported } from "./export.ts";
import { allKeys, lastKey, nextKey, type Texts } from "./texts.ts";

const STAGED = "staged";

/** The master has checked the order of the lines. The latest may be repeated. */
export function stageLine(texts: Texts, line: Parameters<FrameworkRpc["stage"]>[0]): void {
  texts.transaction(() => {
    if (line === undefined) texts.clear(STAGED);
    else if (!lastKey(texts, STAGED)?.endsWith(line.digest))
      texts.set(STAGED, nextKey(texts, STAGED, line.digest), line.records);
  });
}

export function hasStaged(texts: Texts): boolean {
  return lastKey(texts, STAGED) !== undefined;
}

/** Replaces the live records, and then runs `check`. Nothing has changed if this throws. */
export function importStaged(texts: Texts, check: () => void): void {
  texts.transaction(() => {
    for (const space of texts.spaces().filter(isExported)) texts.clear(space);
    for (const line of allKeys(texts, STAGED)) {
      const records: FrameworkRecord[] = JSON.parse(
        defined(texts.get(STAGED, line), "a staged line is stored"),
      );
      for (const record of records) putRecord(texts, record);
    }
    texts.clear(STAGED);
    check();
  });
}

/** Throws whatever the import would throw, and changes nothing. */
export function rehearseImport(texts: Texts, check: () => void): void {
  const rollBack = new Error("the rehearsal is over");
  try {
    importStaged(texts, () => {
      check();
      throw rollBack;
    });
  } catch (error) {
    if (error !== rollBack) throw error;
  }
}

function putRecord(texts: Texts, { space, key, text, continues }: FrameworkRecord): void {
  assert(
    [space, key, text ?? ""].every((each) => typeof each === "string") && isExported(space),
    "a record has a known space, a key and a text",
  );
  texts.set(
    space,
    key,
    continues ? defined(texts.get(space, key), "a continued text has begun") + text : text,
  );
}
