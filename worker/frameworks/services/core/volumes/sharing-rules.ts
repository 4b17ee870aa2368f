/** Which services may mount a shared volume together. */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import { type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { mayChange } from "../../../core/rights.ts";
import { parentOf, ROOT } from "../../model/ids.ts";
import type { TreeChange } from "../../model/tree.ts";
import { ownedOfStray } from "../facts/copies.ts";
import {
  exclusiveNames,
  findShared,
  servicesMounting,
  siblingsOf,
  usersOf,
  writtenNames,
} from "../facts/shared-volumes.ts";
import type { Definition } from "../rows.ts";
import { definitionAt, lockOf, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** A message, if the service names a volume whose data the caller may not use. */
export function sharingRefusal(state: State, caller: Identity, spec: RunSpec): string | undefined {
  const rows = sharedVolumesOf(spec).flatMap(({ name }) => findShared(state, spec, name) ?? []);
  const kept = rows.filter(({ pending }) => !pending);
  const isNew = kept.some((it) => !usersOf(state, it).some(({ id }) => id === spec.id));
  if (isNew && new Set(kept.map(({ agentId }) => agentId)).size > 1)
    return `${spec.id} mounts shared volumes on different agents. Bring them together with: rimrock volume move`;
  const foreign = sharedVolumesOf(spec).find(({ name }) => {
    const row = findShared(state, spec, name);
    const scopes = row
      ? [ownedOfStray(state, row)]
      : servicesMounting(state, spec, name).map(ownedOf);
    return !scopes.every((owned) => mayChange(caller, owned));
  });
  return (
    foreign &&
    `Not authorized to mount the shared volume '${foreign.name}' of ${parentOf(spec.id)}, which belongs to another user.`
  );
}

/** Also for an operator, who would not expect a tenant to have the files of a new database. */
export function tenantVolumeRefusal(
  state: State,
  { spec, owner }: Pick<Definition, "spec" | "owner">,
): string | undefined {
  const isForeign = (name: string): boolean => {
    const row = findShared(state, spec, name);
    if (row?.isOfTenant && row.owned?.owner !== owner) return true;
    return servicesMounting(state, spec, name).some(
      (it) => isTenant(it.author) && it.owner !== owner,
    );
  };
  const name = addedNames(state, spec).find(isForeign);
  return (
    name &&
    `${spec.id} would share the volume '${name}' of ${parentOf(spec.id)} with another user. Use another name, or a project or team of your own.`
  );
}

/**
 * Two at-most-one services that write to one volume are usually two databases whose files were
 * copied from one example. Only a group's own file can show that it is meant.
 */
export function secondWriterRefusal(state: State, change: TreeChange): string | undefined {
  const writers = change.specs.filter((spec) => exclusiveNames(spec).length > 0);
  const changed = new Set([...change.specs.map(({ id }) => id), ...change.removedSpecs]);
  for (const spec of writers) {
    const stored = state.services.get(spec.id)?.spec;
    const added = exclusiveNames(spec).filter(
      (it) => !stored || !writtenNames(stored).includes(it),
    );
    if (added.length === 0) continue;
    const others = [
      ...siblingsOf(state, spec).flatMap((it) =>
        changed.has(it.id) ? [] : possibleSpecs(state, it),
      ),
      ...(parentOf(spec.id) === ROOT ? writers.filter((it) => isSibling(it, spec)) : []),
    ];
    for (const name of added) {
      const other = others.find((it) => exclusiveNames(it).includes(name));
      if (other)
        return (
          `${spec.id} and ${other.id} would both write to the shared volume '${name}', but each runs as a single copy, as a database does. ` +
          "Give the volume another name, mount it read-only, or delete the other service. To share it on purpose, apply both in the file of a named project."
        );
    }
  }
  return undefined;
}

function isSibling(a: RunSpec, b: RunSpec): boolean {
  return a.id !== b.id && a.role === b.role && parentOf(a.id) === parentOf(b.id);
}

/** The shared volumes that the stored definition does not mount. */
export function addedNames(state: State, spec: RunSpec): readonly string[] {
  const stored = state.services.get(spec.id)?.spec;
  return namesIn(spec).filter((name) => !stored || !namesIn(stored).includes(name));
}

function namesIn(spec: RunSpec): readonly string[] {
  return [...new Set(sharedVolumesOf(spec).map(({ name }) => name))];
}

/** A deployment in progress may still roll back. */
export function possibleSpecs(state: State, { id, spec }: Definition): readonly RunSpec[] {
  const proved = lockOf(state, id) && state.targets.get(id)?.provedVersion;
  return proved ? [spec, definitionAt(state, id, proved).spec] : [spec];
}
