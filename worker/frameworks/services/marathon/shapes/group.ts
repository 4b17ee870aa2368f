/** A group with the members that the parameter `embed` asks for. */

import type { VersionedGroup } from "../../core/rows.ts";
import { parentOf } from "../../model/ids.ts";
import { lazyList, lazyRecord } from "../lazy-json.ts";
import { type AppView, appJson } from "./app.ts";
import { type Kind, kindOf } from "./definition.ts";
import { podStatusJson } from "./pod.ts";
import type { ServiceSnapshot } from "./snapshot.ts";

interface TreeSnapshot {
  readonly group: VersionedGroup;
  /** Both at any depth below `group`. */
  readonly groups: readonly VersionedGroup[];
  readonly services: readonly ServiceSnapshot[];
}

export function groupJson(tree: TreeSnapshot, view: AppView): unknown {
  const groups = byParent(tree.groups, ({ id }) => id);
  const services = byParent(tree.services, ({ definition }) => definition.id);
  const embedded = (name: string, list: unknown) =>
    view.embeds.has(`group.${name}`) && { [name]: list };
  const show = ({ id, dependencies, enforceRole, version }: VersionedGroup): unknown => {
    const members = (kind: Kind) =>
      (services.get(id) ?? []).filter(({ definition }) => kindOf(definition) === kind);
    const apps = lazyList(members("App"), (app) => appJson(app, view));
    const pods = lazyList(members("Pod"), (pod) => podStatusJson(pod, view.nowMs));
    return lazyRecord({
      id,
      dependencies,
      // python-marathon 0.13 fails on this field.
      ...(enforceRole && { enforceRole }),
      version,
      ...embedded("apps", apps),
      ...embedded("pods", pods),
      ...embedded("groups", lazyList(groups.get(id) ?? [], show)),
    });
  };
  return show(tree.group);
}

function byParent<Member>(members: readonly Member[], idOf: (member: Member) => string) {
  const lists = new Map<string, Member[]>();
  for (const member of members) {
    const parent = parentOf(idOf(member));
    const list = lists.get(parent) ?? [];
    list.push(member);
    lists.set(parent, list);
  }
  return lists;
}
