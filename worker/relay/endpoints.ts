/**
 * Passes the services' endpoints on to the agents that follow them (decision 33).
 *
 * 1. The relay reads them from the services framework, which then reports every change until the
 *    relay has no followers left. One read is in flight at most.
 * 2. It holds a follower's poll only if that names the current version, or while a read or its
 *    retry is pending. So the standing polls of a relay that has slept name the current version.
 */
import { EndpointLog, messageOf, NO_VERSION, STEP_LENGTH } from "../protocol/link/endpoint-log.ts";
import { keyOfSession } from "../protocol/link/keys.ts";
import type * as link from "../protocol/link/messages.ts";
import type { PollInput, RelayInput } from "./input.ts";
import { noEndpoints, type RelayState, type RelayTurn } from "./state.ts";

const RETRY_FIRST_MS = 100;
const RETRY_LAST_MS = 5_000;

/** The version that the agent has. Undefined if it does not follow the endpoints, or may not. */
export function followedVersion(state: RelayState, poll: link.PollRequest): string | undefined {
  const mayFollow = state.isOpen || keyOfSession(poll.session_id) !== undefined;
  return mayFollow ? poll.endpoints_version : undefined;
}

/** The next changes for a follower. There are none while the relay has yet to read them. */
export function changesAfter({ state }: RelayTurn, version: string): link.EndpointChanges {
  const { endpoints } = state;
  const { log } = endpoints;
  const steps = log.after(version, STEP_LENGTH) ?? log.after(NO_VERSION, STEP_LENGTH);
  // The end of a read brings every poll here again.
  if (steps === undefined && !endpoints.isReading) {
    const from = log.version ?? version;
    endpoints.wanted = { from, wantsAll: log.version !== undefined || version === NO_VERSION };
  }
  return messageOf(version, steps ?? []);
}

export function resumeEndpoints({ state }: RelayTurn, polls: readonly PollInput[]): void {
  const versions = new Set(polls.flatMap(({ request }) => followedVersion(state, request) ?? []));
  const [version] = versions;
  if (version && versions.size === 1) state.endpoints.log.extend([], version);
}

/** The framework has reported a change, or a read has failed. */
export function doubtEndpoints({ state }: RelayTurn): void {
  const { endpoints, agents } = state;
  if (endpoints.isReading || [...agents.values()].some((agent) => agent.followsEndpoints))
    endpoints.wanted ??= { from: NO_VERSION, wantsAll: false };
  else state.endpoints = noEndpoints();
}

/** Whether the framework must go on reporting changes. */
export function followsEndpoints({ endpoints }: RelayState): boolean {
  return endpoints.isReading || endpoints.wanted !== undefined;
}

/** Call at the end of each turn. */
export function readEndpoints({ state, effects }: RelayTurn): void {
  const { endpoints, timers } = state;
  const { wanted, log } = endpoints;
  if (wanted === undefined || endpoints.isReading || timers.has("endpoints")) return;
  endpoints.isReading = true;
  endpoints.wanted = undefined;
  effects.push({ type: "READ_ENDPOINTS", ...wanted, from: log.version ?? wanted.from });
}

export function endpointsRead(
  turn: RelayTurn,
  { news }: RelayInput & { readonly type: "ENDPOINTS_READ" },
): void {
  const { endpoints, agents, timers } = turn.state;
  endpoints.isReading = false;
  if (news === undefined) {
    const delayMs = Math.min(RETRY_FIRST_MS * 2 ** endpoints.failures++, RETRY_LAST_MS);
    timers.set("endpoints", turn.nowMs + delayMs);
    doubtEndpoints(turn);
    return;
  }
  endpoints.failures = 0;
  if (news.steps === undefined) endpoints.log = new EndpointLog();
  endpoints.log.extend(news.steps ?? [], news.version);
  if (news.all !== undefined) endpoints.log.extend(news.all, news.version);
  for (const agent of agents.values())
    if (agent.followsEndpoints) agent.channel?.flush(turn, agent);
}
