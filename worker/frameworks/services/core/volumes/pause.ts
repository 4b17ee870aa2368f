/**
 * While detached volumes are filled, the writers of the volumes that they will replace are paused.
 * A pause is a lease on the new rows, so the writers start again if the client dies.
 */

import { sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { parentOf } from "../../model/ids.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { sharedOfGroup } from "./shared-rows.ts";

export const PAUSE_MS = 60_000;

export function pausedUntilMs(state: State, instance: InstanceRow): number {
  if (state.strays.size + state.sharedVolumes.size === 0) return 0;
  const { id, serviceId, reservation } = instance;
  const { spec } = definitionOf(state, instance);
  const own = reservation ? straysOf(state, serviceId) : [];
  const shared = sharedVolumesOf(spec).flatMap(({ name }) =>
    sharedOfGroup(state, parentOf(serviceId)).filter(
      (it) => it.role === spec.role && it.name === name,
    ),
  );
  const rows = [...own.filter(({ pause }) => pause?.instanceId === id), ...shared];
  return Math.max(0, ...rows.map(({ pause }) => pause?.untilMs ?? 0));
}
