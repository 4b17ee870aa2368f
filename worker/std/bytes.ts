/** Sizes as people type them ("512M", "2GiB") and Mesos writes them ("64MB"); 1 KB = 1024 B. */
import { err, ok, type Result } from "./result.ts";

const UNIT_BYTES = { B: 1, KB: 1024, MB: 1024 ** 2, GB: 1024 ** 3, TB: 1024 ** 4 } as const;

export type BytesError = { readonly code: "BYTES_MALFORMED"; readonly text: string };

/** Completes "write ..." in error messages. */
export const BYTES_FORM = "a number with its unit (B, KB, MB, GB or TB), like 512MB or 1.5GB";

/** Returns whole bytes. "M", "Mi", "MB" and "MiB" work in any case; a bare one needs `bareUnit`. */
export function parseBytes(
  text: string,
  { bareUnit }: { readonly bareUnit?: keyof typeof UNIT_BYTES } = {},
): Result<number, BytesError> {
  const amount = text.trim();
  const malformed = err({ code: "BYTES_MALFORMED", text } as const);
  if (/^\d*\.?\d+(e[+-]?\d+)?$/i.test(amount)) {
    return bareUnit === undefined
      ? malformed
      : ok(Math.floor(Number(amount) * UNIT_BYTES[bareUnit]));
  }
  const match = /^(\d+(?:\.\d+)?)(?:([kmgt])i?b?|b)$/i.exec(amount);
  if (match === null) return malformed;
  // The pattern matches only the table's units.
  const unit = `${match[2]?.toUpperCase() ?? ""}B` as keyof typeof UNIT_BYTES;
  return ok(Math.floor(Number(match[1]) * UNIT_BYTES[unit]));
}

/** "64MB": in the largest unit that keeps a whole number, so `parseBytes` reads it back. */
export function formatExactBytes(bytes: number): string {
  for (const [unit, unitBytes] of Object.entries(UNIT_BYTES).toReversed()) {
    if (bytes !== 0 && Number.isInteger(bytes / unitBytes)) return `${bytes / unitBytes}${unit}`;
  }
  return `${bytes}B`;
}
