/**
 * The label that makes a task of a built-in framework its author's own on an agent. Only the master
 * sets it, and it means nothing on the tasks of other frameworks.
 */

import type * as mesos from "../protocol/v1/mesos.ts";
import { builtInOfPrincipal } from "./built-ins.ts";

const AUTHOR_LABEL = "rimrock.author";

type Labelled = Pick<mesos.TaskInfo, "labels">;

/** Replaces the label on the operation's tasks and executors. Undefined removes it. */
export function withAuthorLabel<O extends mesos.OfferOperation>(
  operation: O,
  author: string | undefined,
): O {
  const labelled = <T extends Labelled>(info: T): T => {
    const labels = (info.labels?.labels ?? []).filter(({ key }) => key !== AUTHOR_LABEL);
    if (author !== undefined) labels.push({ key: AUTHOR_LABEL, value: author });
    return info.labels || labels.length > 0 ? { ...info, labels: { labels } } : info;
  };
  const ofTask = (task: mesos.TaskInfo) =>
    labelled(task.executor ? { ...task, executor: labelled(task.executor) } : task);
  const { launch, launch_group: group } = operation;
  return {
    ...operation,
    launch: launch && { task_infos: launch.task_infos?.map(ofTask) },
    launch_group: group && {
      executor: labelled(group.executor),
      task_group: { tasks: group.task_group.tasks?.map(ofTask) },
    },
  };
}

/** The principal that owns the sandbox of an executor or a command task. */
export function sandboxOwner(
  { principal }: mesos.FrameworkInfo,
  info: Labelled | undefined,
): string | undefined {
  const label =
    builtInOfPrincipal(principal) && info?.labels?.labels?.find(({ key }) => key === AUTHOR_LABEL);
  return label?.value ?? principal;
}
