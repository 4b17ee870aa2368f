/** Agents come into view by their offers, and leave it when the master reports their loss. */

import type { Site } from "../../../sdk/placement/site.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { isAway } from "./instance-facts.ts";
import { forgetLostAgent, hasVolumes, putInstance } from "./instances.ts";
import { definitionOf, rowsOf } from "./selectors.ts";
import { announce, type Turn } from "./turn.ts";

export function meetAgent(turn: Turn, site: Site): void {
  const { state } = turn;
  const known = state.agents.get(site.agentId);
  const row = { ...site, seq: known?.seq ?? state.tables.newSeq() };
  if (!isSameJson(known, row)) state.agents.put(row);
  for (const instance of rowsOf(state.instances, state.index.lostOfHost.get(site.hostname))) {
    const { launch, site: own } = instance;
    if (own?.agentId === site.agentId) {
      if (launch === undefined) putInstance(turn, { ...instance, lostSinceMs: undefined });
      // The master reports the tasks that return, but not those that never reached the agent.
      for (const task of launch?.tasks ?? [])
        if (isAway(task.state)) state.session.ledger.ask(task.id);
    } else if (own && !known && !launch && instance.member !== undefined && !hasVolumes(instance)) {
      // After maintenance, a machine returns as a new agent.
      putInstance(turn, {
        ...instance,
        site: { ...own, agentId: site.agentId },
        lostSinceMs: undefined,
      });
    }
  }
}

/** Instances with a launch hear of the loss through their tasks. */
export function loseAgent(turn: Turn, agentId: string): void {
  const { state, nowMs } = turn;
  const agent = state.agents.get(agentId);
  if (agent === undefined || agent.isLost) return;
  state.agents.put({ ...agent, isLost: true });
  state.index.line.forgetAgent(agentId);
  for (const instance of rowsOf(state.instances, state.index.instancesOfAgent.get(agentId))) {
    const { launch, lostSinceMs = nowMs, member, goal } = instance;
    if (launch === undefined) putInstance(turn, { ...instance, lostSinceMs });
    if (member === undefined || goal !== "RUNNING") continue;
    const message = `Member ${member} waits for ${agent.hostname}, which is away.`;
    announce(turn, definitionOf(state, instance), "service.member_held", message);
  }
  forgetLostAgent(turn, agentId);
}
