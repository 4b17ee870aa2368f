/** Chooses the agent for `volume restore --agent auto`. */

import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { Service } from "../../protocol/services/answers.ts";
import { constraintsOf } from "../../protocol/services/run-spec.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import type { Operator } from "../operator.ts";
import { admits } from "../placement/constraints.ts";
import type { Constraint } from "../placement/needs.ts";
import { fieldOf } from "../placement/site.ts";
import { fail } from "./operation.ts";

const KINDS = ["cpus", "mem", "disk", "gpus"] as const;
type Kind = (typeof KINDS)[number];

/**
 * The agent of the `replaced` volumes if it is active. Otherwise one that suits all services that
 * mount them, preferably without other members, and with the most free memory.
 */
export async function chooseAgent(
  operator: Operator,
  service: Service,
  replaced: readonly Volume[],
): Promise<string> {
  const { agents } = await operator.records.search("agents", { state: ["active"], limit: 1_000 });
  const current = agents.find(({ id }) => id === replaced[0]?.agent_id);
  if (current) return current.id;
  const ids = new Set([service.id, ...replaced.flatMap(({ shared_by = [] }) => shared_by)]);
  const users = await Promise.all([...ids].map((id) => operator.services.get(id)));
  const diskMb = replaced.reduce((sum, { size_mb }) => sum + size_mb, 0);
  const needed = (name: Kind): number =>
    users.reduce(
      (sum, it) => sum + (it.definition.rimrock.step ? 0 : (it.resources[name] ?? 0)),
      name === "disk" ? diskMb : 0,
    );
  const spare = ({ total, allocated }: ListedAgent, name: Kind): number =>
    (total[name] ?? 0) - (allocated[name] ?? 0) - needed(name);
  const membersOn = ({ id }: ListedAgent): number =>
    service.instances.filter(({ agent_id }) => agent_id === id).length;
  const [best] = agents
    .filter((agent) => users.every((it) => isAdmitted(it, agent)))
    .filter((agent) => KINDS.every((name) => spare(agent, name) > -0.001))
    .sort(
      (a, b) =>
        membersOn(a) - membersOn(b) ||
        (a.lacks?.length ?? 0) - (b.lacks?.length ?? 0) ||
        spare(b, "mem") - spare(a, "mem"),
    );
  return (
    best?.id ??
    fail(
      `no active agent has room for ${service.id} and meets its constraints; add one, or choose one with --agent`,
    )
  );
}

function isAdmitted({ definition }: Service, agent: ListedAgent): boolean {
  const site = { ...agent, agentId: agent.id };
  // The control plane has validated the operators.
  return constraintsOf(definition).every(([field = "", operator, value]) =>
    admits({ field, operator: operator as Constraint["operator"], value }, fieldOf(site, field)),
  );
}
