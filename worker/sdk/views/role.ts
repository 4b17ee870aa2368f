/** How people see a role's share. The master computes it; a view only formats it. */

import type { Amounts } from "../../protocol/records/records.ts";
import { SPARE_NAME } from "../../resources/spare.ts";
import { formatNumber, percentOf } from "../../std/readable.ts";

interface Standing {
  readonly share?: number | undefined;
  readonly dominant?: string | null | undefined;
  readonly allocated?: Amounts | undefined;
}

/** "37.5% of cpus", "75% of cpus (1.5 spare)" */
export function shareText({ share, dominant, allocated = {} }: Standing): string {
  if (share === undefined) return "-";
  const spare = dominant === "cpus" && allocated[SPARE_NAME];
  const of = dominant ? ` of ${dominant}` : "";
  return `${percentOf(share)}%${of}${spare ? ` (${formatNumber(spare)} spare)` : ""}`;
}
