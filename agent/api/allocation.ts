/** The statistics that come from a container's resources instead of the kernel, as in Mesos. */
import { totalmem } from "node:os";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { amountOf } from "../core/amount.ts";

const BYTES_PER_MEGABYTE = 1024 * 1024;

type Allocated = Pick<mesos.TaskInfo, "resources" | "limits">;

/** Adds requests and limits. A limit that the kernel reports wins, because it is enforced. */
export function withAllocation(
  statistics: mesos.ResourceStatistics,
  { resources, limits }: Allocated,
): mesos.ResourceStatistics {
  const cpus = amountOf(resources, "cpus");
  const mem = bytesOf(amountOf(resources, "mem"));
  const most = limits?.mem?.value;
  const memoryLimit = statistics.mem_limit_bytes ?? (most === undefined ? mem : limitOf(most));
  const cpusLimit = statistics.cpus_limit ?? limits?.cpus?.value;
  const isCapped = cpusLimit !== undefined && Number.isFinite(cpusLimit);
  return {
    ...statistics,
    ...(cpus > 0 && { cpus_soft_limit: cpus }),
    ...(isCapped && { cpus_limit: cpusLimit }),
    ...(mem > 0n && { mem_soft_limit_bytes: mem }),
    ...(memoryLimit > 0n && { mem_limit_bytes: memoryLimit }),
  };
}

/** An unlimited container may use all of the machine's memory. */
function limitOf(megabytes: number): bigint {
  return Number.isFinite(megabytes) ? bytesOf(megabytes) : BigInt(totalmem());
}

function bytesOf(megabytes: number): bigint {
  return BigInt(Math.round(megabytes * BYTES_PER_MEGABYTE));
}
