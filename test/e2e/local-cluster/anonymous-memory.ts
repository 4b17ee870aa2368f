/** The memory that a local cluster's own processes hold. */
import { readFileSync } from "node:fs";
import type { TestCluster } from "../harness.ts";

/** Resident memory that no file backs, so it excludes the executables, which processes share. */
export function anonymousMegabytes(cluster: TestCluster, name: string): number {
  const status = readFileSync(`/proc/${cluster.pidOf(name)}/status`, "utf8");
  return Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]) / 1024;
}
