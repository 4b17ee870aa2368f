/** How messages name a volume and its machine. */

import type { Volume } from "../../protocol/services/volumes.ts";

export function hostOf({ hostname, agent_id }: Volume): string {
  return hostname ?? agent_id;
}

export function described(volume: Volume): string {
  return `volume ${volume.name} of ${volume.service} on ${hostOf(volume)}`;
}
