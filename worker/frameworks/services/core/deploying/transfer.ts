/** Gives services another owner. That is not a new version, so nothing is deployed. */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import { err, ok } from "../../../../std/result.ts";
import { mayChange } from "../../../core/rights.ts";
import { parentOf } from "../../model/ids.ts";
import { isInProject } from "../../model/project.ts";
import type { Command, Reply } from "../commands.ts";
import { allStandalone, isShared } from "../facts/copies.ts";
import { lockOf, ownedOf, servicesBelow } from "../selectors.ts";
import type { Turn } from "../turn.ts";
import { changeOwner } from "../volume-store/transitions.ts";

export function transfer(
  { state }: Turn,
  caller: Identity,
  { id, owner }: Extract<Command, { type: "TRANSFER" }>,
): Reply {
  const single = state.services.get(id);
  const services = single ? [single] : servicesBelow(state, id);
  if (isTenant(caller) || !services.every((it) => mayChange(caller, ownedOf(it))))
    return err({ code: "FORBIDDEN", reason: "Only an operator can transfer services." });
  if (single && isInProject(single.spec)) {
    const reason = `${id} may share volumes and a network with the other services of ${parentOf(id)}. Transfer that group instead.`;
    return err({ code: "FORBIDDEN", reason });
  }
  // A deployment remembers the owners, and its rollback would bring them back.
  if (services.some((it) => lockOf(state, it.id))) return err({ code: "TRANSFER_LOCKED", id });
  for (const { seq, ...before } of services) {
    const after = { ...before, owner };
    state.services.put({ ...after, seq });
    state.cold.definitions.put(`${after.id} ${after.version}`, after);
  }
  const isIncluded = (each: string): boolean => `${each}/`.startsWith(`${id}/`);
  for (const group of state.groups.rows())
    if (isIncluded(group.id)) state.groups.put({ ...group, owner });
  for (const volume of allStandalone(state))
    if (isIncluded(isShared(volume) ? volume.groupId : volume.serviceId))
      changeOwner(state, volume, owner);
  return ok({});
}
