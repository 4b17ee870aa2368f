/** Keeps a service out of another principal's project, whose members trust each other. */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { isOnPrivateNetwork, projectOf } from "../../../../protocol/tasks/networks.ts";
import { mayChange } from "../../../core/rights.ts";
import { parentOf } from "../../model/ids.ts";
import { instancesOfGroup, siblingsOf } from "../facts/shared-volumes.ts";
import type { Definition } from "../rows.ts";
import { definitionOf, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** Also for an operator, who would not expect a tenant's task beside a new database. */
export function foreignProjectRefusal(
  state: State,
  caller: Identity,
  { spec, owner }: Pick<Definition, "spec" | "owner">,
): string | undefined {
  const isMember = (it: RunSpec): boolean => isOnPrivateNetwork(it) && it.role === spec.role;
  const stored = state.services.get(spec.id);
  if (!isMember(spec) || (stored && isMember(stored.spec))) return undefined;
  // Instances outlive the change or deletion of their service.
  const live = instancesOfGroup(state, parentOf(spec.id)).map((it) => definitionOf(state, it));
  const isForeign = (it: Definition): boolean =>
    !mayChange(caller, ownedOf(it)) || (isTenant(it.author) && it.owner !== owner);
  const isShared =
    [...siblingsOf(state, spec), ...live].some((it) => isMember(it.spec) && isForeign(it)) ||
    state.peers
      .rows()
      .flatMap(({ members }) => members)
      .some(({ project, tenant }) => tenant && tenant !== owner && project === projectOf(spec));
  if (!isShared) return undefined;
  return `${spec.id} would share a private network with another user's tasks. Use a project or team of your own.`;
}
