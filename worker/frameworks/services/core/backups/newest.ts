/** The backup that advice about a lost volume names. */

import type { State } from "../state.ts";
import { seriesName } from "./rows.ts";

/** The newest backup known to have data. Earlier releases did not record its ID. */
export function newestGoodBackup(
  state: State,
  serviceId: string,
  member: number | undefined,
): { readonly id?: string | undefined; readonly atMs: number } | undefined {
  const { last, repository } = state.backups.get(seriesName({ serviceId, member })) ?? {};
  // A restore reads only the repository that the definition names now.
  if (repository !== state.services.get(serviceId)?.spec.rimrock.backup?.repository)
    return undefined;
  return last && last.bytes !== 0 ? { id: last.id, atMs: last.atMs } : undefined;
}
