/** Numbers, sizes and times as people read them. */

const numbers = new Map<number, Intl.NumberFormat>();

/** "12,345", "12.3", "0.05" */
export function formatNumber(value: number): string {
  // The first `Intl.NumberFormat` takes 10 ms, which most commands can save.
  if (Number.isSafeInteger(value)) return String(value).replace(/\B(?=(?:\d{3})+$)/g, ",");
  const digits = [100, 10, 1].filter((bound) => Math.abs(value) < bound).length;
  const format =
    numbers.get(digits) ?? new Intl.NumberFormat("en", { maximumFractionDigits: digits });
  numbers.set(digits, format);
  return format.format(value);
}

export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${formatNumber(count)} ${count === 1 ? noun : plural}`;
}

/** A share in percent, rounded the same wherever it appears. */
export function percentOf(share: number): number {
  return Math.round(share * 1_000) / 10;
}

const SIZE_UNITS = ["B", "KB", "MB", "GB", "TB", "PB", "EB"];

/** In steps of 1,024, as Mesos counts. */
export function formatBytes(bytes: number): string {
  const step = Math.min(
    Math.floor(Math.log2(Math.max(Math.abs(bytes), 1)) / 10),
    SIZE_UNITS.length - 1,
  );
  return `${formatNumber(Math.round((bytes / 1024 ** step) * 10) / 10)} ${SIZE_UNITS[step]}`;
}

/** Always in one unit, for sizes that a reader compares with each other. */
export function megabytes(bytes: number | undefined): string {
  return bytes === undefined ? "unknown" : `${Number((bytes / 1024 ** 2).toFixed(1))} MB`;
}

/** An amount of a resource. Memory and disk are given in megabytes. */
export function formatAmount(name: string, value = 0): string {
  return (name === "mem" || name === "disk") && value !== 0
    ? formatBytes(value * 1024 ** 2)
    : formatNumber(value);
}

/** "1 cpu", "0.5 cpus", "64 MB mem". Other resources have the names that operators gave them. */
export function formatResource(name: string, value = 0): string {
  const amount = formatAmount(name, value);
  const plural = name === "cpus_revocable" ? "spare cpus" : name;
  return `${amount} ${amount === "1" ? plural.replace(/^((spare )?cpu|gpu|port)s$/, "$1") : plural}`;
}

/** "0.5 cpus, 64 MB mem" */
export function formatAmounts(amounts: Readonly<Record<string, number>>): string {
  return (
    Object.entries(amounts)
      .map(([name, value]) => formatResource(name, value))
      .join(", ") || "nothing"
  );
}

/** A duration in its most readable unit. */
export function formatSpan(ms: number): string {
  const seconds = ms / 1_000;
  if (seconds < 1) return `${Math.round(Math.max(ms, 0))} ms`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800
    ? `${Math.round(seconds / 3_600)} h`
    : `${Math.round(seconds / 86_400)} days`;
}

/** "3 min ago", "in 2 h" */
export function formatAge(timeMs: number, nowMs: number): string {
  const ms = Math.abs(nowMs - timeMs);
  if (ms < 5_000) return "just now";
  return timeMs < nowMs ? `${formatSpan(ms)} ago` : `in ${formatSpan(ms)}`;
}

/** Lists the last `count` names and counts the rest. */
export function lastOf(names: readonly string[], count: number): string {
  const more = names.length > count ? `, and ${names.length - count} more` : "";
  return `${names.slice(-count).join(", ")}${more}`;
}
