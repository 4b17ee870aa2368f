/** The tree of groups and services, as far as reading a definition needs it. */

import type { Group } from "../../../protocol/services/group.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Dialect } from "../../task/schema.ts";
import { parentOf, ROOT } from "./ids.ts";
import type { Place } from "./mounts.ts";

export interface Tree {
  spec(id: string): RunSpec | undefined;
  group(id: string): Group | undefined;
  /** The ids of the services and groups directly below a group. */
  children(groupId: string): Iterable<string>;
  hasServicePort(port: number): boolean;
  /** All service ports below this one are in use. */
  readonly firstFreePort?: number;
}

export interface Reading {
  readonly dialect: Dialect;
  /** It may take away a volume that an update has added. The data is kept. */
  readonly isRollBack?: boolean;
  readonly tree: Tree;
  /** For a service that names no role, outside a group that enforces one. */
  readonly defaultRole: string;
  /** The hostname at which the caller has reached the cluster. */
  readonly clusterHost?: string;
  /** The count to resume, if a rename took the data that the service stops mounting. */
  resumedCount?(id: string, mounts: readonly Place[]): number | undefined;
  /** The name of a volume of the service at that path, unless none has data. */
  volumeWithData?(id: string, path: string): string | undefined;
  /** Collects warnings, by service, about what was sent but is not stored. */
  readonly dropped?: Map<string, readonly string[]> | undefined;
}

/** `specs` may hold definitions that equal the stored ones. */
export interface TreeChange {
  readonly specs: readonly RunSpec[];
  readonly groups: readonly Group[];
  readonly removedSpecs: readonly string[];
  readonly removedGroups: readonly string[];
}

export const NO_CHANGE: TreeChange = { specs: [], groups: [], removedSpecs: [], removedGroups: [] };

/** A view of the tree after a change. It knows only the service ports from before. */
export function changedTree(tree: Tree, change: TreeChange): Tree {
  const specs = new Map(change.specs.map((spec) => [spec.id, spec]));
  const groups = new Map(change.groups.map((group) => [group.id, group]));
  const removed = new Set([...change.removedSpecs, ...change.removedGroups]);
  const added = new Map<string, Set<string>>();
  for (const id of [...specs.keys(), ...groups.keys()]) {
    if (id !== ROOT)
      added.set(parentOf(id), (added.get(parentOf(id)) ?? new Set<string>()).add(id));
  }
  return {
    spec: (id) => specs.get(id) ?? (removed.has(id) ? undefined : tree.spec(id)),
    group: (id) => groups.get(id) ?? (removed.has(id) ? undefined : tree.group(id)),
    children(groupId) {
      const kept = [...tree.children(groupId)].filter((id) => !removed.has(id));
      return new Set([...kept, ...(added.get(groupId) ?? [])]);
    },
    hasServicePort: (port) => tree.hasServicePort(port),
  };
}

/** The ids of all services and groups below a group. */
export function* idsBelow(groupId: string, tree: Tree): Iterable<string> {
  for (const id of tree.children(groupId)) {
    yield id;
    if (tree.group(id) !== undefined) yield* idsBelow(id, tree);
  }
}

export function specsBelow(groupId: string, tree: Tree): RunSpec[] {
  return [...idsBelow(groupId, tree)].flatMap((id) => tree.spec(id) ?? []);
}

/** The root itself stays. */
export function removeGroup(id: string, tree: Tree): TreeChange {
  const ids = [...(id === ROOT ? [] : [id]), ...idsBelow(id, tree)];
  return {
    ...NO_CHANGE,
    removedSpecs: ids.filter((each) => tree.spec(each) !== undefined),
    removedGroups: ids.filter((each) => tree.group(each) !== undefined),
  };
}
