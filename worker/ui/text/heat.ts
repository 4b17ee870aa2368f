/** What the heat map shows: agents in groups, each with its share of one resource. */

import type { AgentHold } from "../../protocol/records/claims.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import { agentWord } from "../../sdk/views/agent.ts";
import { compareNaturally } from "../../std/natural-order.ts";
import { formatAmount, formatAmounts, formatCount } from "../../std/readable.ts";
import { resourceWord } from "./chart.ts";

export const heatFields = [
  "id",
  "hostname",
  "state",
  "obstacle",
  "zone",
  "region",
  "attributes",
  "tasks",
  "total",
  "allocated",
  "free",
  "holds",
  "measured",
] as const;
export type HeatAgent = Pick<ListedAgent, (typeof heatFields)[number] | "off">;

export const measures = ["asked", "free", "held", "measured"] as const;

export const MEASURE_WORDS: ReadonlyMap<string, string> = new Map([
  ["asked", "allocated"],
  ["free", "free"],
  ["held", "kept for waiting work"],
  ["measured", "used"],
]);

export interface Scale {
  readonly resource: string;
  readonly measure: (typeof measures)[number];
}

export interface Heat {
  /** Undefined if it is not known. */
  readonly amount: number | undefined;
  readonly total: number;
}

export interface HeatGroup {
  readonly name: string;
  /** What its agents have in common. Undefined for those without a value, and for the rest. */
  readonly value: string | undefined;
  readonly agents: readonly HeatAgent[];
}

/** An attribute may differ on every agent. */
const GROUPS_MAX = 200;
const ATTRIBUTE = "attributes.";
export const HEAT_STEPS = ["0–20%", "20–40%", "40–60%", "60–80%", "80–100%"];

type Placed = Pick<HeatAgent, "zone" | "region" | "attributes" | "state" | "obstacle" | "off">;

/** The values for `by` that suit these agents, the most useful first. */
export function groupings(agents: readonly Placed[]): readonly string[] {
  const names = [...new Set(agents.flatMap(({ attributes }) => Object.keys(attributes)))];
  const usual = ["zone", "attributes.zone", "attributes.rack", "region"].filter((by) =>
    agents.some((agent) => groupValue(agent, by)),
  );
  return [...new Set([...usual, ...names.sort().map((name) => ATTRIBUTE + name), "state"])];
}

export function attributeOf(by: string): string | undefined {
  return by.startsWith(ATTRIBUTE) ? by.slice(ATTRIBUTE.length) : undefined;
}

function groupValue(agent: Placed, by: string): string | undefined {
  if (by === "state") return agentWord(agent);
  return by === "zone" || by === "region"
    ? agent[by]
    : own(agent.attributes, attributeOf(by) ?? by);
}

/** Names come from users and from the URL, so one may be "constructor". */
function own<T>(values: Readonly<Record<string, T>>, name: string): T | undefined {
  return Object.hasOwn(values, name) ? values[name] : undefined;
}

export function groupAgents(agents: readonly HeatAgent[], by: string): readonly HeatGroup[] {
  const byValue = new Map<string, HeatAgent[]>();
  for (const agent of agents) {
    const value = groupValue(agent, by) ?? "";
    if (!byValue.get(value)?.push(agent)) byValue.set(value, [agent]);
  }
  const named = [...byValue]
    .filter(([value]) => value !== "")
    .sort(([a], [b]) => compareNaturally(a, b))
    .map(([value, agents]) => ({ name: value, value, agents }));
  const rest = named.splice(GROUPS_MAX);
  return [
    ...named,
    {
      name: formatCount(rest.length, "more group"),
      value: undefined,
      agents: rest.flatMap((group) => group.agents),
    },
    { name: `no ${attributeOf(by) ?? by}`, value: undefined, agents: byValue.get("") ?? [] },
  ].filter((group) => group.agents.length > 0);
}

export function measuredOn(
  { measured }: Pick<HeatAgent, "measured">,
  resource: string,
): number | undefined {
  const isMeasured = resource === "cpus" || resource === "mem" || resource === "gpus";
  return isMeasured ? measured?.[resource] : undefined;
}

/** What is free, and kept for work in the queue. */
export function heldOn({ holds = [] }: Pick<HeatAgent, "holds">, resource: string): number {
  return holds.reduce((sum, { held }) => sum + (own(held, resource) ?? 0), 0);
}

/** One line for each claim: "Holding 2 of 8 cpus for run solver" */
export function describeHolds(
  { holds = [] }: Pick<HeatAgent, "holds">,
  resource: string,
): readonly string[] {
  return holds.map(({ claim, held, wanted, kept }) => {
    if (kept) return keptText({ claim, held });
    const [has, needs] = [held, wanted].map((it) => formatAmount(resource, own(it, resource)));
    const what = own(wanted, resource)
      ? `${has} of ${needs} ${resourceWord(resource)}`
      : "other resources";
    return `Keeping ${what} for ${claim?.name ?? "other work"}`;
  });
}

export function keptText({ claim, held }: Pick<AgentHold, "claim" | "held">): string {
  return `Keeping ${formatAmounts(held)} for ${claim?.name ?? "other work"}`;
}

/** An agent that is not active has nothing free, because no task can start there. */
export function heatOf(agent: HeatAgent, { resource, measure }: Scale): Heat {
  const amounts = {
    asked: own(agent.allocated, resource) ?? 0,
    free: agent.state === "ACTIVE" ? (own(agent.free, resource) ?? 0) : 0,
    held: heldOn(agent, resource),
    measured: agent.tasks === 0 ? 0 : measuredOn(agent, resource),
  };
  return { amount: amounts[measure], total: own(agent.total, resource) ?? 0 };
}

/** Leaves out the agents whose amount is unknown: they would look idle. */
export function sumHeat(agents: readonly HeatAgent[], scale: Scale): Heat {
  const known = agents
    .map((agent) => heatOf(agent, scale))
    .filter(({ amount }) => amount !== undefined);
  const sum = (field: keyof Heat) => known.reduce((sum, heat) => sum + (heat[field] ?? 0), 0);
  return { amount: known.length > 0 ? sum("amount") : undefined, total: sum("total") };
}

export function percentOf({ amount, total }: Heat): number | undefined {
  return amount === undefined || total === 0 ? undefined : Math.round((100 * amount) / total);
}

/** An index into `HEAT_STEPS`. */
export function stepOf(heat: Heat): number | undefined {
  const percent = percentOf(heat);
  return (
    percent && Math.min(Math.floor((percent * HEAT_STEPS.length) / 100), HEAT_STEPS.length - 1)
  );
}

/** "3 of 8 cpus allocated" */
export function describeHeat({ amount, total }: Heat, { resource, measure }: Scale): string {
  if (amount === undefined) return `${resourceWord(resource)} usage not measured`;
  if (total === 0) return `no ${resourceWord(resource)}`;
  return `${formatAmount(resource, amount)} of ${formatAmount(resource, total)} ${resourceWord(resource)} ${MEASURE_WORDS.get(measure)}`;
}
