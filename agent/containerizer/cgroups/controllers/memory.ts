/** One hard limit for memory and swap together, and detection of OOM kills. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../../../worker/std/result.ts";
import { readIfReadable } from "../../../system/files.ts";
import type { FileError } from "../../../system/types.ts";
import type { ContainerId } from "../../containerizer.ts";
import {
  type CgroupVersion,
  type Controller,
  optionalAmount,
  readAmount,
  readCounters,
  writeCgroupFiles,
} from "../cgroup-file.ts";
import { cgroupsIn } from "./freezer.ts";

const V1_LIMIT = "memory.limit_in_bytes";
/** The file with the hard limit. */
export const MEMORY_LIMIT = { 1: V1_LIMIT, 2: "memory.max" } as const;
/** Memory plus swap. Exists only if the kernel accounts for swap. */
const V1_SWAP_LIMIT = "memory.memsw.limit_in_bytes";

/** Memory above this is reclaimed first. */
const V1_SOFT_LIMIT = "memory.soft_limit_in_bytes";
/** Memory below this is reclaimed last. */
const V2_SOFT_LIMIT = "memory.low";

/**
 * v1 has no `memory.oom.group`. This flag means nothing to the memory controller, so it can hold
 * `killsOneProcess`, where the next agent process finds it too.
 */
const V1_ONE_PROCESS = "cgroup.clone_children";

export function killsOneProcessInV1(cgroup: string): boolean {
  return optionalAmount(cgroup, V1_ONE_PROCESS) === 1;
}

export const memory: Controller = {
  1: {
    apply: (cgroup, { memoryLimitBytes, memoryRequestBytes, killsOneProcess }) => {
      const limit = memoryLimitBytes ?? -1;
      const files = existsSync(join(cgroup, V1_SWAP_LIMIT))
        ? [V1_LIMIT, V1_SWAP_LIMIT]
        : [V1_LIMIT];
      // The memsw limit must never be below the memory limit: raise it first, lower it last.
      const before = readAmount(cgroup, V1_LIMIT);
      if (!before.ok) return before;
      const request = applyRequest(cgroup, V1_SOFT_LIMIT, memoryRequestBytes ?? -1);
      if (!request.ok) return request;
      const raised = limit === -1 || limit > (before.value ?? Number.POSITIVE_INFINITY);
      const ordered = raised ? files.toReversed() : files;
      const writes = ordered.map((file) => [file, limit] as const);
      return writeCgroupFiles(cgroup, killsOneProcess ? [...writes, [V1_ONE_PROCESS, 1]] : writes);
    },
    usage: (cgroup) => {
      const stat = readCounters(cgroup, "memory.stat");
      if (!stat.ok) return stat;
      const used = readAmount(cgroup, "memory.usage_in_bytes");
      if (!used.ok) return used;
      const bytes = (name: string): bigint => BigInt(stat.value.get(`total_${name}`) ?? 0);
      return ok({
        mem_total_bytes: toBigInt(used.value),
        mem_total_memsw_bytes: amountIn(cgroup, "memory.memsw.usage_in_bytes"),
        mem_kmem_usage_bytes: amountIn(cgroup, "memory.kmem.usage_in_bytes"),
        mem_kmem_tcp_usage_bytes: amountIn(cgroup, "memory.kmem.tcp.usage_in_bytes"),
        mem_limit_bytes: toBigInt(limitOf(stat.value.get("hierarchical_memory_limit"))),
        ...softLimit(cgroup, V1_SOFT_LIMIT),
        // Also report each under its old name.
        mem_anon_bytes: bytes("rss"),
        mem_rss_bytes: bytes("rss"),
        mem_file_bytes: bytes("cache"),
        mem_cache_bytes: bytes("cache"),
        mem_mapped_file_bytes: bytes("mapped_file"),
        mem_swap_bytes: bytes("swap"),
        mem_unevictable_bytes: bytes("unevictable"),
      });
    },
  },
  2: {
    apply: (cgroup, { memoryLimitBytes, memoryRequestBytes, killsOneProcess }) => {
      const writes: [string, string | number][] = [
        ["memory.max", memoryLimitBytes ?? "max"],
        // Kill the whole container: a task that has lost a random process is useless.
        ["memory.oom.group", memoryLimitBytes === undefined || killsOneProcess ? 0 : 1],
      ];
      if (existsSync(join(cgroup, "memory.swap.max"))) {
        writes.push(["memory.swap.max", memoryLimitBytes === undefined ? "max" : 0]);
      }
      const request = applyRequest(cgroup, V2_SOFT_LIMIT, memoryRequestBytes ?? 0);
      return request.ok ? writeCgroupFiles(cgroup, writes) : request;
    },
    usage: (cgroup) => {
      const stat = readCounters(cgroup, "memory.stat");
      if (!stat.ok) return stat;
      const used = readAmount(cgroup, "memory.current");
      if (!used.ok) return used;
      const limit = readAmount(cgroup, "memory.max");
      if (!limit.ok) return limit;
      const bytes = (name: string): bigint => BigInt(stat.value.get(name) ?? 0);
      return ok({
        mem_total_bytes: toBigInt(used.value),
        mem_limit_bytes: toBigInt(limit.value),
        ...softLimit(cgroup, V2_SOFT_LIMIT),
        mem_anon_bytes: bytes("anon"),
        mem_rss_bytes: bytes("anon"),
        mem_file_bytes: bytes("file"),
        mem_cache_bytes: bytes("file"),
        mem_kmem_usage_bytes: stat.value.has("kernel") ? bytes("kernel") : undefined,
        mem_kmem_tcp_usage_bytes: stat.value.has("sock") ? bytes("sock") : undefined,
        mem_mapped_file_bytes: bytes("file_mapped"),
        mem_swap_bytes: amountIn(cgroup, "memory.swap.current"),
        mem_unevictable_bytes: bytes("unevictable"),
      });
    },
  },
};

/** Undefined if this kernel lacks the counter. */
function amountIn(cgroup: string, file: string): bigint | undefined {
  return toBigInt(optionalAmount(cgroup, file));
}

function softLimit(cgroup: string, file: string): { readonly mem_soft_limit_bytes?: bigint } {
  const bytes = amountIn(cgroup, file);
  return bytes === undefined || bytes === 0n ? {} : { mem_soft_limit_bytes: bytes };
}

/** Some kernels are built without soft limits. */
function applyRequest(cgroup: string, file: string, bytes: number): Result<void, FileError> {
  if (!existsSync(join(cgroup, file))) return ok(undefined);
  return writeCgroupFiles(cgroup, [[file, bytes]]);
}

/**
 * A running container's hard limit only ever rises, as in Mesos. A limit below current usage forces
 * immediate reclaim, and in v2 an OOM kill.
 */
export function raisedLimit(
  version: CgroupVersion,
  cgroup: string,
  wanted: number | undefined,
): number | undefined {
  const present = readAmount(cgroup, MEMORY_LIMIT[version]);
  if (!present.ok) return wanted;
  if (present.value === undefined || wanted === undefined) return undefined;
  return Math.max(present.value, wanted);
}

function limitOf(bytes: number | undefined): number | undefined {
  return bytes === undefined || bytes >= 2 ** 62 ? undefined : bytes;
}

function toBigInt(bytes: number | undefined): bigint | undefined {
  return bytes === undefined ? undefined : BigInt(bytes);
}

// OOM kills: whether the container's own limit caused one and, in v1, whether one has hit a
// container that still runs. In v2 the kernel kills the whole container (`memory.oom.group`).

export interface OutOfMemory {
  readonly killedProcesses: number;
  /** False if the host, or the agent's own cgroup, ran out of memory instead. */
  readonly wasAtLimit: boolean;
  readonly limitBytes: number | undefined;
  /** Unknown in v2 before Linux 5.19. */
  readonly peakBytes: number | undefined;
}

/** Kills in `cgroup` and below, whatever their cause. v1 counts one only in the victim's cgroup. */
export function countKills(version: CgroupVersion, cgroup: string): number {
  const killsIn = (directory: string): number => {
    const events = readCounters(directory, version === 1 ? "memory.oom_control" : "memory.events");
    return events.ok ? (events.value.get("oom_kill") ?? 0) : 0;
  };
  return (version === 1 ? cgroupsIn(cgroup) : [cgroup]).reduce((sum, it) => sum + killsIn(it), 0);
}

/**
 * Counts kills in `cgroup` and below, whatever their cause (`oom_kill`). `limited` is the cgroup
 * with the limit: the same one or an ancestor.
 */
export function outOfMemory(
  version: CgroupVersion,
  { cgroup, limited }: { readonly cgroup: string; readonly limited: string },
): Result<OutOfMemory, FileError> {
  const limitBytes = optionalAmount(limited, MEMORY_LIMIT[version]);
  return version === 1 ? version1(cgroup, limited, limitBytes) : version2(cgroup, limitBytes);
}

/** A failed charge may span several pages of up to 64 KiB each. */
const PEAK_SLACK_BYTES = 1_048_576;

/** In v1, only the peak shows if the limit was hit. */
function version1(
  cgroup: string,
  limited: string,
  limitBytes: number | undefined,
): Result<OutOfMemory, FileError> {
  const killedProcesses = countKills(1, cgroup);
  const peakBytes = optionalAmount(limited, "memory.max_usage_in_bytes");
  // Memory plus swap has the same limit, and may be what ran out.
  const peaks = [peakBytes, optionalAmount(limited, "memory.memsw.max_usage_in_bytes")];
  const wasAtLimit =
    limitBytes !== undefined &&
    peaks.some((peak) => peak !== undefined && peak >= limitBytes - PEAK_SLACK_BYTES);
  return ok({ killedProcesses, wasAtLimit, limitBytes, peakBytes });
}

/** v2 counts hierarchically. `oom` is the number of times that this limit was hit. */
function version2(cgroup: string, limitBytes: number | undefined): Result<OutOfMemory, FileError> {
  const events = readCounters(cgroup, "memory.events");
  if (!events.ok) return events;
  // Excludes events at descendants' limits; since Linux 5.2.
  const local = readCounters(cgroup, "memory.events.local");
  return ok({
    killedProcesses: events.value.get("oom_kill") ?? 0,
    wasAtLimit: ((local.ok ? local : events).value.get("oom") ?? 0) > 0,
    limitBytes,
    peakBytes: optionalAmount(cgroup, "memory.peak"),
  });
}

const WATCH_MS = 250;

/**
 * Polls the host's OOM kill counter and inspects the containers when it changes. No timer runs
 * without containers. (v1 can notify through eventfd(2), which Node lacks.)
 */
export class OutOfMemoryWatch {
  readonly #check: (id: ContainerId) => void;
  readonly #count: () => number | undefined;
  readonly #watched = new Set<ContainerId>();
  #timer: NodeJS.Timeout | undefined;
  #last: number | undefined;
  #isNew = false;

  constructor(look: (id: ContainerId) => void, count: () => number | undefined = machineCount) {
    this.#check = look;
    this.#count = count;
  }

  add(id: ContainerId): void {
    this.#watched.add(id);
    if (this.#timer !== undefined) return;
    this.#last = this.#count();
    // A recovered container may have been hit already.
    this.#isNew = true;
    this.#timer = setInterval(() => this.#compare(), WATCH_MS).unref();
  }

  delete(id: ContainerId): void {
    if (!this.#watched.delete(id) || this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #compare(): void {
    const count = this.#count();
    const isChanged = count === undefined || count !== this.#last;
    this.#last = count;
    // Check once more after a change: the host's counter rises just before the cgroup's.
    if (isChanged || this.#isNew) for (const id of [...this.#watched]) this.#check(id);
    this.#isNew = isChanged;
  }
}

/** Since Linux 4.13. If it is unavailable, every poll inspects every container. */
function machineCount(): number | undefined {
  const [, count] = /^oom_kill (\d+)$/m.exec(readIfReadable("/proc/vmstat") ?? "") ?? [];
  return count === undefined ? undefined : Number(count);
}
