/**
 * Keeps each principal's old versions within its share of the disk. Refusing a change would not
 * help, because nobody can delete a version; so the principal's oldest ones are dropped.
 */

import type { Holder } from "../../../../api/totals.ts";
import { textHash } from "../../../../std/text-hash.ts";
import { ancestorsOf } from "../../model/ids.ts";
import type { Definition, GroupRow, OldVersion, Version } from "../rows.ts";
import { instancesOfService, lockOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { dropUnlisted } from "./history.ts";
import { deleteVersion } from "./version-numbers.ts";
import {
  ALL_VERSIONS,
  dropVersions,
  findVersion,
  storedVersions,
  VERSIONS_KEPT,
} from "./versions.ts";

/** For the keys of a version, and its entry in the history of deployments. */
const OVERHEAD_BYTES = 1_000;
const PAGE = 100;

/** Call it when `replacedAt` changes or deletes the service. */
export function noteOldService(state: State, old: Definition, replacedAt: Version): void {
  note(state, old, { kind: "SERVICE", replacedAt, bytes: JSON.stringify(old).length });
}

/** Each change below a group has stored a copy of it. */
export function noteOldGroup(state: State, old: GroupRow, replacedAt: Version): void {
  const bytes = VERSIONS_KEPT * JSON.stringify(old).length;
  note(state, old, { kind: "GROUP", replacedAt, bytes });
}

export function dropDefinition(state: State, id: string, version: Version): void {
  const stored = state.cold.definitions.get(`${id} ${version}`);
  deleteVersion(state, id, version);
  if (stored !== undefined && stored !== "DELETED") forget(state, stored.owner, keyOf(stored));
}

/** For a change of owner: each version of the service then counts against the new one's share. */
export function rewriteVersions(
  state: State,
  service: Definition,
  change: (stored: Definition) => Definition,
): void {
  const { definitions, oldVersions } = state.cold;
  for (const version of storedVersions(definitions, service.id, ALL_VERSIONS)) {
    const before = findVersion(state, service, version);
    if (before === undefined) continue;
    const [after, old] = [change(before), oldVersions.get(keyOf(before))];
    definitions.put(`${service.id} ${version}`, after);
    state.recent.delete(`${service.id} ${version}`);
    forget(state, before.owner, keyOf(before));
    if (old) noteOldService(state, after, old.replacedAt);
  }
}

/** The versions that a target or an instance names. */
export function versionsInUse(state: State, id: string): ReadonlySet<Version | undefined> {
  const target = state.targets.get(id);
  const launched = instancesOfService(state, id).map(({ version }) => version);
  return new Set([target?.version, target?.provedVersion, ...launched]);
}

export function trimOldVersions(state: State, owner: Holder): void {
  const tally = state.index.usage.holdings.tally("oldVersionBytes");
  const isOver = (): boolean => tally.refusal(owner, 1) !== undefined;
  let after: string | undefined;
  while (isOver()) {
    const page = state.cold.oldVersions.entries({ prefix: prefixOf(owner), after, limit: PAGE });
    if (page.length === 0) return;
    for (const [key, old] of page) {
      after = key;
      if (old.owner !== owner || isNeeded(state, old) || !isOver()) continue;
      drop(state, old);
      forget(state, owner, key);
    }
  }
}

/** A running deployment may be rolled back to the version before it. */
function isNeeded(state: State, { kind, id, version, replacedAt }: OldVersion): boolean {
  if (kind === "GROUP") return state.deployments.rows().some((it) => it.version === replacedAt);
  const lock = lockOf(state, id);
  return (
    (lock !== undefined && lock.version <= replacedAt) || versionsInUse(state, id).has(version)
  );
}

function drop(state: State, { kind, id, version, replacedAt }: OldVersion): void {
  const { definitions, groups, deletions, historyKeys } = state.cold;
  const table = kind === "SERVICE" ? definitions : groups;
  const isEarlier = (each: Version): boolean => each < replacedAt;
  if (kind === "SERVICE") deleteVersion(state, id, version);
  else dropVersions(groups, id, isEarlier);
  // A group that returned to a version without this member would delete it.
  for (const above of ancestorsOf(id)) dropVersions(groups, above, isEarlier);
  const [oldest] = table.keys({ prefix: `${id} `, limit: 1 });
  const isGone = oldest === `${id} ${replacedAt}` && table.get(oldest) === "DELETED";
  if (isGone) {
    table.delete(oldest);
    deletions.delete(`${replacedAt} ${id}`);
  }
  const isPast = (each: Version): boolean => (isGone ? each <= replacedAt : each === version);
  dropUnlisted(state, dropVersions(historyKeys, id, isPast));
}

type Named = Pick<OldVersion, "id" | "version" | "owner">;

function note(state: State, named: Named, facts: Omit<OldVersion, keyof Named>): void {
  const { id, version, owner } = named;
  const bytes = facts.bytes + OVERHEAD_BYTES;
  state.cold.oldVersions.put(keyOf(named), { ...facts, id, version, owner, bytes });
  count(state, owner, bytes);
}

/** Versions from before this list existed are not in it. */
function forget(state: State, owner: Holder, key: string): void {
  const old = state.cold.oldVersions.get(key);
  if (old === undefined) return;
  state.cold.oldVersions.delete(key);
  count(state, owner, -old.bytes);
}

function count({ versionUsage, tables }: State, owner: Holder, added: number): void {
  const row = versionUsage.get(owner ?? "") ?? { seq: tables.newSeq(), owner, bytes: 0 };
  if (row.bytes + added === 0) versionUsage.delete(owner ?? "");
  else versionUsage.put({ ...row, bytes: row.bytes + added });
}

function keyOf({ owner, version, id }: Named): string {
  return `${prefixOf(owner)}${version} ${id}`;
}

/** Keys are ASCII, and a principal's name need not be. */
function prefixOf(owner: Holder): string {
  return `${textHash(owner ?? "")} `;
}
