/** Finds and stops the gateway process, which has its record, socket and program in one folder. */

import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isAlive } from "../containerizer/supervisor/ends.ts";
import { signalProcess } from "../containerizer/supervisor/isolation.ts";
import type { ProcessIdentity } from "../containerizer/supervisor/records.ts";
import { ignoreErrors } from "../system/files.ts";

export const RECORD_FILE = "process.json";
/** Longer than the router waits for open requests. */
const STOP_MS = 5_000;
const POLL_MS = 10;

export interface GatewayRecord extends ProcessIdentity {
  /** Of its messages. */
  readonly version: number;
  /** Of its program and Node's version. */
  readonly digest: string;
}

export function gatewayFolder(workDirectory: string): string {
  return join(workDirectory, "meta", "gateway");
}

export function runningGateway(folder: string): GatewayRecord | undefined {
  const record = ignoreErrors(() => JSON.parse(readFileSync(join(folder, RECORD_FILE), "utf8")));
  return record && isAlive(record) ? record : undefined;
}

/** False if none ran. Predecessors that still drain exit when they find the folder gone. */
export async function stopGateway(folder: string, first: "SIGTERM" | "SIGKILL"): Promise<boolean> {
  const record = runningGateway(folder);
  for (const signal of [first, "SIGKILL"] as const) {
    if (record === undefined || !isAlive(record)) break;
    signalProcess(record.pid, signal);
    for (let ms = 0; ms < STOP_MS && isAlive(record); ms += POLL_MS) await sleep(POLL_MS);
  }
  ignoreErrors(() => rmSync(folder, { recursive: true }));
  return record !== undefined;
}
