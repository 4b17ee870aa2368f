/** Keeps the parts of an import beside the live rows until the last one has arrived. */

import { backupErrors } from "../../api/backup-errors.ts";
import type { Checked } from "../../api/request.ts";
import { deleteValues, type StagedPart, type Values } from "../../ports/backup.ts";
import { ALWAYS_FITTING_LENGTH } from "../../protocol/limits.ts";
import { defined } from "../../std/assert.ts";
import { err, ok } from "../../std/result.ts";
import type { StoreRecord } from "./records.ts";

interface Head {
  readonly digest: string;
  /** A part may need several values. Its last one ends with a line feed. */
  readonly pieces: number;
}

export function stagedHead(values: Values): Head | undefined {
  return values.get<Head>("import/head");
}

/** A header starts over. The latest part may be repeated. */
export function stagePart(
  values: Values,
  { previous, digest, records }: StagedPart,
): Checked<undefined> {
  if (previous === "") dropStaged(values);
  const head = stagedHead(values) ?? { digest: "", pieces: 0 };
  if (head.digest === digest) return ok(undefined);
  if (head.digest !== previous) return err(backupErrors.IMPORT_OVERTAKEN());
  const text = `${records}\n`;
  let { pieces } = head;
  for (let at = 0; at < text.length; at += ALWAYS_FITTING_LENGTH) {
    values.put(`import/${pieces++}`, text.slice(at, at + ALWAYS_FITTING_LENGTH));
  }
  values.put("import/head", { digest, pieces });
  return ok(undefined);
}

/** The records are not checked yet. */
export function* stagedParts(values: Values): Generator<readonly StoreRecord[]> {
  const { pieces } = defined(stagedHead(values), "an import is staged");
  let text = "";
  for (let piece = 0; piece < pieces; piece++) {
    text += defined(values.get<string>(`import/${piece}`), "a staged piece is stored");
    if (!text.endsWith("\n")) continue;
    yield JSON.parse(text);
    text = "";
  }
}

export function dropStaged(values: Values): void {
  deleteValues(values, "import/");
}
