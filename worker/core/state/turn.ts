/**
 * One turn: the state, the stamp, and the effects gathered so far. Handlers get it as their first
 * argument, change rows through `turn.state.tables` and push effects; they return nothing the
 * caller could forget.
 */

import { type Action, isAuthorized } from "../../api/authorizer.ts";
import type { CallError } from "../../api/master-errors.ts";
import type { TaskId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import type { Prng } from "../../std/prng.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { type Counted, countFor } from "./counters.ts";
import type { Effect, Reply } from "./effect.ts";
import type { Principal } from "./input.ts";
import type { AgentRow, FrameworkRow } from "./rows.ts";
import type { MasterState } from "./state.ts";

export interface Turn extends Counted {
  readonly state: MasterState;
  readonly nowMs: number;
  readonly random: Prng;
  readonly principal: Principal;
  readonly effects: Effect[];
}

export function reply(turn: Turn, answer: Reply): void {
  turn.effects.push({ type: "REPLY", reply: answer });
}

export function refuse(turn: Turn, error: CallError): void {
  reply(turn, { type: "REFUSED", error });
}

/**
 * To a framework that is not connected nothing is sent: rows say what it is told when it returns.
 * For one that reads more slowly than it is told, it stands in line: see `state/outflow.ts`.
 */
export function sendEvent(turn: Turn, framework: FrameworkRow, event: scheduler.Event): void {
  if (framework.connection.state !== "CONNECTED") return;
  const { outflow } = turn.state;
  const { streamId } = framework.connection;
  // A sign of life and a last word wait for nothing.
  const isUrgent = event.type === "HEARTBEAT" || event.type === "ERROR";
  if (!isUrgent && outflow.isHeldUp(streamId)) {
    outflow.oweEvent(streamId, event);
    return;
  }
  turn.effects.push({ type: "SEND_EVENT", streamId, event });
  countFor(turn, framework.id, "events", event.type ?? "UNKNOWN");
  if (event.type === "RESCIND") countFor(turn, framework.id, "offers", "rescinded");
  if (outflow.sends(streamId, event)) turn.effects.push({ type: "AWAIT_READER", streamId });
}

/**
 * Whether the framework reads more slowly than it is told. Then it hears of the task when its turn
 * comes, as the task is by then.
 */
export function hearsLater(turn: Turn, framework: FrameworkRow, taskId: TaskId): boolean {
  if (framework.connection.state !== "CONNECTED") return false;
  const { streamId } = framework.connection;
  if (!turn.state.outflow.isHeldUp(streamId)) return false;
  turn.state.outflow.oweNews(streamId, [taskId]);
  return true;
}

/** To an agent that is not connected nothing is sent: its numbered commands wait as rows. */
export function sendCommands(turn: Turn, agent: AgentRow, commands: link.Command[]): void {
  if (agent.connection.state !== "CONNECTED" || commands.length === 0) return;
  const { relayId, id, sessionId } = agent;
  turn.effects.push({ type: "SEND_COMMANDS", relayId, agentId: id, sessionId, commands });
}

/** Seconds since 1970, as Mesos' timestamps are. */
export function timestamp(turn: Turn): number {
  return turn.nowMs / 1_000;
}

/** Answers by `checked`, and carries out what is in order. */
export function carryOut<T>(
  turn: Turn,
  checked: Result<T, CallError>,
  change: (value: T) => void,
): void {
  if (!checked.ok) {
    refuse(turn, checked.error);
    return;
  }
  reply(turn, { type: "DONE" });
  change(checked.value);
}

/** `value`, if the caller may do `action` with it. */
export function authorized<T>(turn: Turn, action: Action, value: T): Result<T, CallError> {
  if (isAuthorized(turn.principal, action)) return ok(value);
  return err({ code: "NOT_AUTHORIZED", action: action.type });
}

/** A time as the wire has it. */
export function nanoseconds(ms: number): mesos.TimeInfo {
  return { nanoseconds: BigInt(Math.round(ms)) * 1_000_000n };
}
