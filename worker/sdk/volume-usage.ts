/** Adds the disk space that volumes use to a list of them, for the CLI and the UI. */

import type { Volume, VolumeUsage } from "../protocol/services/volumes.ts";
import { formatAmount } from "../std/readable.ts";
import type { Operator } from "./operator.ts";

const MEASURE_MS = 3_000;
const MEASURED_AT_ONCE = 6;

export type MeasuredVolume = Volume & Partial<VolumeUsage>;

/** A list must not fail or hang because of an agent, so the use of some volumes may be unknown. */
export async function withUsage(
  {
    volumes: api,
    clock,
  }: Pick<Operator, "clock"> & { volumes: Pick<Operator["volumes"], "usage"> },
  volumes: readonly Volume[],
): Promise<MeasuredVolume[]> {
  const limit = new AbortController();
  const { signal } = limit;
  const cancel = clock.after(MEASURE_MS, () => limit.abort());
  const usage = new Map<string, VolumeUsage | undefined>();
  const queue = volumes.filter(({ why }) => !why).values();
  const measure = async (): Promise<void> => {
    for (const { id } of queue)
      if (!signal.aborted) usage.set(id, await api.usage(id, { signal }).catch(() => undefined));
  };
  await Promise.race([
    Promise.all(Array.from({ length: MEASURED_AT_ONCE }, measure)),
    // Not every client can abort a request.
    new Promise((resolve) => signal.addEventListener("abort", resolve)),
  ]);
  cancel();
  return volumes.map((it) => ({ ...it, ...usage.get(it.id) }));
}

export function usedText({ used_mb }: MeasuredVolume): string {
  return used_mb === undefined ? "unknown" : formatAmount("disk", used_mb);
}
