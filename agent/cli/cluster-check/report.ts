/** The lines of `rimrock cluster check` as text, and what keeps secrets out of them. */
import { readToken, type Target } from "../toolkit/connection/target.ts";
import type { Finding } from "./check.ts";

export type Line = Finding & {
  readonly check: string;
  /** Set if the check runs for each address. */
  readonly address?: string;
};

const MARKS: { readonly [R in Line["result"]]: string } = {
  ok: "ok     ",
  warning: "warning",
  failed: "FAILED ",
  skipped: "skipped",
};
const NAME_WIDTH = 17;
const MEASUREMENT_LENGTH_MAX = 400;
/** A shorter value would also match ordinary words. */
const SECRET_LENGTH_MIN = 4;

export function lineText(line: Line, { namesAddress }: { readonly namesAddress: boolean }): string {
  const head = `${MARKS[line.result]}  ${line.check.padEnd(NAME_WIDTH)}  `;
  const where = namesAddress && line.address ? `${new URL(line.address).host}: ` : "";
  const remedy = "remedy" in line ? `\n${" ".repeat(head.length)}${line.remedy}` : "";
  return `${head}${where}${line.measurement}${remedy}`;
}

export function countResults(lines: readonly Line[]): Record<Line["result"], number> {
  const counts = { ok: 0, warning: 0, failed: 0, skipped: 0 };
  for (const { result } of lines) counts[result]++;
  return counts;
}

export function summaryText(lines: readonly Line[]): string {
  const { ok, warning, failed, skipped } = countResults(lines);
  const warnings = `${warning} ${warning === 1 ? "warning" : "warnings"}`;
  return `${ok} ok, ${warnings}, ${failed} failed, ${skipped} skipped`;
}

/** A measurement may quote an error of a proxy or a service, which may quote the request. */
export function withoutSecrets(line: Line, target: Target): Line {
  // A page has nothing that the status does not say, and may have secrets in any encoding.
  let text = line.measurement.replace(
    /<(?:!doctype|html)\b.*?(?= \(HTTP \d{3} |$)/is,
    "a web page",
  );
  for (const secret of secretsOf(target)) text = text.replaceAll(secret, "[hidden]");
  text = text
    .replace(/\beyJ[\w.-]*/g, "[hidden]")
    .replace(/\b(Bearer|Basic) [\w.+/=-]{8,}/g, "$1 [hidden]")
    .replace(/(:\/\/)[^\s/]*@/g, "$1")
    .replace(/(:\/\/[^\s?]*)\?[^\s)]*/g, "$1")
    .replace(/[\s\p{Cc}]+/gu, " ");
  return { ...line, measurement: text.slice(0, MEASUREMENT_LENGTH_MAX) };
}

function secretsOf({ token, tokenFile, secret, headers = {} }: Target): readonly string[] {
  const values = [token, tokenFile && readToken(tokenFile), secret, ...Object.values(headers)];
  return values.flatMap((value = "") => (value.length >= SECRET_LENGTH_MIN ? [value] : []));
}
