/**
 * Serves the requests of port forwards, which come only through the link. Each request needs the
 * right to run a command in the task, and only the principal that started a forward can use it.
 */

import { randomUUID } from "node:crypto";
import { readlinkSync } from "node:fs";
import { agentCalls } from "../../worker/api/agent-calls.ts";
import { agentErrors, forwardErrors } from "../../worker/api/agent-errors.ts";
import { DONE, type ErrorAnswer, messageAnswer } from "../../worker/api/answer.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { hasOwnNetwork } from "../core/networks.ts";
import type { CompletedRunRow, ExecutorRow, RunRow } from "../core/rows.ts";
import { decodeStored } from "../core/stored.ts";
import { localDialer, NamespaceDialer } from "../port-forward/dialer.ts";
import { FORWARDS_PER_AGENT, Forward } from "../port-forward/forward.ts";
import { choosePorts, type PortSource } from "../port-forward/task-ports.ts";
import { authorize } from "./access.ts";
import type { AgentAnswer, AgentRequest } from "./exchange.ts";
import type { AgentView } from "./view.ts";

export async function answerPortForward(
  view: AgentView,
  { start, receive, send }: link.PortForwardCall,
  request: AgentRequest,
): Promise<AgentAnswer> {
  if (view.counters.recoverySeconds === undefined) return agentErrors.RECOVERING();
  const named = start ?? receive ?? send;
  if (named === undefined) return agentErrors.NOT_SERVED("this port forward request");
  const isNamed = ({ frameworkId, taskId }: { frameworkId: string; taskId: string }): boolean =>
    frameworkId === named.framework_id && taskId === named.task_id;
  const run = [...view.state.run.values()].findLast(isNamed);
  const known = run ?? [...view.state.completedRun.values()].findLast(isNamed);
  const denied = await denial(view, request, known && containerOf(view, known));
  if (!("id" in named)) {
    if (denied !== undefined) return denied;
    if (run === undefined || !isRunning(run)) return forwardErrors.TASK_NOT_RUNNING(named.task_id);
    return await startForward(view, { run, words: named.ports ?? [] }, request);
  }
  const started = view.forwards.started.get(named.id);
  if (!started || started.principal !== request.caller.value || !isNamed(started.run))
    return denied ?? forwardErrors.FORWARD_UNKNOWN();
  const { forward } = started;
  const refused =
    denied ??
    invalid(forward.confirm(named.received)) ??
    (send && invalid(await forward.feed(request.body)));
  if (refused !== undefined) {
    forward.close();
    return refused;
  }
  if (send !== undefined) return DONE;
  const headers = { "Content-Type": "application/recordio" };
  return { status: 200, headers, pieces: (signal) => forward.stream(signal) };
}

async function startForward(
  view: AgentView,
  { run, words }: { readonly run: RunRow; readonly words: readonly string[] },
  request: AgentRequest,
): Promise<AgentAnswer> {
  const { state } = view;
  const sources = await sourcesOf(view, request, run);
  const pid = run.entrustedBy === undefined ? run.pid : executorOf(view, run)?.pid;
  const hasNetwork = sources.some((source) => hasOwnNetwork(source.container));
  const isOwn = hasNetwork && pid !== undefined && canEnterNetwork(pid);
  const ports = choosePorts({ sources, isOwn, agentPorts: agentPortsOf(view) }, words);
  if (!ports.ok) return ports.error;
  if (view.forwards.started.size >= FORWARDS_PER_AGENT)
    return forwardErrors.TOO_MANY_FORWARDS(FORWARDS_PER_AGENT);
  const id = randomUUID();
  const forward = new Forward({
    ports: ports.value,
    dialer: isOwn ? new NamespaceDialer(pid, run.ipAddresses ?? []) : localDialer([state.facts.ip]),
    connections: view.forwards.connections,
    isTaskRunning: () =>
      [...state.run.values()].some((row) => row.containerId === run.containerId && isRunning(row)),
    onClosed: () => view.forwards.started.delete(id),
  });
  view.forwards.started.set(id, { forward, principal: request.caller.value, run });
  return messageAnswer("rimrock.link.PortForward", { id, ports: ports.value });
}

/** Checks what `rimrock exec` needs: a session in a new container inside the task's. */
async function denial(
  view: AgentView,
  { caller }: AgentRequest,
  parent: mesos.ContainerID | undefined,
): Promise<ErrorAnswer | undefined> {
  const { permission } = agentCalls.LAUNCH_NESTED_CONTAINER_SESSION;
  const container_id = { value: "port-forward", parent };
  const allowed = await authorize(view, caller, permission, { container_id });
  return allowed.ok ? undefined : allowed.error;
}

function invalid(problem: string | undefined): ErrorAnswer | undefined {
  return problem === undefined ? undefined : forwardErrors.FORWARD_INVALID(problem);
}

function isRunning({ stage }: RunRow): boolean {
  return stage.state === "RUNNING" || (stage.state === "ENTRUSTED" && stage.kill === undefined);
}

function executorOf({ state }: AgentView, run: RunRow): ExecutorRow | undefined {
  if (run.parentId === undefined && run.entrustedBy === undefined) return undefined;
  return [...state.executor.values()].findLast(
    ({ frameworkId, executorId }) =>
      frameworkId === run.frameworkId && executorId === run.executorId,
  );
}

/** A custom executor's task has no container of its own. */
function containerOf(view: AgentView, run: RunRow | CompletedRunRow): mesos.ContainerID {
  const executor = "entrustedBy" in run && run.entrustedBy && executorOf(view, run);
  if (executor) return { value: executor.containerId };
  return { value: run.containerId, ...(run.parentId && { parent: { value: run.parentId } }) };
}

/** A pod's ports count as one set, without those of containers that are closed to the caller. */
async function sourcesOf(view: AgentView, request: AgentRequest, run: RunRow) {
  const sources: PortSource[] = [decodeStored("mesos.v1.TaskInfo", run.info)];
  const others = [...view.state.run.values()].filter(
    (row) =>
      row.containerId !== run.containerId &&
      row.runNumber === run.runNumber &&
      row.parentId === run.parentId &&
      isRunning(row),
  );
  for (const other of others) {
    if ((await denial(view, request, containerOf(view, other))) === undefined)
      sources.push(decodeStored("mesos.v1.TaskInfo", other.info));
  }
  const executor = executorOf(view, run);
  return executor ? [...sources, decodeStored("mesos.v1.ExecutorInfo", executor.info)] : sources;
}

/** An agent that is not root cannot, and reaches a container only through its mapped ports. */
function canEnterNetwork(pid: number): boolean {
  try {
    const isOther = readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync("/proc/self/ns/net");
    return isOther && process.getuid?.() === 0;
  } catch {
    return false;
  }
}

/** An operator may have included these in the agent's `ports` resource. */
function agentPortsOf({ port, router, config }: AgentView): readonly number[] {
  return [port, router?.info.port, config.dns?.port].filter((each) => each !== undefined);
}
