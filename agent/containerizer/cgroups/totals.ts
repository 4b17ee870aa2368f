/** Reads what a cgroup's processes took in all. Its counters outlast them. */
import type { ContainerTotals } from "../containerizer.ts";
import { optionalAmount } from "./cgroup-file.ts";
import { controllers } from "./controllers/index.ts";
import { controllersOf, directoryOf, type Hierarchy } from "./hierarchy.ts";

/** In v2 since Linux 5.19. */
const MEMORY_PEAK = { 1: "memory.max_usage_in_bytes", 2: "memory.peak" } as const;

export function cgroupTotals(hierarchy: Hierarchy, name: string): ContainerTotals | undefined {
  const { version } = hierarchy;
  const accountant = version === 1 ? "cpuacct" : "cpu";
  if (!controllersOf(hierarchy).includes(accountant)) return undefined;
  const cpu = controllers[accountant][version]?.usage(directoryOf(hierarchy, accountant, name));
  if (!cpu?.ok) return undefined;
  const { cpus_user_time_secs = 0, cpus_system_time_secs = 0 } = cpu.value;
  return {
    cpuSeconds: cpus_user_time_secs + cpus_system_time_secs,
    memoryPeakBytes: optionalAmount(directoryOf(hierarchy, "memory", name), MEMORY_PEAK[version]),
  };
}
