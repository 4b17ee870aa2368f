/**
 * Finds the owner and the user of the container or sandbox that a call names. Both stay undefined
 * for one that the agent has forgotten, which then is closed to callers with limited rights.
 */

import { sandboxOwner } from "../../worker/api/author-label.ts";
import type { Place } from "../../worker/api/permission.ts";
import { isConfidentialTask } from "../../worker/protocol/tasks/confidential.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import type { CompletedRunRow, ExecutorRow, RunRow } from "../core/rows.ts";
import { decodeStored } from "../core/stored.ts";
import { type ContainerChain, chainOf } from "../host/containers/client-container.ts";
import { sandboxIdsOf } from "../host/files.ts";
import { type AgentView, agentId, filesRoot } from "./view.ts";

/** The required field of a call. */
export interface Named {
  readonly container_id?: mesos.ContainerID;
  readonly command?: mesos.CommandInfo;
  readonly path?: string;
}

/** The sandbox itself, a log, or the times of a log. */
const LOG_FILE = /^(?:std(?:out|err)(?:\.\d+)?|\.std(?:out|err)(?:\.\d+)?\.times)?$/;

type Occupant = RunRow | ExecutorRow | CompletedRunRow;

/** At least one place. `latest` stands for every run of its executor, because it can move. */
export async function placesOf(view: AgentView, part: Named): Promise<readonly Place[]> {
  if (part.container_id === undefined) return await sandboxPlaces(view, part.path ?? "");
  const chain = chainOf(part.container_id);
  if (!chain.ok) return [{}];
  const place = await containerPlace(view, chain.value);
  return [{ ...place, isNested: chain.value.length > 1, asUser: part.command?.user }];
}

async function sandboxPlaces(view: AgentView, path: string): Promise<readonly Place[]> {
  const ids = sandboxIdsOf(filesRoot(view), path);
  if (ids === undefined || ids.agentId !== agentId(view.state)) return [{}];
  const ofFramework = occupants(view).filter(({ frameworkId }) => frameworkId === ids.frameworkId);
  const runs = new Map<ContainerId, Occupant>();
  for (const row of ofFramework) {
    const id = outermostId(row);
    const isNamed = row.executorId === ids.executorId && [id, "latest"].includes(ids.containerId);
    if (isNamed) runs.set(id, row);
  }
  if (runs.size > 0)
    return await Promise.all([...runs.values()].map((row) => executorPlace(view, row)));
  const [other] = ofFramework;
  return [{ owner: other && (await frameworkOf(view, other))?.principal }];
}

/** Whether the path leads to more than the logs, or their list, of a confidential service. */
export async function isConfidentialFile(view: AgentView, { path = "" }: Named): Promise<boolean> {
  const ids = sandboxIdsOf(filesRoot(view), path);
  if (ids === undefined || LOG_FILE.test(ids.below)) return false;
  const row = occupants(view).find(
    ({ frameworkId, executorId }) =>
      frameworkId === ids.frameworkId && executorId === ids.executorId,
  );
  if (row && outermostId(row) !== row.containerId) return false;
  const run = row && ("info" in row ? row : await view.history.run(row.containerId));
  // A sandbox may outlast the agent's record of its task.
  if (run === undefined) return ids.executorId.includes(".instance-");
  return "taskId" in run && isConfidentialTask(decodeStored("mesos.v1.TaskInfo", run.info));
}

async function containerPlace(view: AgentView, chain: ContainerChain): Promise<Place> {
  const around = view.containers.taskAround(chain);
  const row = around ?? occupants(view).find((each) => outermostId(each) === chain[0]);
  if (row === undefined) return {};
  // A client may have launched the container, or its parent, as another user.
  const found = view.containers.find(chain) ?? view.containers.find(chain.slice(0, -1));
  const launchedAs = found?.kind === "CLIENT" ? found.container.user : undefined;
  const { owner, user } = await executorPlace(view, row);
  return { owner, user: launchedAs || (around && namedUser(around)) || user };
}

/** A command task is its own executor. */
async function executorPlace(view: AgentView, row: Occupant): Promise<Place> {
  const { state, history } = view;
  const framework = await frameworkOf(view, row);
  if (framework === undefined) return {};
  const id = outermostId(row);
  const executor =
    [...state.executor.values(), ...state.run.values()].find((live) => live.containerId === id) ??
    (await (id === row.containerId ? history.run(id) : history.executor(id)));
  const info = executor && infoOf(executor);
  return {
    owner: sandboxOwner(framework, info),
    user: info && (info.command?.user || framework.user),
  };
}

async function frameworkOf(
  { state, history }: AgentView,
  { frameworkId }: Occupant,
): Promise<mesos.FrameworkInfo | undefined> {
  const row = state.framework.get(frameworkId) ?? (await history.framework(frameworkId));
  return row && decodeStored("mesos.v1.FrameworkInfo", row.info);
}

function occupants({ state }: AgentView): readonly Occupant[] {
  return [...state.completedRun.values(), ...state.run.values(), ...state.executor.values()];
}

function outermostId(row: Occupant): ContainerId {
  return ("parentId" in row && row.parentId) || row.containerId;
}

/** The user that a task or executor names for itself. */
export function namedUser(row: RunRow | ExecutorRow): string | undefined {
  return infoOf(row).command?.user;
}

function infoOf(row: RunRow | ExecutorRow): mesos.TaskInfo | mesos.ExecutorInfo {
  const name = "taskId" in row ? "mesos.v1.TaskInfo" : "mesos.v1.ExecutorInfo";
  return decodeStored(name, row.info);
}
