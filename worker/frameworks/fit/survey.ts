/** The agents and quota limits, as the master's public reads show them to the caller. */

import { limitsLacking } from "../../protocol/agents/abilities.ts";
import type { AgentHold } from "../../protocol/records/claims.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { Amounts } from "../../protocol/records/records.ts";
import type { RoleDocument } from "../../protocol/records/roles.ts";
import type { WhyAnswer } from "../../protocol/rimrock/operator.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { mayUse } from "../../resources/roles.ts";
import { SchedulerError } from "../../sdk/error.ts";
import type { Operator } from "../../sdk/operator.ts";
import type { KnownAgent } from "../../sdk/placement/capacity.ts";
import { type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import { scalar } from "../../sdk/resources.ts";

const FIELDS = [
  "id",
  "hostname",
  "state",
  "obstacle",
  "region",
  "zone",
  "attributes",
  "total",
  "reserved",
  "allocated",
  "lacks",
  // The newest fields come last.
  "networks",
  "allowed_capabilities",
  "maintenance",
  "holds",
  "yielding",
  "idle_reserved",
] as const;
/** Only GET_AGENTS has ports and kinds of disks, and it cannot be paged. */
const DETAILED_MAX = 1_000;
const ANY_PORT: mesos.Resource = {
  name: "ports",
  type: "RANGES",
  ranges: { range: [{ begin: 1n, end: 65_535n }] },
};

export interface Machine extends Pick<ListedAgent, (typeof FIELDS)[number]> {
  /** Its ports, and its path and mount disks. Undefined if they were not read. */
  readonly details: readonly mesos.Resource[] | undefined;
  /** Its fleet has switched it off. This comes with the field `state`. */
  readonly off?: ListedAgent["off"];
}

/** What decides whether work suits a machine. */
export type Build = Omit<Machine, "state" | "allocated">;

export interface Survey {
  /** The emptiest first. */
  readonly machines: readonly Machine[];
  readonly isComplete: boolean;
  readonly hasDetails: boolean;
  readonly roles: readonly RoleDocument[];
}

export async function surveyMachines(
  operator: Operator,
  { limit, wantsDetails }: { readonly limit: number; readonly wantsDetails: boolean },
): Promise<Survey> {
  const [{ agents, count }, { roles }] = await Promise.all([
    searchAgents(operator, limit),
    operator.records.read("GET /roles", {}),
  ]);
  const hasDetails = wantsDetails && count <= DETAILED_MAX;
  const answer = hasDetails ? await operator.ask({ type: "GET_AGENTS" }) : undefined;
  const details = new Map(
    answer?.get_agents?.agents?.map(({ agent_info: { id, resources = [] } }) => [
      id?.value,
      resources.filter(({ name, disk }) => name === "ports" || disk?.source),
    ]),
  );
  const machines = agents.map((agent) => ({ ...agent, details: details.get(agent.id) }));
  return { machines, isComplete: agents.length === count, hasDetails, roles };
}

async function searchAgents({ records }: Operator, limit: number) {
  const asked = { state: ["live", "away"], sort: "-free.cpus", limit } as const;
  for (let count = FIELDS.length; ; count--) {
    try {
      return await records.search("agents", { ...asked, fields: FIELDS.slice(0, count) });
    } catch (error) {
      // During an upgrade, an older master rejects the fields that it does not know.
      const isRejected = error instanceof SchedulerError && error.status === 400;
      if (!isRejected || count === FIELDS.indexOf("networks")) throw error;
    }
  }
}

/** Why the master makes no offer. It names no framework, whose filters would hide all else. */
export function askWhy(operator: Operator, needs: Needs, named?: number): Promise<WhyAnswer> {
  const resources = Array.from(totalScalars(needs), (pair) => pair.join(":")).join(";");
  return operator.records.read("GET /why", { role: needs.role, resources, named });
}

/** The machine's maintenance window, as its offers have it. */
export function windowOf({ maintenance }: Machine): mesos.Unavailability | undefined {
  if (maintenance === undefined) return undefined;
  const timeOf = (ms: number) => ({ nanoseconds: BigInt(ms) * 1_000_000n });
  const [startMs, { end }] = [Date.parse(maintenance.start), maintenance];
  return { start: timeOf(startMs), duration: end ? timeOf(Date.parse(end) - startMs) : undefined };
}

/** The machine with nothing running on it. */
export function emptied(machine: Build): KnownAgent {
  const reserved = Object.entries(machine.reserved).flatMap(([role, amounts]) =>
    scalars(amounts).map(
      (it): mesos.Resource => ({ ...it, reservations: [{ type: "STATIC", role }] }),
    ),
  );
  const unreserved = Object.values(machine.reserved).reduce(minus, machine.total);
  return agentInfo(machine, [...scalars(unreserved), ...reserved]);
}

/** What is kept on the machine: for one claim, or else for all. */
export function keptOn(
  { holds = [] }: Pick<Machine, "holds">,
  only?: { readonly frameworkId: string | undefined; readonly id: string },
): Amounts {
  const isIncluded = ({ claim }: AgentHold): boolean =>
    !only || (claim?.id === only.id && claim.framework.id === only.frameworkId);
  return holds
    .filter((it) => it.kept && isIncluded(it))
    .reduce<Amounts>((sum, { held }) => plus(sum, held), {});
}

/** What new work can have without waiting for other work. */
export function freeOn(machine: Pick<Machine, "total" | "allocated" | "holds">): Amounts {
  return minus(minus(machine.total, machine.allocated), keptOn(machine));
}

/** The part of `freeOn` that is reserved for roles other than this one and its ancestors. */
export function reservedAgainst(
  { idle_reserved = {} }: Pick<Machine, "idle_reserved">,
  role: string,
): Amounts {
  return Object.entries(idle_reserved).reduce<Amounts>(
    (sum, [to, idle]) => (mayUse(role, to) ? sum : plus(sum, idle)),
    {},
  );
}

export function plus(a: Amounts, b: Amounts = {}): Amounts {
  return Object.fromEntries(
    Object.keys({ ...a, ...b }).map((name) => [name, (a[name] ?? 0) + (b[name] ?? 0)]),
  );
}

export function withRoom(machine: Machine, room: Amounts): KnownAgent {
  return agentInfo(machine, scalars(room));
}

/** Negative counts give negative amounts. */
export function times(amounts: Amounts, count: number): Amounts {
  return Object.fromEntries(
    Object.entries(amounts).map(([name, it]) => [name, Math.round(it * count * 1_000) / 1_000]),
  );
}

export function minus(from: Amounts, taken: Amounts): Amounts {
  return Object.fromEntries(
    Object.entries(from).map(([name, it]) => [name, it - (taken[name] ?? 0)]),
  );
}

function scalars(amounts: Amounts): readonly mesos.Resource[] {
  return Object.entries(amounts).flatMap(([name, it]) => (it >= 0.001 ? scalar(name, it) : []));
}

function agentInfo(machine: Build, resources: readonly mesos.Resource[]): KnownAgent {
  const { id, hostname, region, zone, details = [ANY_PORT] } = machine;
  return {
    id: { value: id },
    hostname,
    limits: limitsLacking(machine.lacks ?? [], machine.networks, machine.allowed_capabilities),
    resources: [...resources, ...details],
    attributes: Object.entries(machine.attributes).map(([name, text]) => ({
      name,
      type: "TEXT",
      text: { value: comparable(text) },
    })),
    domain:
      region && zone
        ? { fault_domain: { region: { name: region }, zone: { name: zone } } }
        : undefined,
  };
}

/** Lists write sets and ranges with spaces. Constraints compare them without, and sets sorted. */
function comparable(text: string): string {
  if (/^\{.*\}$/.test(text)) return `{${text.slice(1, -1).split(", ").sort().join()}}`;
  return /^\[.*\]$/.test(text) ? text.replaceAll(", ", ",") : text;
}
