/**
 * Old versions of services and groups. A change stores only what it touches; the tree of an old
 * version is each member's last entry up to that version.
 */

import type { Identity } from "../../../../api/identity.ts";
import type { ColdTable } from "../../../core/contract.ts";
import { maySee } from "../../../core/rights.ts";
import { withCurrentBackup } from "../../model/backup.ts";
import { ROOT } from "../../model/ids.ts";
import { removeGroup, type TreeChange } from "../../model/tree.ts";
import type { Definition, Version, VersionedGroup } from "../rows.ts";
import { EMPTY_ROOT, ownedOf, treeOf } from "../selectors.ts";
import type { State } from "../state.ts";

export const VERSIONS_KEPT = 50;
/** More than any one id has. */
export const ALL_VERSIONS = 10_000;
/** Sorts after every version. */
const LAST = "~";

export type VersionTable<Value> = ColdTable<Value | "DELETED">;

/** Newest first. A service that was deleted and created again starts afresh. */
export function versionsOf(state: State, { id, createdAt }: Definition): readonly Version[] {
  return storedVersions(state.cold.definitions, id).filter((version) => version >= createdAt);
}

export function findVersion(
  state: State,
  { id, createdAt }: Definition,
  version: Version,
): Definition | undefined {
  const stored = state.cold.definitions.get(`${id} ${version}`);
  return stored === "DELETED" || version < createdAt ? undefined : stored;
}

/** Newest first. */
export function groupVersionsOf(state: State, id: string): readonly Version[] {
  const versions: Version[] = [];
  const range = { prefix: `${id} `, order: "DESCENDING", limit: VERSIONS_KEPT } as const;
  for (const [, group] of state.cold.groups.entries(range)) {
    if (group === "DELETED") break;
    versions.push(group.version);
  }
  return id === ROOT && versions.length === 0 ? [EMPTY_ROOT.version] : versions;
}

export interface PastTree {
  readonly group: VersionedGroup;
  /** Both at any depth below `group`. */
  readonly groups: readonly VersionedGroup[];
  readonly services: readonly Definition[];
}

export function groupAt(
  state: State,
  caller: Identity,
  wanted: { readonly id: string; readonly version: Version },
): PastTree | undefined {
  const past = pastTree(state, wanted.id, wanted.version);
  return past && { ...past, services: past.services.filter((it) => maySee(caller, ownedOf(it))) };
}

/** The change that brings a group's old version back, and removes what was added since. */
export function groupRollBack(state: State, id: string, version: Version): TreeChange | undefined {
  const past = pastTree(state, id, version);
  if (past === undefined) return undefined;
  const groups = [past.group, ...past.groups].map(({ version: _, ...group }) => group);
  const keptSpecs = new Set(past.services.map((service) => service.id));
  const keptGroups = new Set(groups.map((group) => group.id));
  const { removedSpecs, removedGroups } = removeGroup(id, treeOf(state));
  return {
    specs: past.services.map(({ spec }) =>
      withCurrentBackup(spec, state.services.get(spec.id)?.spec),
    ),
    groups,
    removedSpecs: removedSpecs.filter((each) => !keptSpecs.has(each)),
    removedGroups: removedGroups.filter((each) => !keptGroups.has(each)),
  };
}

/** What an id stood for just before a version. */
export function entryBefore<Value>(
  table: VersionTable<Value>,
  id: string,
  version: Version,
): Value | undefined {
  const after = `${id} ${version}`;
  const value = table.entries({ prefix: `${id} `, after, order: "DESCENDING", limit: 1 })[0]?.[1];
  return value === "DELETED" ? undefined : value;
}

/** Newest first, with deletions. */
export function storedVersions(
  table: ColdTable<unknown>,
  id: string,
  limit: number = VERSIONS_KEPT,
): readonly Version[] {
  const prefix = `${id} `;
  return table.keys({ prefix, order: "DESCENDING", limit }).map((key) => key.slice(prefix.length));
}

export function dropVersions(
  table: ColdTable<unknown>,
  id: string,
  isDropped: (version: Version) => boolean,
): readonly Version[] {
  const dropped = storedVersions(table, id, ALL_VERSIONS).filter(isDropped);
  for (const version of dropped) table.delete(`${id} ${version}`);
  return dropped;
}

function pastTree(state: State, id: string, version: Version): PastTree | undefined {
  if (!groupVersionsOf(state, id).includes(version)) return undefined;
  const { groups, definitions } = state.cold;
  const bound = `${version}${LAST}`;
  return {
    group: entryBefore<VersionedGroup>(groups, id, bound) ?? EMPTY_ROOT,
    groups: entriesBelow<VersionedGroup>(groups, id, bound),
    services: entriesBelow<Definition>(definitions, id, bound),
  };
}

function entriesBelow<Value>(table: VersionTable<Value>, groupId: string, bound: Version): Value[] {
  const prefix = groupId === ROOT ? ROOT : `${groupId}/`;
  const values: Value[] = [];
  for (let id = groupId; ;) {
    const [key] = table.keys({ prefix, after: `${id} ${LAST}`, limit: 1 });
    if (key === undefined) return values;
    id = key.slice(0, key.indexOf(" "));
    const value = entryBefore(table, id, bound);
    if (value !== undefined) values.push(value);
  }
}
