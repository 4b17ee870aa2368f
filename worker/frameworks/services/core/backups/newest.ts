/** The backup that advice about a lost volume names. */

import type { State } from "../state.ts";
import { seriesName } from "./rows.ts";

/** The newest backup known to have data. Earlier releases did not record its ID. */
export function newestGoodBackup(
  state: State,
  serviceId: string,
  member: number | undefined,
): { readonly id?: string | undefined; readonly atMs: number } | undefined {
  const last = state.backups.get(seriesName({ serviceId, member }))?.last;
  return last && { id: last.id, atMs: last.atMs };
}
