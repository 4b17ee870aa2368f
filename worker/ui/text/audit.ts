/** An audited change in words, and the command that takes it back. */
import { shortId } from "../../protocol/ids.ts";
import type { AuditRecord } from "../../protocol/records/records.ts";

export type AuditChange = AuditRecord["changes"][number];

export function changeText({ field, before, after }: AuditChange): string {
  if (after === undefined) return `${field} removed (was ${before})`;
  if (field === "state" && before === undefined) return after;
  return before === undefined
    ? `${field} set to ${after}`
    : `${field} changed from ${before} to ${after}`;
}

/**
 * The words after `rimrock`, where one command does it. `quota set` ends lending unless it has
 * `--lend`, so a quota needs the entry's other `changes`, and the roles that lend now, if known.
 */
export function wayBack(
  { subject, field, before }: AuditChange,
  changes: readonly AuditChange[],
  lenders: readonly string[] | undefined,
): readonly string[] | undefined {
  const [, name = ""] = subject.split(" ");
  const set = (flag: string): readonly string[] => ["team", "set", name, flag];
  if (field === "weight") return set(`--weight=${before ?? 1}`);
  if (field === "priority") return set(`--priority=${before ?? 0}`);
  if (field === "preemption notice") return set(`--preemptible=${before ?? "off"}`);
  if (field === "policy" && before) return ["policy", "set", before];
  if (field === "service" && before === "ACTIVE") return ["agent", "reactivate", shortId(name)];
  if (field !== "quota" || before?.endsWith("…")) return undefined;
  if (!before) return ["quota", "delete", name];
  const flags = [...before.matchAll(/(guarantee|limit)s ([^,]+)/g)].flatMap(
    ([, flag, amounts = ""]) =>
      amounts.split(";").flatMap((amount) => [`--${flag}`, amount.replace(":", "=")]),
  );
  const lending = changes.find((it) => it.subject === subject && it.field === "lends");
  const lends = lending ? lending.before === "true" : lenders?.includes(name);
  if (lends === undefined) return undefined;
  const lend = lends && flags.includes("--guarantee") ? ["--lend"] : [];
  return ["quota", "set", name, ...flags, ...lend];
}
