/** The rows for routers' reports (`../traffic.ts`). */

import type { FaultExtent, RequestFault, Tallies } from "../../../../protocol/link/traffic.ts";
import type { Row } from "../../../../std/table.ts";

/** Exists only while requests fail at this router. */
export interface RouterFaultsRow extends Row {
  readonly agentId: string;
  readonly hostname: string;
  /** By service ID. */
  readonly faults: Readonly<Record<string, RequestFault>>;
  readonly extents?: Readonly<Record<string, FaultExtent>> | undefined;
  /** When it expires. */
  readonly dueMs: number;
}

export interface TrafficRow {
  readonly tallies: Tallies;
  /** In a ring: the number of its minute or hour since 1970. */
  readonly step?: number;
  /** In the totals: the batches that were counted last. */
  readonly batchIds?: readonly string[];
}
