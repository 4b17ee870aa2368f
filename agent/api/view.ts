/**
 * The parts of the agent that its API uses. The API sets the logging level and runs clients'
 * containers; only the master launches tasks.
 */
import type { Sight } from "../../worker/api/rights/actions.ts";
import type { VersionFacts } from "../../worker/protocol/build-facts.ts";
import type { ComposingContainerizer } from "../containerizer/composing.ts";
import type { Containerizer } from "../containerizer/containerizer.ts";
import type { DevicePool } from "../containerizer/devices/pool.ts";
import type { Isolator } from "../containerizer/isolators.ts";
import type { AgentState } from "../core/state.ts";
import type { ClientContainers } from "../host/containers/client-containers.ts";
import type { ContainerInputs } from "../host/containers/container-input.ts";
import type { FetchCache } from "../host/fetcher/cache.ts";
import type { FilesRoot } from "../host/files.ts";
import type { History } from "../host/stored/history.ts";
import type { SandboxCollector } from "../host/upkeep/sandbox-collector.ts";
import type { Config } from "../options/config.ts";
import type { PortForwards } from "../port-forward/forward.ts";
import type { Counters } from "./counters.ts";
import type { LogStreams } from "./log-streams.ts";
import type { Verbosity } from "./verbosity.ts";

export interface AgentView {
  /** The estimate that the master has. */
  readonly spareCpus?: () => number;
  /** The API never changes it. */
  readonly state: AgentState;
  readonly history: History;
  readonly containerizer: Containerizer & Pick<ComposingContainerizer, "pruneImages">;
  /** The containers that clients launch. */
  readonly containers: ClientContainers;
  readonly inputs: ContainerInputs;
  readonly forwards: PortForwards;
  readonly logStreams: LogStreams;
  readonly config: Config;
  /** The isolators in use, except Docker's. */
  readonly isolators: readonly Isolator[];
  /** The port that the API listens on and the agent advertises. */
  readonly port: number;
  readonly version: VersionFacts;
  readonly counters: Counters;
  readonly router?:
    | { readonly info: { readonly port: number }; metrics(): Promise<Record<string, number>> }
    | undefined;
  readonly devices?: { readonly pool: DevicePool };
  /** Removes old sandboxes. */
  readonly collector: SandboxCollector;
  readonly fetchCache: FetchCache;
  readonly verbosity: Verbosity;
  readonly startedMs: number;
  /** What the caller may see; absent if it sees everything. */
  readonly sees?: Sight;
}

export function filesRoot({ state, config }: AgentView): FilesRoot {
  return { workDirectory: config.workDirectory, agentId: agentId(state) };
}

/** Undefined before the first registration. */
export function agentId(state: AgentState): string | undefined {
  return state.agent.get("agent")?.id;
}

/** `slave(1)@10.0.0.7:5051` */
export function agentPid({ state, port }: AgentView): string {
  return `slave(1)@${state.facts.ip}:${port}`;
}
