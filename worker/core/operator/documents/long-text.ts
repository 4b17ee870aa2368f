/** Long documents, rendered lazily from a snapshot. An empty piece only lets the reader pause. */

import { type JsonText, string } from "../../../protocol/wire/json-document.ts";
import type { MasterState } from "../../state/state.ts";
import { type Snapshot, takeSnapshot } from "../snapshot.ts";

export interface LongText {
  readonly pieces: Iterable<string>;
  /** Releases the snapshot. */
  close(): void;
}

/** A JSON value, either complete or rendered lazily. */
export type LongJson = JsonText | (() => Iterable<string>);

export type LongMembers = Readonly<Record<string, LongJson | undefined>>;

/** `members` runs at once; its lazy values may read only the snapshot. */
export function longDocument(
  state: MasterState,
  members: (snapshot: Snapshot) => LongMembers,
): LongText {
  const snapshot = takeSnapshot(state);
  return { pieces: objectPieces(members(snapshot)), close: () => snapshot.cold.close() };
}

/** Keeps the key order and omits undefined members. */
export function* objectPieces(members: LongMembers): Generator<string> {
  let text = "";
  let opening = "{";
  for (const [name, value] of Object.entries(members)) {
    if (value === undefined) continue;
    text += `${opening}${string(name)}:`;
    opening = ",";
    if (typeof value === "string") {
      text += value;
      continue;
    }
    yield text;
    yield* value();
    text = "";
  }
  yield opening === "{" ? "{}" : `${text}}`;
}

/** An undefined element only marks a pause. */
export function* listPieces(elements: Iterable<LongJson | undefined>): Generator<string> {
  let opening = "[";
  for (const element of elements) {
    if (element === undefined) {
      yield "";
      continue;
    }
    if (typeof element === "string") yield opening + element;
    else {
      yield opening;
      yield* element();
    }
    opening = ",";
  }
  yield opening === "[" ? "[]" : "]";
}

/** Renders the document without pausing. */
export function wholeText(text: string | LongText): string {
  if (typeof text === "string") return text;
  const whole = [...text.pieces].join("");
  text.close();
  return whole;
}

/** The parameters of the request, percent-decoded; unknown ones are ignored. */
export type Query = Readonly<Record<string, string>>;
