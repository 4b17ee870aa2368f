/** The events of one change to an agent's row. */

import { GPU_FAILURES_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import { DISK_PRESSURE_ATTRIBUTE } from "../../protocol/records/agent-state.ts";
import type { EventBody, TypeOf } from "../../protocol/records/events.ts";
import { faultOf, MACHINE_FAULTS } from "../../protocol/records/machine-faults.ts";
import { sentenceOf } from "../../protocol/records/problems.ts";
import { type AgentRecord, type AgentState, timeOf } from "../../protocol/records/records.ts";
import { contains, equals, subtract, unreserved } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { defined } from "../../std/assert.ts";
import type { AgentService } from "../state/agent-service.ts";
import type { AgentRow } from "../state/rows.ts";
import { agentRecord, agentStanding, attributePairs } from "./agent.ts";
import type { TableChange, TurnView } from "./turn-view.ts";

type AgentType = TypeOf<"agent">;

const serviceTypes: { readonly [S in AgentService["state"]]: AgentType } = {
  ACTIVE: "agent.reactivated",
  DEACTIVATED: "agent.deactivated",
  DRAINING: "agent.draining",
  DRAINED: "agent.drained",
};

const troubleTypes: { readonly [S in AgentState]?: AgentType } = {
  UNREACHABLE: "agent.unreachable",
  STOPPED: "agent.stopped",
  OBSTRUCTED: "agent.obstructed",
};

export function agentEvents(
  { before, after }: TableChange<"agent">,
  view: TurnView,
): readonly EventBody[] {
  const agent = agentRecord(defined(after ?? before, "a change has a row"));
  const alerts = alertTypesOf(before, after);
  if (after !== undefined) {
    const types = before ? typesOfChange(before, after) : (["agent.added"] as const);
    const all = [...types, ...diskTypes(before, after), ...alerts];
    return [...all.map((type) => ({ type, agent })), ...faultEvents({ before, after }, agent)];
  }
  const [end, state] = view.state.tables.goneAgent.has(agent.id)
    ? (["agent.gone", "GONE"] as const)
    : (["agent.removed", "REMOVED"] as const);
  const ended = { ...agent, state, since: timeOf(view.stamped.nowMs), obstacle: undefined };
  const events = [end, ...alerts].map((type) => ({ type, agent: ended }));
  return [...events, ...faultEvents({ before, after }, ended)];
}

/** A fault whose text changes is still the same fault. */
function faultEvents(
  { before, after }: Pick<TableChange<"agent">, "before" | "after">,
  agent: AgentRecord,
): readonly EventBody[] {
  if (before?.attributes === after?.attributes) return [];
  return MACHINE_FAULTS.flatMap((fault): EventBody[] => {
    const [was, is] = [before, after].map((row) => row && faultOf(attributePairs(row), fault));
    if (Boolean(was) === Boolean(is)) return [];
    const problem = `agent.${fault}` as const;
    const sentence = sentenceOf(problem, { name: agent.hostname });
    return is
      ? [{ type: "agent.fault_found", agent, problem, message: `${sentence}. ${is}` }]
      : [{ type: "agent.fault_cleared", agent, problem, message: `Resolved: ${sentence}` }];
  });
}

/** One event when a fault begins, and one when it ends, whatever it has turned into meanwhile. */
function alertTypesOf(
  before: AgentRow | undefined,
  after: AgentRow | undefined,
): readonly AgentType[] {
  const [was = 0, is = 0] = [before, after].map((row) => row && faultLevelOf(row));
  if (is >= was) return is > was ? ["agent.down"] : [];
  // `agent.up` resolves the alert for a withdrawn GPU too.
  return is > 0 ? ["agent.up", "agent.down"] : ["agent.up"];
}

/** A GPU may stay withdrawn for weeks, which must not hide the loss of the whole machine. */
function faultLevelOf(row: AgentRow): 0 | 1 | 2 {
  if (row.service.state === "DRAINED") return 0;
  // A stopped agent is usually restarting. If not, it soon becomes unreachable.
  const trouble = troubleOf(row);
  // Its provider may have taken it back. Otherwise its fleet sends `fleet.unreachable`.
  if (row.fleet?.isTemporary && trouble === "agent.unreachable" && !row.wasObstructed) return 0;
  if (row.wasObstructed || (trouble !== undefined && trouble !== "agent.stopped")) return 2;
  return GPU_FAILURES_ATTRIBUTE in attributePairs(row) ? 1 : 0;
}

function typesOfChange(before: AgentRow, after: AgentRow): readonly AgentType[] {
  const types: AgentType[] = [];
  const [was, is] = [before, after].map(troubleOf);
  if (was !== is) types.push(is ?? "agent.returned");
  else if (before.reregisteredMs !== after.reregisteredMs) types.push("agent.reregistered");
  if (before.service.state !== after.service.state) types.push(serviceTypes[after.service.state]);
  if (!equals(before.total, after.total)) types.push(typeOfConversion(before.total, after.total));
  const isSame = (): boolean =>
    JSON.stringify(agentRecord(before)) === JSON.stringify(agentRecord(after));
  return types.length > 0 || isSame() ? types : ["agent.updated"];
}

function diskTypes(before: AgentRow | undefined, after: AgentRow): readonly AgentType[] {
  if (before?.attributes === after.attributes) return [];
  const [was = 0, is = 0] = [before, after].map((row) =>
    Number((row && attributePairs(row)[DISK_PRESSURE_ATTRIBUTE]) ?? 0),
  );
  if (is > was) return ["agent.disk_filling"];
  return was > 0 && is === 0 ? ["agent.disk_freed"] : [];
}

/** Most lost connections are back within a second, so they must not trigger alerts. */
function troubleOf(row: AgentRow): AgentType | undefined {
  const connection = { ...row.connection, disconnectedMs: undefined };
  return troubleTypes[agentStanding({ ...row, connection }).state];
}

function typeOfConversion(before: Resources, after: Resources): AgentType {
  const [was, is] = [unreserved(before), unreserved(after)];
  if (equals(was, is) || equals(subtract(before, was), subtract(after, is))) return "agent.updated";
  return contains(was, is) ? "agent.reserved" : "agent.unreserved";
}
