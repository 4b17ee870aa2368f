/**
 * Numbers the versions of a service: 1, 2, 3… A version that an earlier release stored has no
 * number of its own, and follows the version before it.
 */

import type { Definition, Version } from "../rows.ts";
import type { State } from "../state.ts";
import { ALL_VERSIONS, findVersion, storedVersions } from "./versions.ts";

/** Reads every stored version of the service. Oldest first. */
export function versionNumbers(state: State, service: Definition): ReadonlyMap<Version, number> {
  const versions = storedVersions(state.cold.definitions, service.id, ALL_VERSIONS);
  const numbers = new Map<Version, number>();
  let last = 0;
  for (const version of versions.toReversed()) {
    const stored = findVersion(state, service, version);
    if (stored === undefined) continue;
    last = stored.number ?? last + 1;
    numbers.set(version, last);
  }
  return numbers;
}

export function numberOf(state: State, definition: Definition): number {
  return definition.number ?? versionNumbers(state, definition).get(definition.version) ?? 1;
}

/** `before`: the current definition. `restored`: that of a deleted service which returns. */
export function nextNumber(
  state: State,
  { before, restored }: { readonly before?: Definition; readonly restored?: Definition },
): number {
  if (before) return numberOf(state, before) + 1;
  return Math.max(0, ...(restored ? versionNumbers(state, restored).values() : [])) + 1;
}

/** Deletes a version. The next one gets a number of its own, so that no number shifts. */
export function deleteVersion(state: State, id: string, version: Version): void {
  const { definitions } = state.cold;
  const key = `${id} ${version}`;
  const [, next] =
    definitions
      .entries({ prefix: `${id} `, after: key, limit: 2 })
      .find(([, stored]) => stored !== "DELETED") ?? [];
  if (typeof next === "object" && next.number === undefined)
    definitions.put(`${id} ${next.version}`, { ...next, number: numberOf(state, next) });
  definitions.delete(key);
}
