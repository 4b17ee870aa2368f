/** Agents come into view by their offers, and leave it when the master reports their loss. */

import { ROUTER_ATTRIBUTE } from "../../../../protocol/agents/router.ts";
import { TASKS_PER_RECONCILE } from "../../../../protocol/limits.ts";
import { KEY_REVOKED } from "../../../../protocol/link/peers.ts";
import { isAway } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import type { Site } from "../../../../sdk/placement/site.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { isInProject } from "../../model/project.ts";
import { strayTasksOn } from "../facts/copies.ts";
import { forgetLostAgent, putInstance } from "../lifecycle/instances.ts";
import { replicasOf } from "../lifecycle/replicas.ts";
import { hasVolumes, isWaiting } from "../rows/instance-facts.ts";
import type { AgentRow } from "../rows.ts";
import { definitionOf, rowsOf } from "../selectors.ts";
import { announce, type Turn, wakeGroup } from "../turn.ts";
import { noteContact, noteLoss } from "../volumes/scheduling.ts";
import { losePeer } from "./peers.ts";

/** No task of a service has such an id. */
const QUESTION_PREFIX = "about-agent:";

/** How long the other agents of a site get to follow the first one that returns. */
const SITE_RETURN_MS = 30_000;
/** By then, a replacement has seen the offers of all agents that were connected. */
export const OFFERS_SEEN_MS = 5_000;

/**
 * When a site's uplink returns, its first agent would get the replacements for all the others,
 * whose instances are still running. An agent without instances returns as an unknown one.
 */
export function deferReplacements(turn: Turn, offered: readonly Site[]): void {
  const { state, nowMs } = turn;
  const agents = offered.map(({ agentId }) => state.agents.get(agentId));
  const hasReturned = agents.some((agent) => agent?.isLost);
  if (!hasReturned && !agents.includes(undefined)) return;
  const { lostOfHost } = state.index;
  const lost = [...lostOfHost.headings()].flatMap((host) =>
    rowsOf(state.instances, lostOfHost.get(host)),
  );
  for (const id of new Set(lost.map(({ serviceId }) => serviceId))) {
    const { active, unreachable } = replicasOf(state, id, nowMs);
    const pending = active.filter((it) => isWaiting(it) && !it.site);
    for (const instance of pending.slice(0, unreachable)) {
      const isFailover = !hasReturned && nowMs - instance.sinceMs < OFFERS_SEEN_MS;
      if (!isFailover && instance.deferredUntilMs === undefined)
        putInstance(turn, { ...instance, deferredUntilMs: nowMs + SITE_RETURN_MS });
    }
  }
}

export function meetAgent(turn: Turn, site: Omit<AgentRow, "seq">): void {
  const { state } = turn;
  const known = state.agents.get(site.agentId);
  const row = { ...site, seq: known?.seq ?? state.tables.newSeq() };
  if (!isSameJson(known, row)) {
    state.agents.put(row);
    wakeRouted(turn, [known, row]);
  }
  noteContact(turn, site.agentId);
  if (known === undefined || known.isLost)
    for (const { id } of strayTasksOn(state, site.agentId)) state.session.ledger.ask(id);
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

/** A router that comes, goes or changes may begin or end a fault of theirs (`signals.ts`). */
function wakeRouted({ state, dirty }: Turn, agents: readonly (AgentRow | undefined)[]): void {
  if (!agents.some((it) => it && ROUTER_ATTRIBUTE in it.attributes)) return;
  for (const { id, spec } of state.services.rows()) if (isInProject(spec)) dirty.add(id);
  for (const { faults } of state.routerFaults.rows())
    for (const id of Object.keys(faults)) if (state.services.has(id)) dirty.add(id);
}

/** Instances with a launch hear of the loss through their tasks. */
export function loseAgent(turn: Turn, agentId: string): void {
  const { state, nowMs } = turn;
  const agent = state.agents.get(agentId);
  noteLoss(turn, agentId);
  if (agent === undefined || agent.isLost) return;
  state.agents.put({ ...agent, isLost: true });
  wakeRouted(turn, [agent]);
  state.index.line.forgetAgent(agentId);
  for (const volume of state.sharedVolumes.values())
    if (volume.agentId === agentId) wakeGroup(turn, volume.groupId);
  for (const instance of rowsOf(state.instances, state.index.instancesOfAgent.get(agentId))) {
    const { launch, lostSinceMs = nowMs, member, goal } = instance;
    if (launch === undefined) putInstance(turn, { ...instance, lostSinceMs, isDrained: undefined });
    if (member === undefined || goal !== "RUNNING" || agent.fleetKind === "TEMPORARY") continue;
    const message =
      `Member ${member} (a numbered instance) stays assigned to agent ${agent.hostname}, which is unreachable. ` +
      "It does not start elsewhere until it is replaced, manually or after rimrock.set.replaceAfterSeconds.";
    announce(turn, definitionOf(state, instance), "service.member_held", message);
  }
  forgetLostAgent(turn, agentId);
}

/**
 * A FAILURE is sent once, and may have been lost with the last subscription. The master's answer
 * about an unknown task tells the state of its agent.
 */
export function askAboutAgents({ state, effects }: Turn, only?: readonly string[]): void {
  const known = [...state.agents.rows().filter(({ isLost }) => !isLost), ...state.peers.rows()];
  const tasks = [...new Set(only ?? known.map(({ agentId }) => agentId))].map((agentId) => ({
    task_id: { value: QUESTION_PREFIX + agentId },
    agent_id: { value: agentId },
  }));
  for (let from = 0; from < tasks.length; from += TASKS_PER_RECONCILE) {
    const reconcile = { tasks: tasks.slice(from, from + TASKS_PER_RECONCILE) };
    effects.push({ type: "CALL", call: { type: "RECONCILE", reconcile } });
  }
}

export function isAboutAgent({ task_id }: mesos.TaskStatus): boolean {
  return task_id.value.startsWith(QUESTION_PREFIX);
}

/** TASK_GONE means that the agent is connected, and has no such task. */
export function hearOfAgent(turn: Turn, { task_id, state, message }: mesos.TaskStatus): void {
  turn.state.session.ledger.forget(task_id.value);
  if (state === "TASK_GONE") return;
  const agentId = task_id.value.slice(QUESTION_PREFIX.length);
  loseAgent(turn, agentId);
  losePeer(turn, agentId, { state, message });
  const agent = turn.state.agents.get(agentId);
  if (agent && message === KEY_REVOKED) turn.state.agents.put({ ...agent, isRevoked: true });
  if (state !== "TASK_GONE_BY_OPERATOR") return;
  // The master sends no updates for the tasks of an agent that it had forgotten.
  const { instances, index, session } = turn.state;
  for (const { launch } of rowsOf(instances, index.instancesOfAgent.get(agentId)))
    for (const task of launch?.tasks ?? []) session.ledger.ask(task.id);
}
