/** Lenient readers for JSON from the Engine, registries and Docker's files. Pure. */
import { ignoreErrors } from "../../system/files.ts";

export type Json = Readonly<Record<string, unknown>>;

/** Undefined if malformed. The parser's message is dropped: it could quote a password. */
export function parseJson(content: string): Json | undefined {
  return ignoreErrors(() => objectOf(JSON.parse(content)));
}

export function strings(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.filter((each) => typeof each === "string") : [];
}

export function text(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}

export function number(value: unknown): number | undefined {
  return typeof value === "number" ? value : undefined;
}

/** `{}` if `value` is not an object. */
export function objectOf(value: unknown): Json {
  // Safe: every field is read as `unknown`.
  return typeof value === "object" && value !== null ? (value as Json) : {};
}

export function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : Object.values(objectOf(value));
}
