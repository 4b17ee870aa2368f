/**
 * RUN_TASK and RUN_TASK_GROUP: from a command to runs. The tasks of one command are launched,
 * dropped or refused together.
 */

import { busyPortsText } from "../../worker/protocol/agents/busy-ports.ts";
import type { ExecutorId, FrameworkId, TaskId } from "../../worker/protocol/ids.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { type SecretHolder, secretVariables } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { isFolderName } from "../../worker/std/paths.ts";
import { emptyStatus } from "./check-plan.ts";
import { emptyResults } from "./check-results.ts";
import { complete } from "./completed.ts";
import { beginLaunch, finish } from "./container-life.ts";
import { secretText } from "./container-spec.ts";
import { type DockerSource, dockerPart, hasPort } from "./docker-spec.ts";
import type { Launch } from "./effect.ts";
import { executorFor } from "./executors.ts";
import { isEnding, liveRunOf, liveRunsOf } from "./facts.ts";
import { type ContainerPlace, mesosContainerObstacle, terminalSize } from "./mesos-container.ts";
import { hasImage, imageObstacle, withoutDocker } from "./mesos-image.ts";
import { namedNetworks, networksObstacle } from "./networks.ts";
import { missingVolume } from "./operations.ts";
import { restartState } from "./restart-policy.ts";
import { type ExecutorRow, isLive, type RunRow } from "./rows.ts";
import { isSecretVolume, plainVolumes, secretVolumeObstacle } from "./secret-volumes.ts";
import {
  type AgentState,
  newContainerId,
  newSeq,
  registeredAgent,
  type StepContext,
} from "./state.ts";
import { cancelledStatus, droppedStatus, launchFailedStatus, type StatusReason } from "./status.ts";
import { decodeStored } from "./stored.ts";
import { addUpdate, type UpdateSubject } from "./updates.ts";
import { admitToVolumes } from "./volume-records.ts";
import { volumesOf } from "./volumes.ts";

export function runTask(state: AgentState, context: StepContext, command: link.Command): void {
  if (command.run_task === undefined) return;
  const { framework, task } = command.run_task;
  launch(state, context, command, { framework, tasks: [task] });
}

export function runTaskGroup(state: AgentState, context: StepContext, command: link.Command): void {
  if (command.run_task_group === undefined) return;
  const { framework, executor, task_group } = command.run_task_group;
  launch(state, context, command, { framework, executor, tasks: task_group.tasks ?? [] });
}

/** What one command launches. */
interface LaunchOrder {
  readonly framework: mesos.FrameworkInfo;
  readonly tasks: readonly mesos.TaskInfo[];
  /** Set for a task group. */
  readonly executor?: mesos.ExecutorInfo;
}

function launch(
  state: AgentState,
  context: StepContext,
  command: link.Command,
  order: LaunchOrder,
): void {
  const { framework, tasks } = order;
  const { traceparent } = command;
  // A single task may bring an executor of its own.
  const info = order.executor ?? tasks[0]?.executor;
  if (framework.id === undefined || command.number === undefined) return;
  // The master has validated the ids on the link, so they can be branded here.
  const frameworkId = framework.id.value as FrameworkId;
  putFramework(state, frameworkId, framework);
  // Even if the group will not run: the master has accounted for the executor and needs its exit.
  const executor = info && executorFor(state, context, { frameworkId, info, traceparent });
  const entrustedBy = order.executor === undefined ? "LAUNCH" : "LAUNCH_GROUP";
  const launches = tasks.map((sent, at) => {
    const task = executor === undefined ? withoutDocker(sent, state.facts.limits) : sent;
    const text = task === sent ? command.launch?.tasks?.[at] : undefined;
    const seq = newSeq(state);
    const policy = executor?.process === undefined && task.rimrock_terms?.restart;
    const run: RunRow = {
      seq,
      containerId: newContainerId(context, seq),
      agentId: registeredAgent(state).id,
      frameworkId,
      taskId: task.task_id.value as TaskId,
      runNumber: String(command.number),
      executorId: executor?.executorId ?? (task.task_id.value as ExecutorId),
      ...(executor === undefined ? {} : { parentId: executor.containerId }),
      ...(executor?.process !== undefined ? { entrustedBy } : checkStatusOf(task)),
      ...(policy && { restart: restartState(state, task, policy) }),
      info: text ?? encodeJson("mesos.v1.TaskInfo", task),
      stage: { state: "LAUNCHING" },
      ...(traceparent && { traceparent }),
    };
    const obstacle =
      obstacleOf(framework, task, executor) ?? portsObstacle(state, task, { executor, tasks });
    return { task, run, obstacle };
  });
  const [dropped] = launches.flatMap(
    ({ task, run }) =>
      admitToVolumes(state, run, task) ?? whyDropped(state, run, task, executor) ?? [],
  );
  if (dropped !== undefined) {
    for (const { run } of launches)
      addUpdate(state, context, run, droppedStatus(state, run, dropped));
    return;
  }
  for (const { run } of launches) forgetEndedRuns(state, context, run);
  if (launches.some(({ obstacle }) => obstacle !== undefined)) {
    // A task that this agent cannot run fails, and the rest of its group does not start.
    for (const { run, obstacle } of launches) {
      const status = obstacle ? launchFailedStatus(obstacle) : cancelledStatus("KILLED");
      finish(state, context, state.run.put(run), status);
    }
    return;
  }
  if (executor !== undefined) state.executorsToCheck.add(executor.containerId);
  for (const { run, task } of launches) {
    state.launchedTasks.set(run.containerId, task);
    beginLaunch(state, context, run);
  }
}

/** An executor may map its own ports, and those of the tasks that start it. */
function portsObstacle(
  state: AgentState,
  task: mesos.TaskInfo,
  { executor, tasks }: { readonly executor?: ExecutorRow; readonly tasks: LaunchOrder["tasks"] },
): string | undefined {
  const resources = [...(task.resources ?? [])];
  if (executor !== undefined && !isStarted(state, executor)) {
    const info = decodeStored("mesos.v1.ExecutorInfo", executor.info);
    const all = [info, ...tasks].flatMap((holder) => holder.resources ?? []);
    const obstacle = networksObstacle(info.container, all);
    if (obstacle !== undefined) return obstacle;
    resources.push(...(info.resources ?? []));
  }
  const mapped = mappedByOthers(state, resources, executor?.containerId);
  // The agent does not launch a custom executor's tasks, and so removes no mapping for them.
  const held = executor?.process ? mapped : mapped.filter((it) => isHeld(state, it));
  return held.length === 0 ? undefined : busyPortsText(held.map(({ port }) => port));
}

interface Mapping {
  readonly holder: ExecutorRow;
  readonly port: number;
}

/**
 * The master offers a finished task's ports again, but its executor's mappings last as long as the
 * executor. They must be removed, or they would take the traffic of the ports' next owner.
 */
export function inheritedMappings(state: AgentState, launch: Launch): readonly Mapping[] {
  const { task, executor, containerId } = launch;
  const resources = [...(task.resources ?? []), ...(executor?.info.resources ?? [])];
  const mapped = mappedByOthers(state, resources, executor?.containerId ?? containerId);
  return mapped.filter((mapping) => !isHeld(state, mapping));
}

function mappedByOthers(
  state: AgentState,
  resources: readonly mesos.Resource[],
  own: string | undefined,
): readonly Mapping[] {
  if (!resources.some(({ name }) => name === "ports")) return [];
  return [...state.executor.values()].flatMap((holder) => {
    // Searching the text is cheaper than decoding it.
    if (holder.containerId === own || !holder.info.includes('"port_mappings"')) return [];
    if (!isStarted(state, holder)) return [];
    const { container } = decodeStored("mesos.v1.ExecutorInfo", holder.info);
    const mappings = namedNetworks(container).flatMap(({ port_mappings = [] }) => port_mappings);
    const ports = new Set(mappings.map(({ host_port }) => host_port));
    return [...ports].flatMap((port) => (hasPort(resources, port) ? { holder, port } : []));
  });
}

/** Whether the executor or one of its tasks has the port. A custom one may need it for its next. */
function isHeld(state: AgentState, { holder, port }: Mapping): boolean {
  if (holder.process !== undefined) return true;
  const runs = liveRunsOf(state, holder.containerId);
  return [
    decodeStored("mesos.v1.ExecutorInfo", holder.info),
    ...runs.map(({ info }) => decodeStored("mesos.v1.TaskInfo", info)),
  ].some(({ resources = [] }) => hasPort(resources, port));
}

/** Whether it has joined its networks, or is about to. A custom executor may outlive its tasks. */
function isStarted(state: AgentState, { containerId, stage, process }: ExecutorRow): boolean {
  if (stage !== "RUNNING") return false;
  if (process !== undefined && process.state !== "NEW") return true;
  return liveRunsOf(state, containerId).length > 0;
}

/** A task with a check reports a check status from its first update on. */
export function checkStatusOf(task: mesos.TaskInfo): Pick<RunRow, "checkStatus" | "checkResults"> {
  const { check, rimrock } = task;
  return {
    ...(check && { checkStatus: encodeJson("mesos.v1.CheckStatusInfo", emptyStatus(check)) }),
    ...(rimrock && { checkResults: emptyResults(task) }),
  };
}

function obstacleOf(
  framework: mesos.FrameworkInfo,
  task: mesos.TaskInfo,
  executor: ExecutorRow | undefined,
): string | undefined {
  if (executor === undefined) return launchObstacle(framework, task, { isNested: false });
  const common = executorObstacle(decodeStored("mesos.v1.ExecutorInfo", executor.info));
  if (common !== undefined) return common;
  const { process } = executor;
  if (process === undefined) return launchObstacle(framework, task, { isNested: true });
  // Volumes are put into a sandbox before its program starts.
  if (process.state !== "NEW" && volumesOf(task.resources).length > 0) {
    return "a persistent volume cannot be added to an executor that is already running; launch the task with a new executor";
  }
  return idObstacle(framework, task);
}

/** Why the task is not even tried, though it may be fine elsewhere or later. */
function whyDropped(
  state: AgentState,
  { frameworkId, taskId }: RunRow,
  task: mesos.TaskInfo,
  executor: ExecutorRow | undefined,
): StatusReason | undefined {
  if (state.drain.has("drain")) {
    const message = "This agent is being drained and does not accept new tasks";
    return { reason: "REASON_AGENT_DRAINING", message };
  }
  if (state.exitWhenEmpty !== undefined) {
    const message = "This agent is being shut down and does not accept new tasks";
    return { reason: "REASON_AGENT_DISCONNECTED", message };
  }
  if (liveRunOf(state, frameworkId, taskId) !== undefined) {
    const message = `Task '${taskId}' is still running on this agent; use another task ID`;
    return { reason: "REASON_TASK_INVALID", message };
  }
  if (executor !== undefined && isEnding(executor)) {
    const message = `Executor '${executor.executorId}' is shutting down; launch the task again after it has exited`;
    return { reason: "REASON_EXECUTOR_TERMINATED", message };
  }
  if (executor === undefined && hasExecutor(state, frameworkId, taskId)) {
    const message = `The task ID '${taskId}' is already used by an executor on this agent; use another task ID`;
    return { reason: "REASON_TASK_INVALID", message };
  }
  const volume = missingVolume(state, task.resources);
  if (volume === undefined) return undefined;
  const { persistenceId, role } = volume;
  const message = `This agent has no persistent volume '${persistenceId}' of role '${role}'`;
  return { reason: "REASON_RESOURCES_UNKNOWN", message };
}

/** A command task has an executor of its own id. */
function hasExecutor(state: AgentState, frameworkId: FrameworkId, id: string): boolean {
  return [...state.executor.values()].some(
    (row) => row.frameworkId === frameworkId && row.executorId === id && row.stage === "RUNNING",
  );
}

/** The master reuses an id only after completing its run, so an acknowledgement was lost. */
function forgetEndedRuns(state: AgentState, context: StepContext, subject: UpdateSubject): void {
  for (const run of [...state.run.values()]) {
    const sameTask = run.taskId === subject.taskId && run.frameworkId === subject.frameworkId;
    if (sameTask && !isLive(run)) complete(state, run, context.nowMs);
  }
}

/** Stores a framework. Its capabilities decide which task states the agent reports. */
export function putFramework(
  state: AgentState,
  id: FrameworkId,
  framework: mesos.FrameworkInfo,
): void {
  const before = state.framework.get(id);
  const info = encodeJson("mesos.v1.FrameworkInfo", framework);
  if (before?.info === info) return;
  const capabilities = (framework.capabilities ?? []).flatMap(({ type }) => type ?? []);
  state.framework.put({ seq: before?.seq ?? newSeq(state), id, info, capabilities });
}

/**
 * Why this agent cannot launch a command task, as a sentence; undefined if it can. Refusing a task
 * is better than running it without a feature that it asked for. Ids are checked too, because they
 * become folder names.
 */
export function launchObstacle(
  framework: mesos.FrameworkInfo,
  task: mesos.TaskInfo,
  place: ContainerPlace,
): string | undefined {
  const { command, container } = task;
  if (command?.value === undefined && !hasImage(container)) {
    return "the task's `command` has no `value`; set it to the command to run";
  }
  return (
    idObstacle(framework, task) ??
    secretObstacle(task) ??
    containerObstacle(task, place) ??
    networksObstacle(container, task.resources)
  );
}

/** Why this executor cannot launch any task; undefined if it can. */
function executorObstacle(executor: mesos.ExecutorInfo): string | undefined {
  const { executor_id, type, command, container } = executor;
  const id = executor_id.value;
  if (!isFolderName(id))
    return `the ID '${id}' is not valid as a sandbox directory name; it must not be empty, '.' or '..', or contain '/'`;
  if (type !== "DEFAULT" && command?.value === undefined && !hasImage(container)) {
    return "the executor's `command` has no `value`; set it to the command to run";
  }
  if (type === "DEFAULT" && container?.volumes?.some(isSecretVolume)) {
    return "the default executor cannot have a SECRET volume; add the volume to one of its tasks";
  }
  return secretObstacle(executor) ?? containerObstacle(executor, { isNested: false });
}

function idObstacle(
  framework: mesos.FrameworkInfo,
  { task_id }: mesos.TaskInfo,
): string | undefined {
  const badId = [framework.id?.value ?? "", task_id.value].find((id) => !isFolderName(id));
  if (badId === undefined) return undefined;
  return `the ID '${badId}' is not valid as a sandbox directory name; it must not be empty, '.' or '..', or contain '/'`;
}

/** The shell checks a reference once it has fetched the value. */
function secretObstacle(holder: SecretHolder): string | undefined {
  const found = secretVariables(holder).find(
    (variable) => variable.secret?.reference === undefined && secretText(variable) === undefined,
  );
  if (found !== undefined)
    return `the secret for variable '${found.name}' must be a string or a secret reference`;
  return holder.container && secretVolumeObstacle(holder.container);
}

function containerObstacle(source: DockerSource, place: ContainerPlace): string | undefined {
  const { container } = source;
  if (container === undefined) return undefined;
  if (container.type === "DOCKER") {
    if (place.isNested)
      return "a task in a task group (pod) cannot have a container of type DOCKER; use the type MESOS, which runs the same images without Docker";
    const part = dockerPart(source);
    return part.ok ? undefined : part.error;
  }
  const image = container.mesos?.image && imageObstacle(container.mesos.image);
  if (image !== undefined) return image;
  const terminal = container.tty_info && terminalSize(container.tty_info);
  if (terminal !== undefined && !terminal.ok) return terminal.error;
  return mesosContainerObstacle({ ...container, volumes: plainVolumes(container) }, place);
}
