/** Builds the agent's registration and handles the master's answer. */

import { SPARE_FEATURE } from "../../worker/protocol/agents/spare.ts";
import type { AgentId } from "../../worker/protocol/ids.ts";
import { REQUEST_BYTES } from "../../worker/protocol/limits.ts";
import {
  ATTRIBUTES_FEATURE,
  FORMER_NAMES_FEATURE,
  REPORTS_UPLOADS_FEATURE,
  SEEDS_ONCE_FEATURE,
} from "../../worker/protocol/link/features.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { VERSION } from "../../worker/protocol/user-agent.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { roughLength } from "../../worker/std/rough-length.ts";
import { abandon } from "./commands.ts";
import { forgetExecutors, runningExecutors } from "./executors.ts";
import { busyFrameworks } from "./facts.ts";
import { totalResources } from "./operations.ts";
import { noteContact } from "./restart-policy.ts";
import { isAbandoned, isDown, type RunRow } from "./rows.ts";
import { type AgentState, newSeq, type StepContext } from "./state.ts";
import { decodeStored } from "./stored.ts";
import { taskOf } from "./task.ts";
import { dropUpdates, resumeUpdates } from "./updates.ts";

/** Version of the link's messages that this agent speaks. */
const LINK_PROTOCOL_VERSION = 1;

/** Built from the current state for each attempt. */
export function registerRequest(state: AgentState): link.RegisterRequest {
  const { facts } = state;
  const agentId = state.agent.get("agent")?.id;
  const runs = [...state.run.values()].filter((run) => !isAbandoned(run));
  const busy = busyFrameworks(state);
  const resources = totalResources(state);
  const frameworks = [...state.framework.values()].filter((framework) => busy.has(framework.id));
  return {
    protocol_version: LINK_PROTOCOL_VERSION,
    session_id: facts.sessionId,
    last_command: BigInt(state.agent.get("agent")?.lastCommand ?? "0"),
    agent_info:
      agentId === undefined ? facts.agentInfo : { ...facts.agentInfo, id: { value: agentId } },
    ip: facts.ip,
    version: facts.version,
    rimrock_version: VERSION,
    // Only such an agent gets `rimrock_terms.shared_volumes` and `rimrock_terms.backup`.
    mounts_shared_volumes: true,
    platform: facts.platform ?? "linux/amd64",
    resolves_secrets: true,
    // Only such an agent gets a task with the `rimrock` field.
    runs_several_checks: true,
    // It understands `protocol/agents/launcher.ts`.
    runs_launcher: true,
    // It understands `protocol/tasks/signals.ts`, `warning_signal` and a kill's `is_preemption`.
    sends_signals: true,
    // It understands the optional fields of `SharedVolume`, and keeps a project's networks apart.
    runs_projects: true,
    features: [
      SEEDS_ONCE_FEATURE,
      ATTRIBUTES_FEATURE,
      FORMER_NAMES_FEATURE,
      REPORTS_UPLOADS_FEATURE,
      ...(facts.offersSpareCpus ? [SPARE_FEATURE] : []),
    ],
    ...(facts.enforcesStrictIsolation && { enforces_strict_isolation: true }),
    ...(facts.limits && { limits: facts.limits }),
    ...(resources === undefined ? {} : { resources }),
    capabilities: facts.capabilities.map((type) => ({ type })),
    ...(state.standing.number > 0 && { standing: state.standing }),
    ...fitToRequest({
      tasks: runs.map((run) => ({ task: listedTask(run), run_number: BigInt(run.runNumber) })),
      executors: runningExecutors(state),
      frameworks: frameworks.map(({ info }) => decodeStored("mesos.v1.FrameworkInfo", info)),
    }),
  };
}

/** If a task that is down returned as running, its framework might stop a healthy replacement. */
function listedTask(run: RunRow): mesos.Task {
  return isDown(run) ? { ...taskOf(run), state: "TASK_STARTING" } : taskOf(run);
}

export function registered(state: AgentState, context: StepContext, agentId: AgentId): void {
  const row = state.agent.get("agent");
  if (row === undefined) {
    state.agent.put({ seq: newSeq(state), id: agentId, lastCommand: "0" });
  } else if (row.id !== agentId) {
    // The cluster is a different one, or has lost its state: it does not know these runs.
    abandon(state, context, () => true);
    dropUpdates(state, () => true);
    forgetExecutors(state, context);
    for (const framework of [...state.framework.values()]) state.framework.delete(framework.id);
    state.drain.delete("drain");
    state.agent.put({ ...row, id: agentId, lastCommand: "0", reportsUploadsAfter: undefined });
    // Command numbers start again, so an earlier report could pass for that of a later drain.
    state.awaitedUploads = undefined;
    state.uploadedAfter = undefined;
  }
  noteContact(state, context);
  state.link = { state: "IDLE" };
  state.reportFailures = 0;
  // The standing may have changed since the request was built.
  const { standing } = state;
  if (standing.number > 0) context.effects.push({ type: "STANDING", standing });
  resumeUpdates(state, context);
}

/** In characters, each of which may take three bytes. */
const REGISTRATION_LENGTH_MAX = Math.floor(REQUEST_BYTES / 3);

/** Names are cut to this length when the registration would not fit otherwise. */
const BRIEF_NAME_LENGTH = 255;

type Inventory = Pick<link.RegisterRequest, "tasks" | "executors" | "frameworks">;

/**
 * Shrinks the inventory if it does not fit into one request, which a task's labels alone can
 * exceed. Drops the fields that are only displayed: the master has each task as it was launched.
 */
function fitToRequest(inventory: Inventory): Inventory {
  if (roughLength(inventory) <= REGISTRATION_LENGTH_MAX) return inventory;
  const { tasks = [], executors = [], frameworks = [] } = inventory;
  const lean = { tasks: tasks.map(leanTask), executors, frameworks };
  if (roughLength(lean) <= REGISTRATION_LENGTH_MAX) return lean;
  return {
    tasks: lean.tasks.map(({ task, run_number }) => ({
      task: { ...task, name: task.name.slice(0, BRIEF_NAME_LENGTH) },
      run_number,
    })),
    executors: executors.map(({ framework_id, executor }) => ({
      framework_id,
      executor: briefExecutor(executor),
    })),
    frameworks: frameworks.map(({ labels: _, ...info }) => info),
  };
}

function leanTask({ task, run_number }: link.AgentTask): link.AgentTask {
  const { name, task_id, framework_id, agent_id, state, executor_id, resources } = task;
  const lean = { name, task_id, framework_id, agent_id, state, executor_id, resources };
  return { task: lean, run_number };
}

function briefExecutor(info: mesos.ExecutorInfo): mesos.ExecutorInfo {
  const { executor_id, framework_id, type, resources } = info;
  return { executor_id, framework_id, type, resources };
}

/** The agent's capabilities, in the order in which Mesos 1.12 lists them. */
export const agentCapabilities: readonly mesos.AgentInfoCapabilityType[] = [
  "MULTI_ROLE",
  "HIERARCHICAL_ROLE",
  "RESERVATION_REFINEMENT",
  "RESOURCE_PROVIDER",
  "RESIZE_VOLUME",
  "AGENT_OPERATION_FEEDBACK",
  "AGENT_DRAINING",
  "TASK_RESOURCE_LIMITS",
];
