/** The names that the commands for services and jobs print, as names of their tasks. */

import { parseTaskId } from "../../../../worker/protocol/jobs/framework.ts";
import type { ServiceInstance } from "../../../../worker/protocol/services/answers.ts";
import { dnsNameOf } from "../../../../worker/protocol/services/endpoints.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import { APP_TASK } from "../../../../worker/protocol/services/run-spec.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";

/** For `--help`. */
export const TASK_HELP = `TASK is a task ID, ID prefix or name, a service (/shop/web, or web), a job, or an instance as
"rimrock service show" lists it (1a2b3c4d, /shop/db/0). For a pod, append /CONTAINER.`;

const SERVICE_TASK = /^((.+)\.instance-([0-9a-f-]{36}))\.([^.]+)\.\d+$/;
const MEMBER_PATH = /^(?<service>.+?)\/(?<member>\d+)(?<container>\/[^/]+)?$/;
const MEMBER_HOST = /^(?<member>\d+)\.(?<service>.+\.mesos)$/;

/** How messages name a task: an instance as `/shop/web/1a2b3c4d`. Commands accept this name. */
export function taskLabel({ task_id }: Pick<mesos.Task, "task_id">): string {
  const parts = partsOf(task_id.value);
  if (parts === undefined) return task_id.value;
  const { service, instance, container } = parts;
  return `${service}/${instanceName({ id: instance })}${container === APP_TASK ? "" : `/${container}`}`;
}

/** The NAME column for people: `/shop/web` instead of `web.shop`. */
export function shownName({ id, name }: { readonly id: string; readonly name: string }): string {
  return workloadNamesOf({ task_id: { value: id } })[0] ?? name;
}

/** The names of the task's service or job. */
export function workloadNamesOf({ task_id }: Pick<mesos.Task, "task_id">): readonly string[] {
  const job = parseTaskId(task_id.value);
  if (job) return [job.name];
  const service = partsOf(task_id.value)?.service;
  return service === undefined ? [] : [service, service.slice(1), dnsNameOf(service)];
}

/** The task's service, if `word` names it as a whole or names one container of its pod. */
export function serviceNamed(
  task: mesos.Task,
  word: string,
): { readonly id: string; readonly container: string | undefined } | undefined {
  const parts = partsOf(task.task_id.value);
  if (parts === undefined) return undefined;
  const { service: id, container } = parts;
  const names = workloadNamesOf(task);
  if (names.includes(word) || (container === APP_TASK && task.name === word))
    return { id, container: undefined };
  return names.some((name) => `${name}/${container}` === word) ? { id, container } : undefined;
}

export function aliasesOf(task: mesos.Task): readonly string[] {
  const parts = partsOf(task.task_id.value);
  if (parts === undefined) return workloadNamesOf(task);
  const { service, instance, uuid, container } = parts;
  const short = instanceName({ id: instance });
  const paths = [`${service}/${short}`, `${service.slice(1)}/${short}`];
  const names = [...workloadNamesOf(task), ...paths, short, uuid, instance];
  return [...names, ...names.map((name) => `${name}/${container}`)];
}

/** Task ids lack the numbers of a set's members, so this replaces one with its instance's id. */
export async function withoutMember(
  operator: Operator,
  all: readonly mesos.Task[],
  word: string,
): Promise<string> {
  const {
    service,
    member,
    container = "",
  } = (MEMBER_PATH.exec(word) ?? MEMBER_HOST.exec(word))?.groups ?? {};
  if (service === undefined || all.some((task) => aliasesOf(task).includes(word))) return word;
  const task = all.findLast((each) => workloadNamesOf(each).includes(service));
  const id = task && partsOf(task.task_id.value)?.service;
  if (id === undefined) return word;
  const instances = await allPages<"instances", ServiceInstance>("instances", (page) =>
    operator.services.instances(id, page),
  );
  const found = instances.findLast((instance) => instance.member === Number(member));
  return found ? found.id + container : word;
}

export function partsOf(
  taskId: string,
): Record<"service" | "instance" | "uuid" | "container", string> | undefined {
  const [, instance = "", path, uuid = "", container = ""] = SERVICE_TASK.exec(taskId) ?? [];
  return path ? { service: `/${path.replaceAll("_", "/")}`, instance, uuid, container } : undefined;
}
