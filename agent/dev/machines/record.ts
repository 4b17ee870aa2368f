/** The file docker.json in a data folder, which names what its cluster has in Docker. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeWholeFile } from "../../system/whole-file.ts";

export interface MachineRecord {
  /** In the names and labels of the cluster's containers, volumes and network. */
  readonly id: string;
  /** The most machines that it has started. Each has a volume. */
  readonly machines: number;
  readonly routerPort?: number;
  /** The images that a temporary cluster has built or pulled, and must remove. */
  readonly images?: readonly string[];
}

/** Throws if the file is corrupt. */
export function readRecord(dataDir: string): MachineRecord | undefined {
  const path = join(dataDir, "docker.json");
  if (!existsSync(path)) return undefined;
  try {
    // Written by `writeRecord` only, whole or not at all.
    return JSON.parse(readFileSync(path, "utf8")) as MachineRecord;
  } catch (cause) {
    throw new Error(`cannot read ${path} (${cause}): restore it, or choose another --data`);
  }
}

export function writeRecord(dataDir: string, record: MachineRecord): void {
  writeWholeFile(join(dataDir, "docker.json"), `${JSON.stringify(record)}\n`);
}
