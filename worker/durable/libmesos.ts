/** When a client last tried Mesos' v0 protocol. It is stored, so that the master may sleep. */

import type { Values } from "../ports/backup.ts";
import { LIBMESOS_NOTICE_MS } from "../protocol/libmesos.ts";

const KEY = "libmesos";
/** Each isolate of the edge reports on its own, and each write is billed. */
const WRITE_PAUSE_MS = 60_000;

export function noteLibmesos(values: Values, nowMs: number): void {
  if (ageMs(values, nowMs) >= WRITE_PAUSE_MS) values.put(KEY, nowMs);
}

export function hasSeenLibmesos(values: Values, nowMs: number): boolean {
  return ageMs(values, nowMs) < LIBMESOS_NOTICE_MS;
}

function ageMs(values: Values, nowMs: number): number {
  return nowMs - (values.get<number>(KEY) ?? -Infinity);
}
