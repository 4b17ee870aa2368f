/** Gives a service back the volumes that it lost through a rollback or an import. */

import { isTenant } from "../../../../api/identity.ts";
import { isResident, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import type { Fleet } from "../instances/fleet.ts";
import { isWaiting } from "../instances/instance-facts.ts";
import { hasVolumes, memberInId } from "../instances/instances.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { definitionOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { holdUntilMs } from "./agent-sync.ts";
import { forgetFailures } from "./replacing.ts";
import type { StrayRow } from "./rows.ts";
import { attach, volumeSizesOf } from "./volumes.ts";

/** The detached volumes that new instances of the definition start on. */
export function keptVolumesOf(
  state: State,
  { spec, author, owner }: Pick<Definition, "spec" | "author" | "owner">,
): readonly StrayRow[] {
  const paths = volumeSizesOf(spec).map(({ path }) => path);
  return straysOf(state, spec.id).filter(
    (it) =>
      it.isKept &&
      it.role === spec.role &&
      it.volumes?.some(({ path }) => paths.includes(path)) &&
      (!isTenant(author) || it.owned?.owner === owner),
  );
}

/** Orphaned volumes without a record, which new instances adopt when an offer shows them. */
export function adoptableVolumesOf(state: State, spec: RunSpec): readonly StrayRow[] {
  if (!isResident(spec)) return [];
  return straysOf(state, spec.id).filter(
    ({ id, isKept, role, volumes = [] }) =>
      !isKept &&
      role === spec.role &&
      state.cold.abandoned.get(id) === undefined &&
      volumeSizesOf(spec).every(({ path }) => volumes.some((it) => it.path === path)),
  );
}

export function reuseKeptVolumes(turn: Turn, { definition, pending }: Fleet): void {
  const { state } = turn;
  const { spec, id, version } = definition;
  if (!state.index.straysOfService.has(id) || holdUntilMs(state) !== undefined) return;
  const blanks = pending.filter((it) => isWaiting(it) && !hasVolumes(it) && it.version === version);
  for (const blank of blanks) {
    const kept = keptVolumesOf(state, definition).find(
      (it) =>
        (blank.member === undefined || blank.member === memberInId(it.id)) &&
        (!spec.rimrock.everyAgent || blank.site?.agentId === it.agentId),
    );
    if (kept) takeOver(turn, blank, kept);
  }
}

export function takeOver(turn: Turn, replaced: InstanceRow, volumes: StrayRow): void {
  const { state } = turn;
  attach(turn, volumes, { service: definitionOf(state, replaced), replaced });
  forgetFailures(turn, volumes.serviceId);
}
