/**
 * The messages in which the services framework and an agent exchange their records of which copy
 * of a volume is current (decision 38). They travel as framework and executor messages.
 */

import type { VolumeSync } from "../rimrock/sharing.ts";
import { decodeJson, encodeJson } from "../wire/json.ts";
import { decodeUtf8, encodeUtf8 } from "../wire/utf8.ts";

/** The executor id of these messages. No real executor has a slash in its id. */
export const VOLUME_SYNC = "rimrock/volumes";

export function encodeVolumeSync(sync: VolumeSync): Uint8Array {
  return encodeUtf8(encodeJson("rimrock.sharing.VolumeSync", sync));
}

export function decodeVolumeSync(data: Uint8Array): VolumeSync | undefined {
  const decoded = decodeJson("rimrock.sharing.VolumeSync", decodeUtf8(data) ?? "");
  return decoded.ok ? decoded.value : undefined;
}
