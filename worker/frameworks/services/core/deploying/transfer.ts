/** Gives services another owner. That is not a new version, so nothing is deployed. */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import { err, ok } from "../../../../std/result.ts";
import { mayChange, mayWrite, seesAll } from "../../../core/rights.ts";
import { parentOf, ROOT } from "../../model/ids.ts";
import { sourceIdOf } from "../../model/pool.ts";
import { isInProject } from "../../model/project.ts";
import { beforeIdOf } from "../../model/steps.ts";
import type { Command, Reply } from "../commands.ts";
import { allStandalone, isShared } from "../facts/copies.ts";
import type { Definition, ServiceRow } from "../rows.ts";
import { lockOf, ownedOf, servicesBelow } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { changeOwner } from "../volume-store/transitions.ts";
import { rewriteVersions } from "./old-versions.ts";

export const ONLY_OPERATORS = "Only an operator who can see all services can transfer them.";

/** A group may have volumes of deleted services that access lists hide from the caller. */
export function mayTransfer(caller: Identity): boolean {
  return !isTenant(caller) && mayWrite(caller) && seesAll(caller);
}

/** The services of a group, or one service with its `before` step. */
export function servicesToTransfer(state: State, id: string): readonly ServiceRow[] {
  if (!state.services.has(id)) return servicesBelow(state, id);
  return [id, beforeIdOf(id)].flatMap((each) => state.services.get(each) ?? []);
}

export function transfer(
  { state }: Turn,
  caller: Identity,
  { id, owner }: Extract<Command, { type: "TRANSFER" }>,
): Reply {
  const single = state.services.get(id);
  const services = servicesToTransfer(state, id);
  if (!mayTransfer(caller) || !services.every((it) => mayChange(caller, ownedOf(it))))
    return err({ code: "FORBIDDEN", reason: ONLY_OPERATORS });
  if (single && isInProject(single.spec)) {
    const advice =
      parentOf(id) === ROOT ? "It cannot be transferred" : "Transfer that project instead";
    const reason = `${id} may share volumes and a network with the other services of ${parentOf(id)}. ${advice}.`;
    return err({ code: "FORBIDDEN", reason });
  }
  // A deployment remembers the owners, and its rollback would bring them back.
  if (services.some((it) => lockOf(state, it.id))) return err({ code: "TRANSFER_LOCKED", id });
  const isIncluded = (each: string): boolean => `${each}/`.startsWith(`${id}/`);
  const handOver = <D extends Definition>(it: D): D => {
    // A pool's demand command stays authorized if its source changes hands with it.
    const grant = isIncluded(sourceIdOf(it.spec) ?? ROOT) && it.demandGrant;
    return { ...it, owner, ...(grant && { demandGrant: { ...grant, owner } }) };
  };
  for (const service of services) {
    state.services.put(handOver(service));
    // An instance may run an older version, whose owner its volumes would get when they are kept.
    rewriteVersions(state, service, handOver);
  }
  for (const group of state.groups.rows())
    if (isIncluded(group.id)) state.groups.put({ ...group, owner });
  for (const volume of allStandalone(state))
    if (isIncluded(isShared(volume) ? volume.groupId : volume.serviceId))
      changeOwner(state, volume, owner);
  return ok({});
}
