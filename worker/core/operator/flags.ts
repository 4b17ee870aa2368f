/**
 * The master's flags, for `/flags`, `/state` and GET_FLAGS. A Mesos flag that applies here has its
 * real value; the others have Mesos' notation for off, none, no wait or forever.
 */

import type { Realm } from "../../api/realms.ts";
import { versionFacts } from "../../protocol/build-facts.ts";
import { EXPRESSION_BYTES, PROGRAM_SIZE } from "../../protocol/expression.ts";
import type * as master from "../../protocol/v1/master.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { formatDuration } from "../../std/duration.ts";
import { masterInfo } from "../facts/master-info.ts";
import {
  AGENT_MEMORY_MS,
  COMPLETED_FRAMEWORKS_MAX,
  COMPLETED_TASKS_PER_FRAMEWORK_MAX,
  MIN_REFUSE_MS,
  SUBSCRIBERS_MAX,
  UNREACHABLE_AGENTS_MAX,
} from "../state/constants.ts";
import { agentSilenceMs } from "../state/settings.ts";
import type { MasterState } from "../state/state.ts";

export interface Flag {
  readonly name: FlagName;
  readonly value: string;
}

/** Sorted by name; omits unset flags. */
export function flagsOf(state: MasterState): readonly Flag[] {
  return flagNames.flatMap((name) => {
    const given = flags[name];
    const value = typeof given === "string" ? given : given(state);
    return value === undefined ? [] : [{ name, value }];
  });
}

/** Every flag that a Mesos 1.12 master shows, and those that are shown only when they are set. */
export type FlagName = keyof typeof flags;

/** Values for features that this master lacks. */
const OFF = "false";
const NONE = "none";
const NOT_AWAITED = "0ns";
/** 2^63 - 1 ns, as Mesos writes it. */
const FOREVER = "15250.2844524715weeks";
/** 2^64 - 1: the largest count that Mesos can write. */
const UNBOUNDED = "18446744073709551615";

const policy = (state: MasterState): string =>
  state.tables.cluster.get("cluster")?.policy ?? state.settings.policy;

const isClosed =
  (realm: Realm) =>
  ({ settings }: MasterState): string =>
    String(!settings.openRealms.includes(realm));

const flags = {
  // There are no pings: only the product with max_agent_ping_timeouts counts.
  agent_ping_timeout: ({ settings }: MasterState) => formatDuration(settings.agentPing.timeoutMs),
  // Agents get the usual timeout after a master restart.
  agent_reregister_timeout: ({ settings }: MasterState) => formatDuration(agentSilenceMs(settings)),
  // There is no tick, but declined resources return to the same framework no sooner.
  allocation_interval: formatDuration(MIN_REFUSE_MS),
  allocator: "hierarchical",
  // The state survives a restart, so offers do not wait for agents to come back.
  allocator_agent_recovery_factor: "0",
  allocator_recovery_timeout: NOT_AWAITED,
  authenticate_agents: isClosed("agents"),
  // It concerns Mesos' old drivers, which cannot connect.
  authenticate_frameworks: OFF,
  authenticate_http_frameworks: isClosed("frameworks"),
  authenticate_http_readonly: isClosed("readonly"),
  authenticate_http_readwrite: isClosed("readwrite"),
  authentication_v0_timeout: NOT_AWAITED,
  authenticators: NONE,
  authorizers: "local",
  domain: ({ settings }: MasterState) =>
    settings.domain && encodeJson("mesos.v1.DomainInfo", settings.domain),
  filter_gpu_resources: "true",
  framework_sorter: policy,
  help: OFF,
  hostname: ({ settings }: MasterState) => settings.address.hostname,
  hostname_lookup: OFF,
  http_authenticators: "basic",
  http_framework_authenticators: ({ settings }: MasterState) =>
    settings.openRealms.includes("frameworks") ? undefined : "basic",
  initialize_driver_logging: OFF,
  ip: ({ settings }: MasterState) => settings.address.ip,
  log_auto_initialize: OFF,
  logbufsecs: "0",
  // Without more verbosity (SET_LOGGING_LEVEL) only failures are logged.
  logging_level: "ERROR",
  max_agent_ping_timeouts: ({ settings }: MasterState) => String(settings.agentPing.maxTimeouts),
  max_completed_frameworks: String(COMPLETED_FRAMEWORKS_MAX),
  max_completed_tasks_per_framework: String(COMPLETED_TASKS_PER_FRAMEWORK_MAX),
  max_operator_event_stream_subscribers: String(SUBSCRIBERS_MAX),
  max_unreachable_tasks_per_framework: UNBOUNDED,
  memory_profiling: OFF,
  min_allocatable_resources: "cpus:0.01|mem:32",
  offer_constraints_re2_max_mem: `${EXPRESSION_BYTES / 1_024}KB`,
  offer_constraints_re2_max_program_size: String(PROGRAM_SIZE),
  offer_timeout: ({ settings }: MasterState) =>
    settings.offerTimeoutMs === undefined ? undefined : formatDuration(settings.offerTimeoutMs),
  port: ({ settings }: MasterState) => String(settings.address.port),
  publish_per_framework_metrics: "true",
  quiet: OFF,
  recovery_agent_removal_limit: "100%",
  registry: "sqlite",
  registry_fetch_timeout: FOREVER,
  // Entries expire on time, without a periodic sweep.
  registry_gc_interval: NOT_AWAITED,
  registry_max_agent_age: formatDuration(AGENT_MEMORY_MS),
  registry_max_agent_count: String(UNREACHABLE_AGENTS_MAX),
  registry_store_timeout: FOREVER,
  registry_strict: "true",
  require_agent_domain: OFF,
  role_sorter: policy,
  root_submissions: "true",
  version: OFF,
  webui_dir: NONE,
  work_dir: NONE,
  zk_session_timeout: NOT_AWAITED,
} satisfies Readonly<Record<string, string | ((state: MasterState) => string | undefined)>>;

// `Object.keys` is typed as returning plain strings.
const flagNames = Object.keys(flags) as FlagName[];

export function getFlags(state: MasterState): master.Response {
  return { type: "GET_FLAGS", get_flags: { flags: flagsOf(state) } };
}

/** An object that answers is healthy. */
export function getHealth(): master.Response {
  return { type: "GET_HEALTH", get_health: { healthy: true } };
}

export function getVersion(state: MasterState): master.Response {
  return {
    type: "GET_VERSION",
    get_version: { version_info: versionFacts(state.settings.version, state.settings.build) },
  };
}

/** There is no election, so both times are the object's start. */
export function getMaster(state: MasterState): master.Response {
  const seconds = state.startedMs / 1_000;
  return {
    type: "GET_MASTER",
    get_master: {
      master_info: masterInfo(state),
      start_time: seconds,
      elected_time: seconds,
    },
  };
}
