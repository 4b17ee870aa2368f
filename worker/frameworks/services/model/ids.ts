/** The ids of services and groups, which are paths, and the ids of their instances and tasks. */

import { dnsNameOf } from "../../../protocol/services/endpoints.ts";

export const ROOT = "/";

/** `web`, `/web/` and `//web` are all `/web`. A path without a leading slash hangs below `base`. */
export function absoluteId(path: string, base: string = ROOT): string {
  const segments: string[] = [];
  for (const segment of segmentsOf(path.startsWith("/") ? path : `${base}/${path}`)) {
    if (segment === "..") segments.pop();
    else if (segment !== ".") segments.push(segment);
  }
  return `/${segments.join("/")}`;
}

export function segmentsOf(id: string): string[] {
  return id.split("/").filter((segment) => segment !== "");
}

/** The root is its own parent. */
export function parentOf(id: string): string {
  return id.slice(0, id.lastIndexOf("/")) || ROOT;
}

/** The groups above an id, from its parent to the root. */
export function ancestorsOf(id: string): string[] {
  const ancestors: string[] = [];
  for (let at = id; at !== ROOT; at = parentOf(at)) ancestors.push(parentOf(at));
  return ancestors;
}

export function isBelow(id: string, groupId: string): boolean {
  return groupId === ROOT ? id !== ROOT : id.startsWith(`${groupId}/`);
}

/** `/shop/web` gives `shop_web.instance-UUID`. */
export function instanceIdOf(specId: string, uuid: string): string {
  return `${segmentsOf(specId).join("_")}.instance-${uuid}`;
}

/** `name` is a TaskOutline's. `incarnation` counts the instance's launches from 1. */
export function taskIdOf(instanceId: string, name: string, incarnation: number): string {
  return `${instanceId}.${name}.${incarnation}`;
}

export interface TaskIdParts {
  readonly specId: string;
  readonly instanceId: string;
  /** An instance's id and the older forms of a task's id lack these. */
  readonly name: string | undefined;
  readonly incarnation: number | undefined;
}

const TASK_ID =
  /^(.+)\.(?:instance-|marathon-)?([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})(?:\.([^.]+))??(?:\.(\d+))?$/;

/** Also reads an instance's id, and the older forms `app.UUID` and `app.UUID.N`. */
export function parseTaskId(taskId: string): TaskIdParts | undefined {
  const [, path, uuid, name, count] = TASK_ID.exec(taskId) ?? [];
  if (path === undefined || uuid === undefined) return undefined;
  const specId = `/${path.replaceAll("_", "/")}`;
  const incarnation = count === undefined ? undefined : Number(count);
  return { specId, instanceId: instanceIdOf(specId, uuid), name, incarnation };
}

/** The name in DNS of a set's member. */
export function memberName(specId: string, index: number): string {
  return `${index}.${dnsNameOf(specId)}`;
}
