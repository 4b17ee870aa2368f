/** The master's searches as flags. Without them the lists use Mesos' calls, and work with Mesos. */

import { isBuiltIn } from "../../../../worker/protocol/access/built-in-principal.ts";
import { idPrefix, shortId } from "../../../../worker/protocol/ids.ts";
import type { Listed, ListField, ListKind } from "../../../../worker/protocol/records/lists.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AnyFlagValues } from "../command.ts";
import { fail, failUsage } from "../command.ts";
import { taskFilterOf } from "../lookup/task-lookup.ts";

const text = (placeholder: string, help: string) => ({ kind: "text", placeholder, help }) as const;
const texts = (placeholder: string, help: string) =>
  ({ kind: "texts", placeholder, help }) as const;

const common = {
  state: texts("STATE", "filter by state, or by a group of states such as live or ended"),
  text: text("WORDS", "search for these words in IDs, names and messages"),
  name: text("NAME", "filter by exact name"),
  role: text("TEAM", "filter by team, including its subteams"),
  since: text("TIME", "only those changed since TIME (a timestamp, or an age like 2h)"),
  until: text("TIME", "only those last changed before TIME"),
  sort: text("KEY", "sort by KEY, such as name, state or since; -KEY reverses the order"),
  limit: { kind: "integer", placeholder: "N", minimum: 1, help: "show at most N results" },
} as const;
const label = texts("KEY[=VALUE]", "filter by label");
const attribute = texts("KEY[=VALUE]", "filter by agent attribute");
const agent = text("AGENT", "filter by agent hostname or ID");

export const searchFlags = {
  tasks: {
    ...common,
    agent,
    label,
    attribute,
    healthy: { ...text("BOOLEAN", "filter by health check result"), choices: ["true", "false"] },
  },
  agents: {
    ...common,
    attribute,
    framework: text("FRAMEWORK", "only agents that run a task of this framework (name or ID)"),
  },
  frameworks: { ...common, agent, label },
} as const;

/** Undefined if no such flag is given. */
export function searchIn(kind: ListKind, values: AnyFlagValues): AnyFlagValues | undefined {
  const given = Object.keys(searchFlags[kind]).filter(
    (name) => [values[name] ?? []].flat().length > 0,
  );
  return given.length === 0
    ? undefined
    : Object.fromEntries(given.map((name) => [name, values[name]]));
}

export async function searchAll<K extends ListKind, F extends ListField<K> = ListField<K>>(
  operator: Operator,
  kind: K,
  parameters: AnyFlagValues & { readonly fields?: readonly F[] },
): Promise<readonly Pick<Listed[K], F>[]> {
  // The master would ignore it, and a script with an unset variable would act on every row.
  for (const [name, value] of Object.entries(parameters))
    if ([value].flat().includes("")) failUsage(`--${name} must not be empty`);
  const wanted = Number(parameters.limit ?? Number.POSITIVE_INFINITY);
  const rows: Pick<Listed[K], F>[] = [];
  for (let cursor: string | undefined; ;) {
    const limit = Math.min(wanted - rows.length, kind === "agents" ? 10_000 : 1_000);
    const page = await operator.records.search<K, F>(kind, {
      ...parameters,
      limit,
      cursor,
    });
    rows.push(...page[kind]);
    cursor = page.next;
    if (cursor === undefined || rows.length >= wanted) return rows;
  }
}

/** The master's filters take names and whole ids, but a terminal prints short ones. */
export async function withWholeIds(
  operator: Operator,
  values: AnyFlagValues,
): Promise<AnyFlagValues> {
  const { agent, framework, task } = values;
  const whole = { ...values };
  if (typeof agent === "string" && /^S\d+$/.test(agent))
    whole.agent = await wholeId(operator, "agents", agent);
  if (typeof framework === "string" && /^(?:\d{4,}|[0-9a-f]{8})$/.test(framework))
    whole.framework = await wholeId(operator, "frameworks", framework);
  if (typeof task === "string" && task !== "") whole.task = await taskFilterOf(operator, task);
  return whole;
}

async function wholeId(
  { records }: Operator,
  kind: "agents" | "frameworks",
  word: string,
): Promise<string> {
  const isMeant = (row: Listed[typeof kind]): boolean =>
    word === ("roles" in row && isBuiltIn(row) ? idPrefix : shortId)(row.id);
  const page = await records.search(kind, { text: word, sort: "id" }).catch((error: unknown) => {
    // Mesos and older releases have no search, and the list reports any other failure.
    if (!SchedulerError.is(error)) throw error;
  });
  const found = page?.[kind]?.filter(isMeant) ?? [];
  const live = found.filter(({ state }) => state !== "REMOVED" && state !== "GONE");
  const ids = (live.length > 0 ? live : found).map(({ id }) => id);
  if (ids.length > 1)
    fail(`"${word}" matches ${ids.length} ${kind}; specify one of: ${ids.join(", ")}`);
  return ids[0] ?? word;
}
