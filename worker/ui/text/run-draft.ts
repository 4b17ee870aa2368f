/**
 * A run while it is being written. The form edits single fields of the JSON and keeps the others.
 * Text that it cannot read stays text, so that the cluster's refusal names the field.
 */

import { RUN_DEFAULTS } from "../../protocol/runs/runs.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { parseBytes } from "../../std/bytes.ts";
import { parseDurationMs } from "../../std/duration.ts";
import { repeatedKey } from "../../std/repeated-key.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { shellCommand } from "../../std/shell-words.ts";

export type Draft = Readonly<Record<string, unknown>>;

export interface DraftField {
  readonly key: string;
  readonly label: string;
  readonly hint: string;
  /** Of `rimrock run`. Default: the key. */
  readonly flag?: string;
  readonly hasLines?: true;
  read?(text: string): unknown;
}

const name: DraftField = { key: "name", label: "Name", hint: "" };
const pairs = { hasLines: true, read: readPairs } as const;

export const taskFields: readonly DraftField[] = [
  { key: "command", label: "Command", hint: "echo hello", hasLines: true },
  name,
  { key: "image", label: "Image", hint: "none" },
  { key: "cpus", label: "CPUs", hint: String(RUN_DEFAULTS.cpus), read: readNumber },
  { key: "mem", label: "Memory (MB)", hint: String(RUN_DEFAULTS.mem), read: readMegabytes },
  { key: "env", label: "Environment variables", hint: "NAME=value, one per line", ...pairs },
  { key: "secrets", flag: "secret", label: "Secrets", hint: "NAME=stored-secret", ...pairs },
];

const sharedFields: readonly DraftField[] = [
  { key: "instances", label: "Instances", hint: "1", read: readNumber },
  { key: "parallel", label: "Max. parallel", hint: "all that fit", read: readNumber },
  { key: "retries", label: "Retries", hint: "0", read: readNumber },
  {
    key: "maxFailedInstances",
    flag: "max-failed",
    label: "Max. failed",
    hint: "no limit",
    read: readNumber,
  },
  { key: "priority", label: "Priority", hint: "0", read: readNumber },
  { key: "role", label: "Team", hint: RUN_DEFAULTS.role },
  { key: "user", label: "User", hint: "the agent's" },
  {
    key: "timeLimitSeconds",
    flag: "limit",
    label: "Time per attempt",
    hint: "such as 10m",
    read: readSeconds,
  },
  {
    key: "unreachableSeconds",
    flag: "unreachable",
    label: "Wait if unreachable",
    hint: "2m with retries",
    read: readSeconds,
  },
  {
    key: "timeoutSeconds",
    flag: "timeout",
    label: "Time in total",
    hint: "such as 10m",
    read: readSeconds,
  },
  {
    key: "attributes",
    flag: "agent-attribute",
    label: "Required machine attributes",
    hint: "rack=r1",
    ...pairs,
  },
];

/** They belong to the run, but have no text field. */
const OTHER_SETTINGS =
  "each requeue spare gang placement backoff taskKillGracePeriodSeconds networks kind $schema";

export function runFields(draft: Draft): readonly DraftField[] {
  return isGroup(draft) ? [...sharedFields, { ...name, label: "Run name" }] : sharedFields;
}

export function parseDraft(text: string): Result<Draft, string> {
  try {
    const value: unknown = JSON.parse(text);
    const repeated = repeatedKey(text);
    if (repeated !== undefined) return err(`Invalid definition: ${repeated}.`);
    return isObject(value) ? ok(value) : err("The definition must be a JSON object.");
  } catch (error) {
    return err(`The definition is not valid JSON. ${error instanceof Error ? error.message : ""}`);
  }
}

export function fieldText(value: unknown): string {
  const plain = (part: unknown) => (typeof part === "string" ? part : JSON.stringify(part));
  if (Array.isArray(value)) return shellCommand(value.map(plain));
  if (!isObject(value)) return plain(value ?? "");
  return Object.entries(value)
    .map(([key, each]) => `${key}=${plain(each)}`)
    .join("\n");
}

export function withField(draft: Draft, { key, read }: DraftField, text: string): Draft {
  return { ...draft, [key]: text.trim() === "" ? undefined : (read?.(text) ?? text) };
}

export function draftTasks(draft: Draft): readonly Draft[] {
  return isGroup(draft) ? draft.tasks.map((task) => (isObject(task) ? task : {})) : [draft];
}

export function withTask(draft: Draft, index: number, task: Draft): Draft {
  return isGroup(draft) ? { ...draft, tasks: draft.tasks.with(index, task) } : task;
}

/** The second task makes a group of a single one. */
export function withAnotherTask(draft: Draft): Draft {
  const added = { name: `task-${draftTasks(draft).length + 1}`, command: "" };
  if (isGroup(draft)) return { ...draft, tasks: [...draft.tasks, added] };
  const isShared = ([key]: [string, unknown]) =>
    OTHER_SETTINGS.split(" ").includes(key) || sharedFields.some((field) => field.key === key);
  const entries = Object.entries(draft);
  const first = Object.fromEntries(entries.filter((entry) => !isShared(entry)));
  return { ...Object.fromEntries(entries.filter(isShared)), tasks: [first, added] };
}

export function withoutTask(draft: Draft, index: number): Draft {
  const tasks = draftTasks(draft).toSpliced(index, 1);
  return tasks.length === 1 ? { ...draft, ...tasks[0], tasks: undefined } : { ...draft, tasks };
}

/** The words after `rimrock` that start the same run: with flags, if they can say it all. */
export function commandWords(draft: Draft): readonly string[] {
  const whole = ["runs", "submit", JSON.stringify(draft)];
  const { command, ...rest } = draft;
  const words = ["run", "--detach"];
  for (const [key, value] of Object.entries(rest)) {
    const field = [...taskFields, ...sharedFields].find((each) => each.key === key);
    if (field === undefined || value === null) return whole;
    const values = isObject(value)
      ? Object.entries(value).map(([at, it]) => ({ [at]: it }))
      : [value];
    words.push(...values.map((each) => `--${field.flag ?? key}=${fieldText(each)}`));
  }
  if (Array.isArray(command)) words.push("--", ...command.map(fieldText));
  else if (typeof command === "string" && !command.startsWith("-")) words.push(command);
  else return whole;
  // A line to paste has no control characters, and JSON escapes them.
  return words.some((word) => /\p{Cc}/u.test(word)) ? whole : words;
}

function isGroup(draft: Draft): draft is Draft & { readonly tasks: readonly unknown[] } {
  return Array.isArray(draft.tasks);
}

function readNumber(text: string): number | undefined {
  return Number.isFinite(Number(text)) ? Number(text) : undefined;
}

function readMegabytes(text: string): number | undefined {
  const bytes = parseBytes(text.trim(), { bareUnit: "MB" });
  return bytes.ok ? bytes.value / 1024 ** 2 : undefined;
}

function readSeconds(text: string): number | undefined {
  const ms = parseDurationMs(text.trim(), { bareUnit: "secs" });
  return ms.ok ? ms.value / 1_000 : undefined;
}

function readPairs(text: string): Draft {
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  return Object.fromEntries(
    lines
      .map((line) => line.split("="))
      .map(([key = "", ...value]) => [key.trim(), value.join("=")]),
  );
}
