/**
 * Which agents may register.
 *
 * A registration becomes rows, so its size is limited. A master once validated all of its content;
 * the limits leave room for the fields that masters and agents have added since.
 *
 * Mesos' rules: The master shuts down an agent that was marked gone, runs on a DOWN machine, or
 * returns under another host name or address. Rimrock accepts a new address, with the same key,
 * once the old connection has ended. An agent retries after a random delay whose bound doubles from
 * a second to a minute. At a restart, the reconfiguration policy `equal` refuses any change;
 * `additive` allows more resources, more attributes and a first domain.
 */

import type { CallError } from "../../api/master-errors.ts";
import type { MessageName, Messages } from "../../protocol/descriptors.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import {
  EXECUTOR_INFO_BYTES,
  FRAMEWORK_INFO_BYTES,
  TASK_INFO_BYTES,
} from "../../protocol/limits.ts";
import { keyOfSession } from "../../protocol/link/keys.ts";
import type * as link from "../../protocol/link/messages.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { machineOf } from "../facts/agent.ts";
import type { AgentRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";

/** Refuses an agent that is gone, whose machine is down, or that may be a copy of another. */
export function checkAdmission(
  { state }: Turn,
  request: link.RegisterRequest,
): CallError | undefined {
  const { agent_info: info, ip } = request;
  const { hostname } = info;
  const agentId = info.id?.value ?? "";
  if (state.tables.goneAgent.has(agentId)) return { code: "AGENT_GONE", agentId };
  const machine = machineOf(state, { hostname, ip });
  if (machine?.mode === "DOWN") return { code: "AGENT_MACHINE_DOWN", hostname, ip };
  const known = state.tables.agent.get(agentId);
  const reason = known && whyNotTheSame(known, request);
  if (known === undefined || reason === undefined) return undefined;
  const message =
    `belongs to the agent on ${known.hostname} (${known.ip}), but this machine is ` +
    `${hostname} (${ip}). ${reason}. If the work directory was copied from another machine, ` +
    "use a new --work-dir";
  return { code: "AGENT_INVALID", field: "agent_info.id", message };
}

/** Agents dial out and may get their address by DHCP, so the address alone is not an identity. */
function whyNotTheSame(
  known: AgentRow,
  { agent_info: { hostname }, ip, session_id }: link.RegisterRequest,
): string | undefined {
  if (known.hostname !== hostname) {
    return `If the machine was renamed, start the agent with --hostname ${known.hostname}`;
  }
  if (known.ip === ip) return undefined;
  if (keyOfSession(known.sessionId) !== keyOfSession(session_id)) {
    return (
      "The machine's key and IP address cannot change at the same time; start the agent once " +
      `with --ip ${known.ip}`
    );
  }
  const { connection } = known;
  const isLive =
    connection.state === "CONNECTED" &&
    connection.disconnectedMs === undefined &&
    connection.standing?.state !== "LEFT";
  return isLive
    ? "The other agent is still connected; this agent can register after it disconnects"
    : undefined;
}

/** An agent cannot raise the master's numbers further: there must be room to count on. */
export const COMMAND_NUMBER_MAX = 2n ** 50n;

/** Characters of an address or a version. */
const FACT_LENGTH_MAX = 255;

/** Bytes of ids and defaults that may have been added to an accepted message. */
const ADDED_BYTES = 10_000;

export interface OutOfBounds {
  readonly field: string;
  /** The rest of a sentence that begins with the field. */
  readonly message: string;
}

export function outOfBounds(
  { state }: Turn,
  request: link.RegisterRequest,
): OutOfBounds | undefined {
  // An agent that raises the numbers to the limit must not lock out those that get the next ones.
  const most = Math.max(Number(COMMAND_NUMBER_MAX), state.next.get("seq") ?? 0);
  if ((request.last_command ?? 0n) > most) {
    return tooHigh("last_command", "the number of the last command that the agent received", most);
  }
  const long = (["ip", "version"] as const).find((name) => request[name].length > FACT_LENGTH_MAX);
  if (long !== undefined) {
    return { field: long, message: `must have at most ${FACT_LENGTH_MAX} characters` };
  }
  for (const named of request.tasks ?? []) {
    const wrong = checkTask(named, most);
    if (wrong !== undefined) return wrong;
  }
  for (const { framework_id, executor } of request.executors ?? []) {
    const wrong =
      checkId("executors.framework_id", framework_id.value) ??
      checkId("executors.executor.executor_id", executor.executor_id.value);
    if (wrong !== undefined) return wrong;
    // The master added the role to each resource.
    const resources = executor.resources?.map(({ allocation_info: _, ...rest }) => rest);
    const accepted = { ...executor, resources };
    if (!isWithin("mesos.v1.ExecutorInfo", accepted, EXECUTOR_INFO_BYTES)) {
      return tooLong("executors.executor", EXECUTOR_INFO_BYTES);
    }
  }
  for (const info of request.frameworks ?? []) {
    if (!isWithin("mesos.v1.FrameworkInfo", info, FRAMEWORK_INFO_BYTES)) {
      return tooLong("frameworks", FRAMEWORK_INFO_BYTES);
    }
  }
  return undefined;
}

function isWithin<N extends MessageName>(name: N, message: Messages[N], most: number): boolean {
  return utf8Length(encodeJson(name, message)) <= most + ADDED_BYTES;
}

function checkTask({ task, run_number }: link.AgentTask, most: number): OutOfBounds | undefined {
  if (run_number > most) {
    return tooHigh("tasks.run_number", "the sequence number of a task's launch", most);
  }
  if (utf8Length(task.name) > TASK_INFO_BYTES) return tooLong("tasks.task.name", TASK_INFO_BYTES);
  const executorId = task.executor_id?.value;
  return (
    checkId("tasks.task.task_id", task.task_id.value) ??
    checkId("tasks.task.framework_id", task.framework_id.value) ??
    (executorId === undefined ? undefined : checkId("tasks.task.executor_id", executorId))
  );
}

function checkId(field: string, id: string): OutOfBounds | undefined {
  const message = checkIdentifier(id);
  return message === undefined ? undefined : { field, message };
}

const DAMAGED_STATE =
  "This is not a setting: the state saved in the agent's work directory is probably corrupt. " +
  "Stop any tasks left on the machine, then join it as a new agent with an empty --work-dir";

function tooHigh(field: string, meaning: string, most: number): OutOfBounds {
  return { field, message: `(${meaning}) must be at most ${most}. ${DAMAGED_STATE}` };
}

function tooLong(field: string, most: number): OutOfBounds {
  return { field, message: `must have at most ${most} bytes. ${DAMAGED_STATE}` };
}
