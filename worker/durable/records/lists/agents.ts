/** Searches the agents, including those that are away or gone. */

import { sightOf } from "../../../api/authorizer.ts";
import type { Sight } from "../../../api/rights/actions.ts";
import { resourcesSeen } from "../../../api/rights/seen-roles.ts";
import { agentDomain, machineOf } from "../../../core/facts/agent.ts";
import { frameworkInfo } from "../../../core/facts/framework.ts";
import { lacksIn } from "../../../core/facts/isolation.ts";
import { holdingSeen } from "../../../core/facts/seen.ts";
import { agentRecord, agentStanding, attributePairs } from "../../../core/records/agent.ts";
import { ClaimView } from "../../../core/records/claim.ts";
import { everyAgentNeeds } from "../../../core/records/every-agent.ts";
import type { AgentRow, GoneAgentRow, TaskRow } from "../../../core/state/rows.ts";
import { isSpareWork } from "../../../core/state/spare-rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { ListedAgent, ListFilter } from "../../../protocol/records/lists.ts";
import { type AgentState, type Amounts, timeOf } from "../../../protocol/records/records.ts";
import { reservedRoles, reservedTo } from "../../../resources/algebra.ts";
import { quantityOf } from "../../../resources/quantities.ts";
import { mayUse } from "../../../resources/roles.ts";
import { shownQuantities, withoutSpare } from "../../../resources/spare.ts";
import { ok } from "../../../std/result.ts";
import type { QueryContext, Querying } from "../query.ts";
import { type Held, heldBy, heldFields, tallyOf } from "./holdings.ts";
import {
  commonSorts,
  type FoundList,
  inBatches,
  type List,
  type ListEntry,
  type ListQuery,
  measuredKey,
  pairsTest,
} from "./list.ts";
import { searchList } from "./search.ts";

interface AgentEntry extends ListEntry {
  readonly state: AgentState;
  /** Without hidden reservations. Undefined if the agent is gone. */
  readonly row: AgentRow | undefined;
  readonly held: Held;
  readonly fleet: string | undefined;
  readonly off?: true;
}

type AgentList = List<"agents", AgentEntry>;

const AGENTS_AT_ONCE = 16;

export function* searchAgents(
  { state, principal, followers, nowMs }: QueryContext,
  query: ListQuery<"agents">,
): Querying<FoundList> {
  const { agent, goneAgent } = state.tables;
  const sees = sightOf(principal);
  const wantsDeleted = asksForDeleted(query.filter);
  const gone = goneAgent.rows().filter(({ fleet }) => wantsDeleted || fleet === undefined);
  const rows = sees?.({ type: "VIEW_AGENT" }) === false ? [] : [...agent.rows(), ...gone];
  const heldOn = yield* heldBy("agentId", state, sees);
  // Reads a row, so it runs only for the page or the order, and only where there can be a sum.
  const measuredOf = ({ row, held }: AgentEntry) =>
    row && held.tasks.length > 0 ? followers.samples.measuredOn(row, nowMs) : undefined;
  const claims = new ClaimView(state, sees);
  const needsOn = query.fields?.includes("every_agent") ? everyAgentNeeds(state) : undefined;
  let off = 0;
  const list: AgentList = {
    onCounted: (entry) => {
      if (entry.off) off++;
    },
    batches: inBatches(rows, AGENTS_AT_ONCE, (row) => entryOf(row, heldOn(row.id), sees)),
    tests: testsOf(state, query.filter, sees),
    groups: { ...groups, held: ({ id }) => claims.holdsOn(id) !== undefined },
    sorts: {
      ...sortsOf(sees),
      measured: (entry, name) => {
        const mayHave = !name.endsWith("gpus") || entry.row?.total.some((it) => it.name === "gpus");
        return measuredKey(mayHave ? measuredOf(entry) : undefined, name);
      },
    },
    hasWord,
    recorder: (entry) => () =>
      Object.assign(
        entry.row ? agentRecord(entry.row) : goneRecord(entry),
        heldFields(entry.held, query.fields, sees),
        {
          free: freeOf(entry, sees),
          holds: claims.holdsOn(entry.id),
          yielding: state.index.spareKeys.size > 0 ? yieldingOf(entry, sees) : undefined,
          idle_reserved:
            query.fields?.includes("idle_reserved") === false
              ? undefined
              : idleReservedOf(state, entry),
          every_agent: entry.row && needsOn?.(entry.row),
          lacks: entry.row && lacksIn(state.tables, entry.row),
          rimrock_version: entry.row && (entry.row.rimrockVersion ?? "0.1.0"),
          features: entry.row?.features,
          platform: entry.row?.platform,
          networks: entry.row?.networks,
          allowed_capabilities: entry.row?.allowedCapabilities,
          maintenance: entry.row && maintenanceOf(state, entry.row),
          measured: query.fields?.includes("measured") === false ? undefined : measuredOf(entry),
        },
      ),
  };
  const found = yield* searchList(list, { ...query, fields: withFleet(query.fields) });
  return ok(off > 0 ? { ...found, off } : found);
}

/** Fleets delete machines all day, and those would crowd out the other agents. */
function asksForDeleted({ id, id_prefix, name, agent, text, state = [] }: ListFilter): boolean {
  const isNamed = [id, id_prefix, name, agent, text].some(Boolean);
  return isNamed || state.includes("GONE") || state.includes("ended");
}

/** These come with `state`, so that a client need not name fields that earlier releases reject. */
function withFleet(fields: ListQuery<"agents">["fields"]): ListQuery<"agents">["fields"] {
  return fields?.includes("state") ? [...fields, "fleet", "off"] : fields;
}

function entryOf(row: AgentRow | GoneAgentRow, held: Held, sees: Sight | undefined): AgentEntry {
  const { id, hostname: name = "", seq: tie } = row;
  if ("goneMs" in row) {
    const { goneMs: sinceMs, fleet } = row;
    return { id, name, tie, state: "GONE", sinceMs, row: undefined, held, fleet };
  }
  const { state, since, off } = agentStanding(row);
  const sinceMs =
    since === undefined ? (row.reregisteredMs ?? row.registeredMs) : Date.parse(since);
  return {
    id,
    name,
    tie,
    state,
    sinceMs,
    row: sees ? { ...row, total: resourcesSeen(sees, row.total) } : row,
    held,
    fleet: row.fleet?.name,
    off,
  };
}

function goneRecord({ id, name, state, sinceMs, fleet }: AgentEntry): Partial<ListedAgent> {
  return {
    id,
    hostname: name,
    state,
    since: timeOf(sinceMs),
    fleet,
    attributes: {},
    total: {},
    reserved: {},
  };
}

function maintenanceOf(state: MasterState, agent: AgentRow): ListedAgent["maintenance"] {
  const machine = state.tables.machine.size > 0 && machineOf(state, agent);
  if (!machine) return undefined;
  const startMs = Number(BigInt(machine.startNs) / 1_000_000n);
  const end = machine.durationNs && timeOf(startMs + Number(machine.durationNs) / 1e6);
  return { start: timeOf(startMs), end };
}

function freeOf({ row, state, held }: AgentEntry, sees: Sight | undefined): Amounts {
  const taken = tallyOf(held.allocated.concat(held.offers), sees);
  const free: Record<string, number> = {};
  for (const [name, total] of Object.entries(shownQuantities(row?.total ?? []))) {
    free[name] = state === "ACTIVE" ? Math.max(total - taken.thousandths(name), 0) / 1_000 : 0;
  }
  return free;
}

function yieldingOf({ held }: AgentEntry, sees: Sight | undefined): Amounts | undefined {
  const spare = held.allocated.filter(isSpareWork);
  const ordinary = spare.map((it) => ({ ...it, resources: withoutSpare(it.resources) }));
  return spare.length > 0 ? tallyOf(ordinary, sees).amounts() : undefined;
}

function idleReservedOf(
  { index }: MasterState,
  { id, row, held }: AgentEntry,
): ListedAgent["idle_reserved"] {
  const roles = reservedRoles(row?.total ?? []);
  if (row === undefined || roles.length === 0) return undefined;
  const taken = [...held.allocated, ...index.keptOfAgent(id)].flatMap((it) => it.resources);
  const idleOf = (role: string): Amounts => {
    const used = shownQuantities(reservedTo(taken, role));
    const idle = Object.entries(shownQuantities(reservedTo(row.total, role))).map(
      ([name, total]) => [name, Math.max(total - quantityOf(used, name), 0) / 1_000],
    );
    return Object.fromEntries(idle);
  };
  return Object.fromEntries(roles.map((role) => [role, idleOf(role)]));
}

const groups: Omit<AgentList["groups"], "held"> = {
  live: (agent) => !groups.away(agent) && !groups.ended(agent),
  // Clients ask for `live` and `away` to get every agent, and expect to reach the live ones.
  away: ({ state, off = false }) => off || state === "UNREACHABLE" || state === "STOPPED",
  off: ({ off = false }) => off,
  ended: ({ state }) => state === "GONE",
  faulty: ({ state }) => state === "UNREACHABLE" || state === "OBSTRUCTED",
  // A drained machine may be switched off.
  troubled: (agent) =>
    (groups.away(agent) || groups.faulty(agent)) && agent.row?.service.state !== "DRAINED",
};

function sortsOf(sees: Sight | undefined): Omit<AgentList["sorts"], "measured"> {
  return {
    ...commonSorts,
    registered: ({ row }) => row?.registeredMs ?? 0,
    zone: ({ row }) => (row ? zoneOf(row) : ""),
    version: ({ row }) => row?.version ?? "",
    tasks: ({ held }) => held.tasks.length,
    total: ({ row }, name) => quantityOf(shownQuantities(row?.total ?? []), name),
    allocated: ({ held }, name) => tallyOf(held.allocated, sees).thousandths(name),
    offered: ({ held }, name) => tallyOf(held.offers, sees).thousandths(name),
    free: (agent, name) => quantityOf(freeOf(agent, sees), name),
    attributes: ({ row }, name) => {
      const value = row && attributePairs(row)[name];
      return typeof value === "string" ? value : "";
    },
  };
}

function zoneOf(row: AgentRow): string {
  return agentDomain(row)?.fault_domain?.zone.name ?? "";
}

function hasWord({ row, fleet = "" }: AgentEntry, word: RegExp): boolean {
  if (row === undefined) return false;
  const { obstacle = "" } = agentStanding(row);
  const texts = [row.ip, zoneOf(row), obstacle, fleet, ...Object.values(attributePairs(row))];
  return texts.some((text) => word.test(text));
}

function testsOf(
  { tables }: MasterState,
  { agent, framework, role, attribute }: ListFilter,
  sees: Sight | undefined,
): AgentList["tests"] {
  const hasAttributes = attribute && pairsTest(attribute);
  const isOfFramework = ({ frameworkId }: TaskRow): boolean => {
    const row = tables.framework.get(frameworkId);
    return (
      frameworkId === framework || (row !== undefined && frameworkInfo(row).name === framework)
    );
  };
  const rolesOn = ({ row, held }: AgentEntry) => [
    ...reservedRoles(row?.total ?? []),
    ...held.allocated.map((holder) => holdingSeen(sees, holder).role),
  ];
  return [
    agent && (({ id, name }) => id === agent || name === agent),
    hasAttributes && (({ row }) => hasAttributes(row && attributePairs(row))),
    framework && (({ held }) => held.tasks.some(isOfFramework)),
    role && ((entry) => rolesOn(entry).some((own) => mayUse(own, role))),
  ];
}
