/**
 * The handlers of the agent's operator API.
 *
 * Mesos' rules: The checks are in call-request.ts. Only ATTACH_CONTAINER_INPUT has an
 * `application/recordio` body, described by `Message-Content-Type`. Only output and session streams
 * may be requested as that type, with `Message-Accept`.
 *
 * Launching a container that exists answers 202. WAIT answers with the raw status of wait(2), KILL
 * defaults to SIGKILL, and both answer 404 for an unknown container. Removing a running container
 * answers 500. A launch answers 400 for a malformed URI, and 500 for one that cannot be fetched. A
 * session's container ends with its connection.
 */

import { DONE } from "../../worker/api/answer.ts";
import { resourcesSeen } from "../../worker/api/rights/seen-roles.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { taskWithHistory } from "../core/task.ts";
import { containerCalls } from "./container-calls.ts";
import { getContainers } from "./containers.ts";
import type { CallHandlers } from "./exchange.ts";
import { type ShownFramework, shownFrameworks, type TaskStage } from "./executors.ts";
import { listFiles, readFile } from "./files.ts";
import { flagsOf } from "./flags.ts";
import { metricsOf } from "./metrics.ts";
import { type AgentView, agentId, filesRoot } from "./view.ts";

export const handlers: CallHandlers = {
  ...containerCalls,
  GET_HEALTH: () => ({ type: "GET_HEALTH", get_health: { healthy: true } }),
  GET_VERSION: (_call, { version }) => ({
    type: "GET_VERSION",
    get_version: { version_info: version },
  }),
  GET_FLAGS: (_call, view) => ({ type: "GET_FLAGS", get_flags: { flags: [...flagsOf(view)] } }),
  GET_METRICS: async (_part, view) => {
    const metrics = (await metricsOf(view, Date.now())).map(([name, value]) => ({ name, value }));
    return { type: "GET_METRICS", get_metrics: { metrics } };
  },
  GET_LOGGING_LEVEL: (_call, { verbosity }) => ({
    type: "GET_LOGGING_LEVEL",
    get_logging_level: { level: verbosity.level },
  }),
  SET_LOGGING_LEVEL: ({ level, duration }, { verbosity }) => {
    verbosity.raise({ level, durationMs: Number(duration.nanoseconds) / 1e6 });
    return DONE;
  },
  GET_STATE: async (_call, view) => ({
    type: "GET_STATE",
    get_state: getState(await shownFrameworks(view)),
  }),
  GET_CONTAINERS: async ({ get_containers }, view) => {
    const found = await getContainers(view, get_containers ?? {});
    return { type: "GET_CONTAINERS", ...(found !== undefined && { get_containers: found }) };
  },
  GET_FRAMEWORKS: async (_call, view) => ({
    type: "GET_FRAMEWORKS",
    get_frameworks: getFrameworks(await shownFrameworks(view)),
  }),
  GET_EXECUTORS: async (_call, view) => ({
    type: "GET_EXECUTORS",
    get_executors: getExecutors(await shownFrameworks(view)),
  }),
  GET_TASKS: async (_call, view) => ({
    type: "GET_TASKS",
    get_tasks: getTasks(await shownFrameworks(view)),
  }),
  // The agent applies an operation on arrival, so none is ever pending.
  GET_OPERATIONS: () => ({ type: "GET_OPERATIONS", get_operations: {} }),
  GET_AGENT: (_call, view) => ({
    type: "GET_AGENT",
    get_agent: view.sees?.({ type: "VIEW_AGENT" }) === false ? {} : getAgent(view),
  }),
  GET_RESOURCE_PROVIDERS: () => ({
    type: "GET_RESOURCE_PROVIDERS",
    get_resource_providers: {},
  }),
  LIST_FILES: ({ path }, view, { encoding }) => listFiles(filesRoot(view), path, encoding),
  READ_FILE: readFile,
};

function getAgent({ state, sees }: AgentView): agent.ResponseGetAgent {
  const id = agentId(state);
  const drain = state.drain.get("drain");
  const info: mesos.AgentInfo = {
    ...state.facts.agentInfo,
    ...(sees && { resources: resourcesSeen(sees, state.facts.agentInfo.resources ?? []) }),
    ...(id !== undefined && { id: { value: id } }),
  };
  return {
    agent_info: info,
    ...(drain !== undefined && { drain_config: { mark_gone: drain.marksGone } }),
  };
}

function getState(frameworks: readonly ShownFramework[]): agent.ResponseGetState {
  return {
    get_tasks: getTasks(frameworks),
    get_executors: getExecutors(frameworks),
    get_frameworks: getFrameworks(frameworks),
  };
}

function getTasks(frameworks: readonly ShownFramework[]): agent.ResponseGetTasks {
  const tasks = frameworks.flatMap(({ executors }) => executors.flatMap((each) => each.tasks));
  const of = (stage: TaskStage): readonly mesos.Task[] =>
    tasks
      .filter((task) => task.stage === stage)
      .map(({ run, pending }) => taskWithHistory(run, pending));
  return {
    // The agent queues a task on arrival, so none is ever pending.
    pending_tasks: [],
    queued_tasks: of("QUEUED"),
    launched_tasks: of("LAUNCHED"),
    terminated_tasks: of("TERMINATED"),
    completed_tasks: of("COMPLETED"),
  };
}

function getExecutors(frameworks: readonly ShownFramework[]): agent.ResponseGetExecutors {
  const executors = frameworks.flatMap((framework) => framework.executors);
  const infos = (isCompleted: boolean): readonly agent.ResponseGetExecutorsExecutor[] =>
    executors
      .filter((executor) => executor.isCompleted === isCompleted)
      .map(({ info }) => ({ executor_info: info }));
  return { executors: infos(false), completed_executors: infos(true) };
}

function getFrameworks(frameworks: readonly ShownFramework[]): agent.ResponseGetFrameworks {
  const infos = (isCompleted: boolean): readonly agent.ResponseGetFrameworksFramework[] =>
    frameworks
      .filter((framework) => framework.isCompleted === isCompleted)
      .map(({ info }) => ({ framework_info: info }));
  return { frameworks: infos(false), completed_frameworks: infos(true) };
}
