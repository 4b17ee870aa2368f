/** Turns a trial into ordinary inputs, so that it runs through the real handlers. */
import type { StreamId } from "../../../../protocol/ids.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import type { Change } from "../../../../std/table.ts";
import { agentInfo } from "../../../facts/agent.ts";
import type { Effect } from "../../../state/effect.ts";
import type { Input, Principal } from "../../../state/input.ts";
import type { AgentRow } from "../../../state/rows.ts";
import type { Trial } from "./question.ts";

/** Steps the master with one more input of the trial. */
export type Play = (
  input: Input,
  principal?: Principal,
) => { changes: readonly Change[]; effects: readonly Effect[] };

/** Frameworks come first, to compete for new agents; quotas last, as they may rely on those. */
export function* trialInputs(trial: Trial): Generator<Input> {
  for (const [nth, wish] of trial.tasks.entries()) {
    if (wish.framework === undefined) yield frameworkInput(wish.role, nth, "ALL");
  }
  let number = 0;
  for (const { like, count } of trial.agents) {
    for (let nth = 0; nth < count; nth++) yield agentInput(like, ++number);
  }
  for (const { id } of trial.gone) {
    const agent_id = { value: id };
    const call = { type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id } } as const;
    yield { type: "OPERATOR_CALL", call };
  }
  for (const { id } of trial.drained) {
    const agent_id = { value: id };
    const call = { type: "DRAIN_AGENT", drain_agent: { agent_id } } as const;
    yield { type: "OPERATOR_CALL", call };
  }
  if (trial.weights.length > 0) {
    const update_weights = { weight_infos: trial.weights };
    yield { type: "OPERATOR_CALL", call: { type: "UPDATE_WEIGHTS", update_weights } };
  }
  if (trial.priorities.length > 0) {
    const set_priorities = { priorities: trial.priorities };
    yield { type: "OWN_CALL", call: { type: "SET_PRIORITIES", set_priorities } };
  }
  if (trial.quotas.length === 0) return;
  const quota_configs = trial.quotas.map(({ role, guarantees, limits }) => ({
    role,
    guarantees: scalars(guarantees),
    limits: scalars(limits),
  }));
  // Force the update: a trial may ask about guarantees that the cluster cannot meet.
  const update_quota = { force: true, quota_configs };
  yield { type: "OPERATOR_CALL", call: { type: "UPDATE_QUOTA", update_quota } };
}

/** Registers a copy of an agent on a new machine. */
function agentInput(like: AgentRow, number: number): Input {
  const { id: _id, ...info } = agentInfo(like);
  const name = `what-if-${number}`;
  return {
    type: "AGENT_REGISTER",
    request: {
      protocol_version: 1,
      session_id: name,
      agent_info: { ...info, hostname: name },
      ip: like.ip,
      version: like.version,
      enforces_strict_isolation: like.enforcesStrictIsolation,
      capabilities: like.capabilities.map((type) => ({ type })),
    },
  };
}

/** The stream of a framework that exists only in the trial. */
export function trialStream(number: number): StreamId {
  return `what-if-${number}` as StreamId;
}

/** A minimum that no agent has. The offers for a claim disregard it. */
const NO_ORDINARY_OFFERS: mesos.OfferFilters = {
  min_allocatable_resources: { quantities: [{ quantities: { cpus: { value: 1e9 } } }] },
};

/** A framework that has every capability and holds nothing. */
export function frameworkInput(
  role: string,
  number: number,
  offers: "ALL" | "ONLY_CLAIMED",
): Input {
  const capabilities: mesos.FrameworkInfoCapabilityType[] = [
    "GPU_RESOURCES",
    "MULTI_ROLE",
    "PARTITION_AWARE",
    "REGION_AWARE",
    "RESERVATION_REFINEMENT",
    "SHARED_RESOURCES",
  ];
  const framework_info = {
    user: "what-if",
    name: `what-if-${number + 1}`,
    roles: [role],
    capabilities: capabilities.map((type) => ({ type })),
    ...(offers === "ONLY_CLAIMED" && { offer_filters: { [role]: NO_ORDINARY_OFFERS } }),
  };
  const call = { type: "SUBSCRIBE", subscribe: { framework_info } } as const;
  return { type: "SUBSCRIBE", streamId: trialStream(number), call };
}

function scalars(amounts: Readonly<Record<string, number>> = {}) {
  return Object.fromEntries(Object.entries(amounts).map(([kind, value]) => [kind, { value }]));
}
