/** Resource amounts as people type them. */
import type { Amounts } from "../../protocol/records/records.ts";
import { parseBytes } from "../../std/bytes.ts";
import { err, ok, type Result } from "../../std/result.ts";

/** "cpus=2 mem=4GB" */
export function parseAmounts(text: string): Result<Amounts, string> {
  const amounts = new Map<string, number>();
  const words = text
    .replace(/\s*[=:]\s*/g, "=")
    .replace(/(\d) ([KMGT]i?B)\b/gi, "$1$2")
    .split(/[\s,;]+/);
  for (const word of words.filter(Boolean)) {
    const [, name = "", value = ""] = /^([^=]+)=([\d.].*)$/.exec(word) ?? [];
    const bytes = name === "mem" || name === "disk" ? parseBytes(value) : undefined;
    const amount = bytes?.ok ? bytes.value / 1024 ** 2 : Number(value || Number.NaN);
    if (!Number.isFinite(amount))
      return err(`'${word}' is not a resource amount. Example: cpus=2 mem=4GB`);
    amounts.set(name, amount);
  }
  return ok(Object.fromEntries(amounts));
}

export function amountWords(amounts: Amounts): readonly string[] {
  return Object.entries(amounts).map((entry) => entry.join("="));
}
