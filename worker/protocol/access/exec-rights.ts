/**
 * A built-in framework asks whether authors may still run commands in a task. The question is the
 * data of a MESSAGE call with one author for each entry. The master answers it with a MESSAGE
 * event, and no agent sees either.
 */

import { decodeUtf8, encodeUtf8 } from "../wire/utf8.ts";

export interface ExecRight {
  /** The framework's name for the command. */
  readonly name: string;
  /** The role of the definition that has the command. */
  readonly role: string;
  /** In an answer: why the command must not run. */
  readonly denial?: string;
}

const PREFIX = "rimrock.exec-rights ";

export function encodeExecRights(rights: readonly ExecRight[]): Uint8Array {
  return encodeUtf8(PREFIX + JSON.stringify(rights));
}

/** Only for data from the master or a built-in framework. Undefined for any other message. */
export function decodeExecRights(data: Uint8Array): readonly ExecRight[] | undefined {
  const text = decodeUtf8(data);
  return text?.startsWith(PREFIX) ? JSON.parse(text.slice(PREFIX.length)) : undefined;
}
