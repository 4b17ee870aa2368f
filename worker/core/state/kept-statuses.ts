/**
 * A running task's statuses in a fifth of the memory. Those of different tasks differ in a few
 * values only, so tasks share the rest as a pattern. The store gets the plain texts, by `toJSON`.
 */

import { Recent } from "../../std/recent.ts";

/** TaskStatus as wire JSON. Read them with `statusTexts`. */
export type KeptStatuses = readonly string[] | PackedStatuses;

interface Owner {
  readonly id: string;
  readonly agentId: string;
  readonly statuses: KeptStatuses;
}

/** It decides only how much is saved: whatever it matches comes back unchanged. */
const VARYING = /("(?:value|uuid|timestamp|ip_address|executor_pid)":"?)([^",}\n]*)/g;
/** A tab, a value's number and the following text. Wire JSON has neither tabs nor line feeds. */
const GAP = /\t(\d+)([^\t]*)/g;
/** Patterns stay in a cache after their tasks. */
const PACKED_LENGTH_MAX = 3_000;

/** A turn reads the same task's statuses several times. */
let latest: { readonly packed: PackedStatuses; readonly texts: readonly string[] } | undefined;

export function statusTexts({ statuses }: Pick<Owner, "statuses">): readonly string[] {
  if (!(statuses instanceof PackedStatuses)) return statuses;
  if (latest?.packed !== statuses) latest = { packed: statuses, texts: statuses.toJSON() };
  return latest.texts;
}

export function packStatuses(task: Owner, share: (pattern: string) => string): KeptStatuses {
  const { statuses } = task;
  if (statuses instanceof PackedStatuses || statuses.length === 0) return statuses;
  const lines = statuses.join("\n");
  const hasSeparator = lines.includes("\t") || statuses.some((text) => text.includes("\n"));
  if (hasSeparator || lines.length > PACKED_LENGTH_MAX) return statuses;
  const values = [task.id, task.agentId];
  const pattern = lines.replace(VARYING, (_, field: string, value: string) => {
    const known = values.indexOf(value);
    return `${field}\t${known < 0 ? values.push(value) - 1 : known}`;
  });
  return new PackedStatuses(task, share(pattern), values.slice(2).join());
}

class PackedStatuses {
  readonly taskId: string;
  readonly agentId: string;
  readonly pattern: string;
  /** Those after the two ids, separated by commas. */
  readonly values: string;

  constructor({ id, agentId }: Owner, pattern: string, values: string) {
    this.taskId = id;
    this.agentId = agentId;
    this.pattern = pattern;
    this.values = values;
  }

  toJSON(): readonly string[] {
    const values = [this.taskId, this.agentId, ...this.values.split(",")];
    return templatesOf(this.pattern).map(({ start, gaps }) => {
      const parts = [start];
      for (const { at, after } of gaps) parts.push(values[at] ?? "", after);
      return parts.join("");
    });
  }
}

/** One status of a pattern. Each gap has a value's number, and the text up to the next gap. */
interface Template {
  readonly start: string;
  readonly gaps: readonly { readonly at: number; readonly after: string }[];
}

const recentTemplates = new Recent<string, readonly Template[]>(16);

function templatesOf(pattern: string): readonly Template[] {
  return recentTemplates.of(pattern, () =>
    pattern.split("\n").map((line) => ({
      start: line.split("\t", 1)[0] ?? "",
      gaps: Array.from(line.matchAll(GAP), ([, at, after = ""]) => ({ at: Number(at), after })),
    })),
  );
}
