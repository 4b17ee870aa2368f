/**
 * What sets a built-in framework's subscription apart: it has no heartbeats, and outlives a restart
 * of the master if it rests. The turn that sends it an event also ends its rest.
 */

import { type BuiltInName, builtInNames, builtInOfPrincipal } from "../../api/built-ins.ts";
import type { StreamId } from "../../protocol/ids.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import { peopleTermsOf } from "../facts/people.ts";
import type { BuiltInRow } from "../state/built-in-rows.ts";
import type { FrameworkRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

const PREFIX = "built-in/";

export function builtInStreamId(name: BuiltInName, subscription: string): StreamId {
  // The cast brands an id that is made here.
  return `${PREFIX}${name}/${subscription}` as StreamId;
}

export function subscriptionOf(streamId: StreamId): string | undefined {
  return streamId.split("/")[2];
}

export function builtInOfStream(streamId: StreamId): BuiltInName | undefined {
  if (!streamId.startsWith(PREFIX)) return undefined;
  return builtInNames.find((name) => streamId.startsWith(`${name}/`, PREFIX.length));
}

/** Whether the caller poses as a built-in framework, which an open realm would otherwise allow. */
export function isImpostor({ principal: caller }: Turn, principal: string | undefined): boolean {
  return builtInOfPrincipal(principal) !== undefined && caller.proof?.type !== "BUILT_IN";
}

export function noteBuiltIn(state: MasterState, facts: Omit<BuiltInRow, "seq">): void {
  const known = state.tables.builtIn.get(facts.name);
  state.tables.builtIn.put({ ...known, seq: known?.seq ?? newSeq(state), ...facts });
}

/** A framework that wants offers never rests: each offer would cost two written rows. */
export function mayRest({ tables, outflow }: MasterState, streamId: StreamId): boolean {
  const framework = tables.framework.get(tables.stream.get(streamId)?.frameworkId ?? "");
  return (
    framework !== undefined &&
    framework.suppressedRoles.length === framework.roles.length &&
    outflow.waiting(streamId).length === 0
  );
}

/** Such a call does no harm if it is outdated. Leaving a role would drop the role's claims. */
export function onlyAddsDemand(
  { tables }: MasterState,
  streamId: StreamId,
  { type, update_framework: update }: scheduler.Call,
): boolean {
  if (type === "REVIVE") return true;
  const framework = tables.framework.get(tables.stream.get(streamId)?.frameworkId ?? "");
  if (type !== "UPDATE_FRAMEWORK" || update === undefined || framework === undefined) return false;
  const roles = new Set(update.framework_info.roles);
  const suppressed = new Set(update.suppressed_roles);
  const wasSuppressed = new Set(framework.suppressedRoles);
  return framework.roles.every(
    (role) => roles.has(role) && (wasSuppressed.has(role) || !suppressed.has(role)),
  );
}

export function endRests({ state, effects }: Turn): void {
  for (const { name, isResting } of state.tables.builtIn.rows()) {
    const hasNews =
      isResting &&
      effects.some(
        (effect) => effect.type === "SEND_EVENT" && builtInOfStream(effect.streamId) === name,
      );
    if (hasNews) noteBuiltIn(state, { name, isResting: false });
  }
}

/** Gives a resting framework its stream back after a restart. False for any other framework. */
export function resumeRest(state: MasterState, { id, connection }: FrameworkRow): boolean {
  if (connection.state !== "CONNECTED") return false;
  const { streamId } = connection;
  if (!state.tables.builtIn.get(builtInOfStream(streamId) ?? "")?.isResting) return false;
  state.tables.stream.put({ seq: newSeq(state), id: streamId, frameworkId: id });
  return true;
}

/**
 * Offers carry these settings too, but a full cluster makes none. The data lists `[role, terms]`
 * for "*" and for each role with a limit. No executor can forge a message without an agent ID.
 */
export function sendPeopleTerms(turn: Turn, framework: FrameworkRow): void {
  const { state } = turn;
  const limited = state.tables.role.rows().filter(({ personLimit }) => personLimit !== undefined);
  const terms = ["*", ...limited.map(({ name }) => name)].map(
    (role) => [role, peopleTermsOf(state, { frameworkId: framework.id, role }) ?? {}] as const,
  );
  const data = encodeUtf8(JSON.stringify([...new Map(terms)]));
  const message = { agent_id: { value: "" }, executor_id: { value: "" }, data };
  sendEvent(turn, framework, { type: "MESSAGE", message });
}
