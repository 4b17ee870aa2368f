/** Hides what the task of a confidential service may have received from a `.env` file. */

import type * as mesos from "../v1/mesos.ts";

/** Stands for a hidden value. No definition with it is accepted. */
export const HIDDEN = "<hidden by Rimrock>";

type Shown = Pick<mesos.TaskInfo, "command" | "container" | "health_check" | "rimrock_terms">;

/** An earlier release marked no task, but gave only those with `plainEnvironment` no version. */
export function isConfidentialTask({ rimrock_terms: terms, command }: Shown): boolean {
  if (terms?.budget === undefined || terms.confidential !== undefined) return !!terms?.confidential;
  const has = (name: string) => command?.environment?.variables?.some((it) => it.name === name);
  return !!has("MARATHON_APP_ID") && !has("MARATHON_APP_VERSION");
}

/** The parts that the APIs of master and agent show. They are hidden from every caller. */
export function shownTaskInfo<Task extends Shown>(task: Task): Task {
  if (!isConfidentialTask(task)) return task;
  const { command, container, health_check: check } = task;
  const docker = container?.docker && {
    ...container.docker,
    parameters: container.docker.parameters?.map(hiddenParameter),
  };
  return {
    ...task,
    command: command && hiddenCommand(command),
    container: container && docker ? { ...container, docker } : container,
    health_check: check?.command ? { ...check, command: hiddenCommand(check.command) } : check,
  };
}

/** Of the options of `docker run`, these hold a command or a variable. */
export function hiddenParameter(parameter: mesos.Parameter): mesos.Parameter {
  const isHidden = ["entrypoint", "env", "health-cmd"].includes(parameter.key);
  return isHidden ? { ...parameter, value: HIDDEN } : parameter;
}

function hiddenCommand({ user, uris }: mesos.CommandInfo): mesos.CommandInfo {
  return { value: HIDDEN, user, uris: uris?.map((uri) => ({ ...uri, value: HIDDEN })) };
}
