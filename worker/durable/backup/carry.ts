/** Takes the tables that must not go back in time through a restore, by way of the directory. */

import type { TableName } from "../../core/state/rows.ts";
import type { StoreLife } from "../../ports/backup.ts";
import { isReadable, putRecords, recordsOf, seqAbove, type WholeStore } from "./records.ts";

const CARRIED: readonly TableName[] = [
  "credential",
  "audit",
  "relay",
  "counter",
  "hook",
  "builtIn",
  "authorLimit",
  "fleet",
  "fleetMachine",
];
/** In characters. With one more row of these tables it still fits one stored value. */
const PART_LENGTH = 400_000;

/** Nothing else may write meanwhile. A table that cannot be read stays behind. */
export async function sendCarried(
  store: WholeStore,
  send: (part: number, text: string) => Promise<void>,
): Promise<StoreLife["carried"]> {
  const tables = CARRIED.filter((table) => isReadable(store, table));
  let parts = 0;
  let text = "";
  for (const table of tables) {
    for (const record of recordsOf(table, store.scan(table))) {
      text += `${text && ","}${JSON.stringify(record)}`;
      if (text.length < PART_LENGTH) continue;
      await send(parts++, `[${text}]`);
      text = "";
    }
  }
  await send(parts++, `[${text}]`);
  return { tables, parts };
}

/** Returns a seq above all that are known to be used. */
export function takeCarried(
  store: WholeStore,
  { carried, validFromMs }: StoreLife,
  parts: readonly string[],
): number {
  const tables = carried?.tables ?? [];
  for (const table of tables) store.clear(table);
  for (const part of parts) putRecords(store, JSON.parse(part));
  if (!tables.includes("credential")) {
    // Any of the older ones may have been revoked in the time that is lost.
    const valid = [...store.scan("credential")].filter(({ createdMs }) => createdMs > validFromMs);
    store.clear("credential");
    putRecords(store, [...recordsOf("credential", valid)]);
  }
  return seqAbove(store, CARRIED);
}
