/**
 * The lines of a backup file (docs/internals/formats.md): a header, parts with records, and an end.
 *
 * 1. A line's digest covers its part and the digest before it, so a line that is changed, moved or
 *    missing breaks the chain.
 * 2. With a key, every part after the header is encrypted, and bound to its place in the chain.
 *
 * Errors are clauses that follow "The backup is refused:".
 */

import { decodeBase64, encodeBase64 } from "../protocol/wire/base64.ts";
import { hexOf } from "../std/binary.ts";
import { err, ok, type Result } from "../std/result.ts";

export const BACKUP_VERSION = 1;
export const KEY_BYTES = 32;
const NONCE_BYTES = 12;

export interface Header {
  readonly type: "HEADER";
  readonly version: number;
  readonly cluster: string;
  /** ISO 8601. */
  readonly created: string;
  /** Turns the passphrase into the key. Absent if the file is not encrypted. */
  readonly salt?: string;
}

export type Part =
  | Header
  | { readonly type: "RECORDS"; readonly records: readonly unknown[] }
  /** `unopened`: the secrets that are missing because no valid root secret opens them. */
  | { readonly type: "END"; readonly unopened?: readonly string[] };

/** A line's place in its file. */
export interface Link {
  /** The digest of the line before; "" for the header. */
  readonly previous: string;
  readonly key?: Uint8Array;
}

const LINE = /^\{"sha256":"([0-9a-f]{64})","part":(.*)\}$/s;
const encoder = new TextEncoder();

/** `part` is a `Part` as JSON. The line has no line end. */
export async function writeLine(
  part: string,
  { previous, key }: Link,
): Promise<{ readonly line: string; readonly digest: string }> {
  const text = key === undefined || previous === "" ? part : await encrypt(part, previous, key);
  const digest = await digestOf(previous, text);
  return { line: `{"sha256":"${digest}","part":${text}}`, digest };
}

export async function readLine(
  line: string,
  { previous, key }: Link,
): Promise<Result<{ readonly part: Part; readonly digest: string }, string>> {
  const [, digest, text] = LINE.exec(line) ?? [];
  const isFirst = previous === "";
  if (digest === undefined || text === undefined) {
    return err(
      isFirst ? "the file is not a Rimrock backup" : "the file is truncated or was modified",
    );
  }
  if (digest !== (await digestOf(previous, text))) return err("the file was modified");
  const plain = key === undefined || isFirst ? text : await decrypt(text, previous, key);
  if (plain === undefined) return err("the passphrase is wrong");
  const part = parsePart(plain);
  if (part?.type === "HEADER" && part.version !== BACKUP_VERSION) {
    return err(
      `the file has format version ${Number(part.version)}, but this release reads version ` +
        `${BACKUP_VERSION}`,
    );
  }
  const isExpected = part !== undefined && isFirst === (part.type === "HEADER");
  return isExpected ? ok({ part, digest }) : err("the file contains a section of an unknown type");
}

function parsePart(text: string): Part | undefined {
  try {
    const part: Part = JSON.parse(text);
    if (part.type === "RECORDS") return Array.isArray(part.records) ? part : undefined;
    if (part.type !== "HEADER") return part.type === "END" ? part : undefined;
    const texts = [part.cluster, part.created, part.salt ?? ""];
    return texts.every((value) => typeof value === "string") ? part : undefined;
  } catch {
    return undefined;
  }
}

async function digestOf(previous: string, text: string): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", encoder.encode(previous + text));
  return hexOf(new Uint8Array(digest));
}

/** Returns a JSON string: the nonce, a dot, and the ciphertext with its tag. */
async function encrypt(part: string, previous: string, key: Uint8Array): Promise<string> {
  const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
  const sealed = await cipher("encrypt", { previous, key, nonce }, encoder.encode(part));
  return `"${encodeBase64(nonce)}.${encodeBase64(sealed)}"`;
}

async function decrypt(
  text: string,
  previous: string,
  key: Uint8Array,
): Promise<string | undefined> {
  const [nonce, sealed] = text.slice(1, -1).split(".", 2).map(decodeBase64);
  if (!nonce?.ok || !sealed?.ok) return undefined;
  return cipher("decrypt", { previous, key, nonce: nonce.value }, sealed.value).then(
    (bytes) => new TextDecoder().decode(bytes),
    () => undefined,
  );
}

async function cipher(
  use: "encrypt" | "decrypt",
  { previous, key, nonce }: { previous: string; key: Uint8Array; nonce: Uint8Array },
  bytes: Uint8Array,
): Promise<Uint8Array> {
  const imported = await crypto.subtle.importKey("raw", key, "AES-GCM", false, [use]);
  const algorithm = { name: "AES-GCM", iv: nonce, additionalData: encoder.encode(previous) };
  return new Uint8Array(await crypto.subtle[use](algorithm, imported, bytes));
}
