/** Parses the Engine's inspect and stats responses. */

import { KNOWN } from "../../../worker/protocol/known-messages.ts";
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { megabytes } from "../../../worker/std/readable.ts";
import type { ContainerTermination, Limitation } from "../containerizer.ts";
import { type Json, listOf, number, objectOf, text } from "./json.ts";
import { SECRETS_LABEL } from "./spec.ts";

export interface Inspected {
  readonly dockerId: string;
  readonly status: "CREATED" | "RUNNING" | "ENDED";
  /** The host PID of its init, if it is running. */
  readonly pid: number | undefined;
  readonly exitCode: number;
  readonly isOutOfMemory: boolean;
  /** Why it failed to start, or empty. */
  readonly error: string;
  readonly stopSignal: string;
  /** `user[:group]`, as names or numbers; empty for root. */
  readonly user: string;
  readonly memoryLimitBytes: number;
  /** Empty on the host's network. */
  readonly ipAddresses: readonly string[];
  /** The paths of its anonymous volumes, which are removed with it. */
  readonly unkeptPaths: readonly string[];
  /** As `docker inspect` prints it, without the variables that are secrets. */
  readonly document: string;
}

export function inspected(container: Json): Inspected {
  const state = objectOf(container.State);
  const config = objectOf(container.Config);
  const pid = number(state.Pid);
  return {
    dockerId: text(container.Id) ?? "",
    status: statusOf(state),
    pid: pid === 0 ? undefined : pid,
    exitCode: number(state.ExitCode) ?? 0,
    isOutOfMemory: state.OOMKilled === true,
    error: text(state.Error) ?? "",
    stopSignal: text(config.StopSignal) || "SIGTERM",
    user: text(config.User) ?? "",
    memoryLimitBytes: number(objectOf(container.HostConfig).Memory) ?? 0,
    ipAddresses: addressesOf(objectOf(container.NetworkSettings)),
    unkeptPaths: listOf(container.Mounts)
      .map(objectOf)
      .flatMap((it) => (/^[\da-f]{64}$/.test(text(it.Name) ?? "") && text(it.Destination)) || []),
    document: JSON.stringify([withoutSecrets(container)]),
  };
}

/** The document goes to the framework, to operators' streams and into the checkpoint. */
function withoutSecrets(container: Json): Json {
  const config = objectOf(container.Config);
  const names = text(objectOf(config.Labels)[SECRETS_LABEL]);
  if (names === undefined) return container;
  const isShown = (entry: unknown): boolean =>
    !names.includes(JSON.stringify(String(entry).split("=")[0]));
  return { ...container, Config: { ...config, Env: listOf(config.Env).filter(isShown) } };
}

function statusOf(state: Json): Inspected["status"] {
  if (state.Running === true) return "RUNNING";
  return state.Status === "created" ? "CREATED" : "ENDED";
}

/** IPv4 before IPv6. */
function addressesOf(settings: Json): readonly string[] {
  const networks = listOf(settings.Networks).map(objectOf);
  const all = [
    ...networks.map(({ IPAddress }) => text(IPAddress)),
    ...networks.map(({ GlobalIPv6Address }) => text(GlobalIPv6Address)),
  ];
  return all.flatMap((address) => (address === undefined || address === "" ? [] : [address]));
}

const SIGKILL = 9;
export const EXIT_CODE_KILLED = 128 + SIGKILL;

/**
 * `destroyed`: the agent killed it. `limitation`: what it exceeded. The Engine reports a signal as
 * status 128 + signal, so only a signal that the agent sent can be distinguished from an exit.
 */
export function terminationOf(
  found: Inspected,
  why: { readonly destroyed: boolean; readonly limitation?: Limitation },
): ContainerTermination {
  const { exitCode, error, status } = found;
  const { destroyed, limitation } = why;
  if (status === "CREATED") {
    const message = error === "" ? "Docker did not start the container" : error;
    return { kind: "NOT_STARTED", message };
  }
  if (limitation !== undefined) {
    return { kind: "LIMITED", ...limitation, waitStatus: (exitCode & 0xff) << 8 };
  }
  if (destroyed && exitCode === EXIT_CODE_KILLED) {
    return { kind: "SIGNALED", signal: "SIGKILL", waitStatus: SIGKILL };
  }
  const waitStatus = (exitCode & 0xff) << 8;
  return { kind: "EXITED", code: exitCode, waitStatus };
}

/** The limitation for an OOM kill of any process. Without a limit, the host ran out of memory. */
export function memoryLimitation({ memoryLimitBytes }: Inspected): Limitation | undefined {
  if (memoryLimitBytes <= 0) return undefined;
  const message = `${KNOWN.outOfMemory}: limit ${megabytes(memoryLimitBytes)}`;
  return { reason: "MEMORY", message };
}

const NANOSECONDS = 1e9;
/** Limits this large mean "unlimited". */
const NO_LIMIT = 2 ** 60;

export function statisticsOf(stats: Json, facts: { readonly nowMs: number }): ResourceStatistics {
  const cpu = objectOf(stats.cpu_stats);
  const usage = objectOf(cpu.cpu_usage);
  const throttling = objectOf(cpu.throttling_data);
  const pids = number(objectOf(stats.pids_stats).current);
  return {
    timestamp: facts.nowMs / 1_000,
    ...(pids !== undefined && { threads: pids }),
    ...secondsOf(usage),
    ...defined({
      cpus_nr_periods: number(throttling.periods),
      cpus_nr_throttled: number(throttling.throttled_periods),
    }),
    cpus_throttled_time_secs: (number(throttling.throttled_time) ?? 0) / NANOSECONDS,
    ...memoryOf(objectOf(stats.memory_stats)),
    ...networkOf(listOf(stats.networks).map(objectOf)),
  };
}

/** Scales the total, because v1 splits user and system time only in coarse ticks. */
function secondsOf(usage: Json): Partial<ResourceStatistics> {
  const total = number(usage.total_usage) ?? 0;
  const user = number(usage.usage_in_usermode) ?? 0;
  const kernel = number(usage.usage_in_kernelmode) ?? 0;
  const share = user + kernel === 0 ? 1 : user / (user + kernel);
  return {
    cpus_user_time_secs: (total * share) / NANOSECONDS,
    cpus_system_time_secs: (total * (1 - share)) / NANOSECONDS,
  };
}

/** The names in `stats` are the kernel's: `total_*` on v1, plain on v2. */
function memoryOf(memory: Json): Partial<ResourceStatistics> {
  const stats = objectOf(memory.stats);
  const of = (...names: readonly string[]): bigint | undefined => {
    const found = names.map((name) => number(stats[name])).find((value) => value !== undefined);
    return found === undefined ? undefined : BigInt(found);
  };
  const limit = number(memory.limit);
  const used = number(memory.usage);
  return defined({
    mem_total_bytes: used === undefined ? undefined : BigInt(used),
    mem_limit_bytes: limit === undefined || limit >= NO_LIMIT ? undefined : BigInt(limit),
    mem_rss_bytes: of("total_rss", "anon"),
    mem_cache_bytes: of("total_cache", "file"),
    mem_mapped_file_bytes: of("total_mapped_file", "file_mapped"),
    mem_swap_bytes: of("total_swap", "swap"),
    mem_unevictable_bytes: of("total_unevictable", "unevictable"),
  });
}

/** Summed over interfaces; empty on the host's network. */
function networkOf(interfaces: readonly Json[]): Partial<ResourceStatistics> {
  if (interfaces.length === 0) return {};
  const sum = (name: string): bigint =>
    interfaces.reduce((total, each) => total + BigInt(number(each[name]) ?? 0), 0n);
  return {
    net_rx_bytes: sum("rx_bytes"),
    net_rx_packets: sum("rx_packets"),
    net_rx_errors: sum("rx_errors"),
    net_rx_dropped: sum("rx_dropped"),
    net_tx_bytes: sum("tx_bytes"),
    net_tx_packets: sum("tx_packets"),
    net_tx_errors: sum("tx_errors"),
    net_tx_dropped: sum("tx_dropped"),
  };
}

/** Drops undefined fields. */
function defined<T extends object>(members: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(
    Object.entries(members).filter(([, value]) => value !== undefined),
    // `fromEntries` loses the key types.
  ) as { [K in keyof T]?: Exclude<T[K], undefined> };
}
