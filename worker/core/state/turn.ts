/**
 * One turn: the state, the stamp and the effects so far. Handlers take it as their first argument,
 * change rows through `turn.state.tables` and push effects.
 */

import { isAuthorized } from "../../api/authorizer.ts";
import type { Author } from "../../api/identity.ts";
import type { CallError } from "../../api/master-errors.ts";
import type { Action } from "../../api/rights/actions.ts";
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
  /** Set during a call of a built-in framework. */
  readonly authors?: readonly Author[];
  readonly effects: Effect[];
  /** Collects refused launches for the event log: they leave no Change. */
  readonly refusedTasks?: RefusedTask[];
}

export interface RefusedTask {
  readonly framework: FrameworkRow;
  readonly task: mesos.TaskInfo;
  readonly status: mesos.TaskStatus;
}

export function reply(turn: Turn, answer: Reply): void {
  turn.effects.push({ type: "REPLY", reply: answer });
}

export function refuse(turn: Turn, error: CallError): void {
  reply(turn, { type: "REFUSED", error });
}

/**
 * Queues the event for a slow reader (`outflow.ts`). Drops it for a disconnected framework, which
 * catches up from rows when it returns.
 */
export function sendEvent(turn: Turn, framework: FrameworkRow, event: scheduler.Event): void {
  if (framework.connection.state !== "CONNECTED") return;
  const { outflow } = turn.state;
  const { streamId } = framework.connection;
  const isUrgent = event.type === "HEARTBEAT" || event.type === "ERROR";
  if (!isUrgent && outflow.mustQueue(streamId)) {
    outflow.enqueueEvent(streamId, event);
    return;
  }
  turn.effects.push({ type: "SEND_EVENT", streamId, event });
  countFor(turn, framework.id, "events", event.type ?? "UNKNOWN");
  if (event.type === "RESCIND") countFor(turn, framework.id, "offers", "rescinded");
  if (outflow.sends(streamId, event)) turn.effects.push({ type: "AWAIT_READER", streamId });
}

/** For a slow reader, queues news of the task to be built when it is sent, and returns true. */
export function deferNews(turn: Turn, framework: FrameworkRow, taskId: TaskId): boolean {
  if (framework.connection.state !== "CONNECTED") return false;
  const { streamId } = framework.connection;
  if (!turn.state.outflow.mustQueue(streamId)) return false;
  turn.state.outflow.enqueueNews(streamId, [taskId]);
  return true;
}

/** Sends nothing to a disconnected agent: its numbered commands wait as rows. */
export function sendCommands(turn: Turn, agent: AgentRow, commands: link.Command[]): void {
  if (agent.connection.state !== "CONNECTED" || commands.length === 0) return;
  const { relayId, id, sessionId } = agent;
  turn.effects.push({ type: "SEND_COMMANDS", relayId, agentId: id, sessionId, commands });
}

/** Seconds since 1970, the unit of Mesos' timestamps. */
export function timestamp(turn: Turn): number {
  return turn.nowMs / 1_000;
}

/** Replies according to `checked`, and applies the change if it is valid. */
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

/** `value`, if the caller may take `action`. */
export function authorized<T>(turn: Turn, action: Action, value: T): Result<T, CallError> {
  if (isAuthorized(turn.principal, action)) return ok(value);
  return err({ code: "NOT_AUTHORIZED", action: action.type });
}

/** As in Mesos, access lists take an anonymous framework for the principal that it names. */
export function frameworkCaller({ principal: caller }: Turn, named: string | undefined): Principal {
  return caller.value === undefined ? { ...caller, value: named } : caller;
}

/** For the rows that a built-in framework adds in the name of a definition's author. */
export function authorField({ authors, principal }: Turn): { readonly author?: string } {
  return authors && principal.value ? { author: principal.value } : {};
}

export function nanoseconds(ms: number): mesos.TimeInfo {
  return { nanoseconds: BigInt(Math.round(ms)) * 1_000_000n };
}
