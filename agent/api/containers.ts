/** The agent's live containers and their resource usage. */

import type { FrameworkId } from "../../worker/protocol/ids.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { frameworkOf } from "../core/container-launch.ts";
import {
  type CustomExecutorRow,
  containerOf,
  customExecutor,
  mayHaveContainer,
} from "../core/facts.ts";
import { hasOwnNetwork } from "../core/networks.ts";
import { cniNetworks } from "../core/status.ts";
import { decodeStored } from "../core/stored.ts";
import { messageOf } from "../host/containers/client-container.ts";
import { withAllocation } from "./allocation.ts";
import { liveExecutors, type ShownExecutor } from "./executors.ts";
import { namedUser } from "./places.ts";
import type { AgentView } from "./view.ts";

export interface ShownContainer {
  readonly executor: ShownExecutor;
  readonly id: mesos.ContainerID;
  readonly status: mesos.ContainerStatus | undefined;
  readonly statistics: mesos.ResourceStatistics | undefined;
}

/** One container per executor, plus the nested ones of group tasks if requested. */
export async function shownContainers(
  view: AgentView,
  { withNested }: { readonly withNested: boolean },
): Promise<readonly ShownContainer[]> {
  const shown = liveExecutors(view).flatMap((executor) => {
    if (!isSeen(view, executor.frameworkId, executor.info.command?.user)) return [];
    const own = executorContainer(view, executor);
    return withNested ? [own, ...nestedContainers(view, executor)] : [own];
  });
  return await Promise.all(shown);
}

function isSeen(
  { state, sees }: AgentView,
  frameworkId: FrameworkId,
  user: string | undefined,
): boolean {
  if (sees === undefined) return true;
  const framework = frameworkOf(state, frameworkId);
  return sees({ type: "VIEW_CONTAINER", user: user || framework.user, owner: framework.principal });
}

export async function getContainers(
  view: AgentView,
  call: agent.CallGetContainers,
): Promise<agent.ResponseGetContainers | undefined> {
  const containers = await shownContainers(view, { withNested: call.show_nested ?? false });
  const ofClients = await clientContainers(view, call);
  // Mesos omits the field if there are no containers.
  if (containers.length + ofClients.length === 0) return undefined;
  const ofTasks = containers.map(({ executor, id, status, statistics }) => ({
    framework_id: { value: executor.frameworkId },
    executor_id: executor.info.executor_id,
    executor_name: executor.info.name ?? "",
    container_id: id,
    ...(status !== undefined && { container_status: status }),
    ...(statistics !== undefined && { resource_statistics: statistics }),
  }));
  return { containers: [...ofTasks, ...ofClients] };
}

/** The standalone and nested containers that clients launched. */
async function clientContainers(
  view: AgentView,
  { show_nested = false, show_standalone = false }: agent.CallGetContainers,
): Promise<readonly agent.ResponseGetContainersContainer[]> {
  const { containers, containerizer, sees } = view;
  const shown = containers
    .alive()
    .filter(({ chain }) => (chain.length > 1 ? show_nested : show_standalone))
    .filter(({ chain }) => {
      const around = containers.taskAround(chain);
      if (around === undefined) return sees?.({ type: "VIEW_STANDALONE_CONTAINER" }) !== false;
      return isSeen(view, around.frameworkId, namedUser(around));
    });
  return await Promise.all(
    shown.map(async ({ id, chain }) => {
      const used = await containerizer.usage(id);
      const container_id = messageOf(chain);
      const outer = containers.taskAround(chain);
      return {
        ...(outer !== undefined && {
          framework_id: { value: outer.frameworkId },
          executor_id: { value: outer.executorId },
        }),
        container_id,
        container_status: { container_id },
        ...(used.ok && { resource_statistics: used.value }),
      };
    }),
  );
}

/** A group's executor has no process, so its usage is the sum of its tasks'. */
async function executorContainer(
  view: AgentView,
  executor: ShownExecutor,
): Promise<ShownContainer> {
  const id = { value: executor.containerId };
  const custom = customExecutor(view.state, executor.containerId);
  if (custom !== undefined) return await customContainer(view, executor, custom);
  const [first] = executor.tasks;
  const isCommand = first !== undefined && first.run.parentId === undefined;
  const used = await Promise.all(executor.tasks.map(({ run }) => usage(view, run)));
  const [network_infos] = executor.tasks.flatMap(({ run }) =>
    run.networks && !hasOwnNetwork(containerOf(view.state, run))
      ? [cniNetworks(view.state, run)]
      : [],
  );
  const shared = { container_id: id, ...(network_infos && { network_infos }) };
  const status = isCommand ? statusOf(first.run) : shared;
  return { executor, id, status, statistics: sum(used.flatMap((each) => each ?? [])) };
}

/** A custom executor's container includes its tasks. */
async function customContainer(
  { state, containerizer }: AgentView,
  executor: ShownExecutor,
  row: CustomExecutorRow,
): Promise<ShownContainer> {
  const { containerId, pid } = row;
  const id = { value: containerId };
  const used = pid === undefined ? undefined : await containerizer.usage(containerId);
  const network_infos = cniNetworks(state, row) ?? [
    { ip_addresses: [{ ip_address: state.facts.ip }] },
  ];
  const status = {
    container_id: id,
    ...(pid !== undefined && { network_infos, executor_pid: pid }),
  };
  if (used?.ok !== true) return { executor, id, status, statistics: undefined };
  const tasks = executor.tasks.map(({ run }) => decodeStored("mesos.v1.TaskInfo", run.info));
  const resources = [executor.info, ...tasks].flatMap((each) => each.resources ?? []);
  return { executor, id, status, statistics: withAllocation(used.value, { resources }) };
}

function nestedContainers(
  view: AgentView,
  executor: ShownExecutor,
): readonly Promise<ShownContainer>[] {
  return executor.tasks.flatMap(({ run }) => {
    if (run.parentId === undefined || !mayHaveContainer(run)) return [];
    const id = { value: run.containerId, parent: { value: run.parentId } };
    const asked = usage(view, run);
    return [asked.then((statistics) => ({ executor, id, status: statusOf(run), statistics }))];
  });
}

type Run = ShownExecutor["tasks"][number]["run"];

/** The container status in the task's latest update. */
function statusOf({ status }: Run): mesos.ContainerStatus | undefined {
  if (status === undefined) return undefined;
  return decodeStored("mesos.v1.TaskStatus", status).container_status;
}

/** Undefined if the container is missing or just ending. */
async function usage(view: AgentView, run: Run): Promise<mesos.ResourceStatistics | undefined> {
  if (!mayHaveContainer(run)) return undefined;
  const used = await view.containerizer.usage(run.containerId);
  if (!used.ok) return undefined;
  return withAllocation(used.value, decodeStored("mesos.v1.TaskInfo", run.info));
}

/** Sums every figure and keeps the latest timestamp. */
function sum(all: readonly mesos.ResourceStatistics[]): mesos.ResourceStatistics | undefined {
  const [first, ...rest] = all;
  if (first === undefined || rest.length === 0) return first;
  const figures = new Map<string, unknown>();
  for (const [name, value] of all.flatMap((each) => Object.entries(each))) {
    const before = figures.get(name);
    if (typeof value === "bigint") figures.set(name, value + BigInt(Number(before ?? 0)));
    if (typeof value === "number") figures.set(name, value + Number(before ?? 0));
  }
  const timestamp = Math.max(...all.map((each) => each.timestamp));
  return { ...Object.fromEntries(figures), timestamp };
}
