/** Chooses the agent for new volumes, as for `volume restore --agent auto`. */

import { lackOf, limitsLacking } from "../../../protocol/agents/abilities.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { isResident, withInstances } from "../../../protocol/services/run-spec.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import { admits } from "../../../sdk/placement/constraints.ts";
import { totalScalars } from "../../../sdk/placement/needs.ts";
import { fieldOf } from "../../../sdk/placement/site.ts";
import { freeOn, minus, plus, reservedAgainst } from "../../fit/survey.ts";
import { refuse } from "../../route.ts";
import { jointNeeds } from "../core/facts/home.ts";
import type { Definition } from "../core/rows.ts";
import { instancesOfService, rowsOf } from "../core/selectors.ts";
import { forecast } from "../fit/forecast.ts";
import { roomAdvice } from "../fit/room-advice.ts";
import type { ServicesVisit } from "./asking.ts";

/**
 * The agent of the `replaced` volumes if it is active. Otherwise one that suits all services that
 * mount them, preferably without other members, and with the most free memory. If none has room,
 * one where they may preempt.
 */
export async function chooseAgent(
  visit: ServicesVisit,
  service: Definition,
  replaced: readonly Volume[],
  avoidedId?: string,
): Promise<string> {
  const filter = { state: ["active"], limit: 1_000 };
  const page = await visit.operator.records.search("agents", filter);
  const agents = page.agents.filter(({ id }) => id !== avoidedId);
  const current = agents.find(({ id }) => id === replaced[0]?.agent_id);
  if (current) return current.id;
  const state = visit.state();
  const others = rowsOf(
    state.services,
    new Set(replaced.flatMap(({ shared_by = [] }) => shared_by)),
  ).filter(({ id, spec }) => id !== service.id && !spec.rimrock.step);
  // Only one instance follows volumes of its own.
  const spec = isResident(service.spec) ? withInstances(service.spec, 1) : service.spec;
  const needs = jointNeeds({ ...service, spec }, others);
  const free = (agent: ListedAgent, name: string): number =>
    minus(plus(freeOn(agent), agent.yielding), reservedAgainst(agent, needs.role))[name] ?? 0;
  const hasRoom = (agent: ListedAgent): boolean =>
    [...totalScalars(needs)].every(([name, amount]) => free(agent, name) - amount > -0.001);
  const suits = (agent: ListedAgent): boolean =>
    !lackOf(limitsLacking(agent.lacks ?? [], agent.networks, agent.allowed_capabilities), [
      ...(needs.abilities ?? []),
      "volumes",
    ]) &&
    (needs.constraints ?? []).every((it) =>
      admits(it, fieldOf({ ...agent, agentId: agent.id }, it.field)),
    );
  const instances = instancesOfService(state, service.id);
  const membersOn = ({ id }: ListedAgent): number =>
    instances.filter(({ site }) => site?.agentId === id).length;
  const suitable = agents
    .filter(suits)
    .sort(
      (a, b) =>
        membersOn(a) - membersOn(b) ||
        (a.lacks?.length ?? 0) - (b.lacks?.length ?? 0) ||
        free(b, "mem") - free(a, "mem"),
    );
  const best = suitable.find(hasRoom);
  if (best) return best.id;
  const demands = [suitable.filter((it) => membersOn(it) === 0), suitable].map((some) => ({
    ...{ needs, count: 1, reclaims: true, isBrief: true },
    agents: some.map(({ id }) => id),
  }));
  const [freed] = [...(await forecast(visit, demands)).values()].flatMap((it) => it.agents);
  if (freed) return freed;
  const { roles } = await visit.operator.records.read("GET /roles", {});
  const advice =
    suitable.length > 0
      ? `${roomAdvice(roles, { role: spec.role, reclaims: true })} To wait for room on an agent, choose it with --agent.`
      : "Add one, or choose one with --agent.";
  return refuse(
    409,
    `There is no ${avoidedId ? "other " : ""}active agent that has room for ${service.id} and meets its constraints. ${advice}`,
  );
}
