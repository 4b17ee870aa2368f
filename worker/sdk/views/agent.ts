/** How people see an agent. */

import { GPU_FAILURES_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import { agentLabel, shortId } from "../../protocol/ids.ts";
import { agentStateWord, DISK_PRESSURE_ATTRIBUTE } from "../../protocol/records/agent-state.ts";
import type { Counts, ListedAgent } from "../../protocol/records/lists.ts";
import { faultOf, MACHINE_FAULTS } from "../../protocol/records/machine-faults.ts";
import { sentenceOf } from "../../protocol/records/problems.ts";
import { stateWord } from "./states.ts";

/** In lowercase. Unlike `stateWord`, it tells an unready agent from a disconnected one. */
export function agentWord(agent: Parameters<typeof agentStateWord>[0]): string {
  return stateWord(agentStateWord(agent));
}

/** The API counts agents that are `off` as DRAINED. People see them as OFF. */
export function withOff(states: Counts, off = 0): Counts {
  if (off === 0) return states;
  const { DRAINED: drained = 0, ...others } = states;
  return { ...others, ...(drained > off && { DRAINED: drained - off }), OFF: off };
}

/** For the mark beside `agentWord`. */
export function shownState({ state, off }: Pick<ListedAgent, "state" | "off">): string {
  return off ? "OFF" : state;
}

export function agentTrouble({
  state,
  obstacle,
}: Pick<ListedAgent, "state" | "obstacle">): string | undefined {
  if (state === "UNREACHABLE")
    return obstacle ?? "The master has lost contact with the agent; its tasks may still be running";
  return state === "STOPPED"
    ? "The agent process was stopped; any remaining tasks keep running"
    : obstacle;
}

/** The first problem with an alert that an agent reports while it still accepts tasks. */
export function agentFault(
  name: string,
  attributes: Readonly<Record<string, string>>,
): string | undefined {
  const fault = MACHINE_FAULTS.find((it) => faultOf(attributes, it));
  if (fault) return `${sentenceOf(`agent.${fault}`, { name })}. ${faultOf(attributes, fault)}`;
  const { [GPU_FAILURES_ATTRIBUTE]: gpus, [DISK_PRESSURE_ATTRIBUTE]: disk } = attributes;
  if (gpus) return `${sentenceOf("agent.gpus_failed", { name })}. ${gpus}`;
  return Number(disk) > 0 ? sentenceOf("agent.disk", { name }) : undefined;
}

export function stuckDrainAdvice(agent: Pick<ListedAgent, "id" | "hostname">): string {
  return (
    `${agentLabel(agent)} is unreachable, so its drain cannot finish until it returns. ` +
    "Check the machine and its network. If it will never return, " +
    `give it up with its data: rimrock agent gone ${shortId(agent.id)}`
  );
}

export function attributesText({ attributes }: { readonly attributes: object }): string {
  return Object.entries(attributes)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
}
