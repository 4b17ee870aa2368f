/** Amounts as people type them: "2" for `cpus`, "1.5GB" for `mem`. Memory and disk count in MB. */
import { BYTES_FORM, parseBytes } from "../std/bytes.ts";
import { err, ok, type Result } from "../std/result.ts";

/** The standard resource names and their common misspellings. */
const SPELLINGS: ReadonlyMap<string, string> = new Map([
  ...[["cpu", "cpus"] as const, ["gpu", "gpus"] as const, ["port", "ports"] as const],
  ...[["memory", "mem"] as const, ["disks", "disk"] as const],
  ...["cpus", "mem", "disk", "gpus", "ports"].map((kind) => [kind, kind] as const),
]);

/** The standard name for a misspelling such as "cpu", on which a limit would have no effect. */
export function meantKind(name: string): string | undefined {
  const meant = SPELLINGS.get(name.toLowerCase());
  return meant === name ? undefined : meant;
}

/** The error is a clause for the caller's message. */
export function parseAmount(kind: string, text: string): Result<number, string> {
  const meant = meantKind(kind);
  if (meant !== undefined) return err(`'${kind}' is not a resource name: did you mean ${meant}?`);
  const amount = scalarAmount(kind, text);
  if (amount !== undefined) return ok(amount);
  const form = isCountedInMb(kind) ? `a number of MB, or ${BYTES_FORM}` : "a number";
  return err(`'${text}' is not a valid amount of ${kind}: write ${form}`);
}

/** Stricter than `Number`, which also accepts "", "0x1f" and "Infinity". */
export function isDecimal(text: string): boolean {
  return /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text);
}

/** Parses a number or, for memory and disk, a size. */
export function scalarAmount(kind: string, text: string): number | undefined {
  if (isDecimal(text)) return Number(text);
  if (!isCountedInMb(kind)) return undefined;
  const bytes = parseBytes(text);
  return bytes.ok ? bytes.value / 1024 ** 2 : undefined;
}

function isCountedInMb(kind: string): boolean {
  return kind === "mem" || kind === "disk";
}
