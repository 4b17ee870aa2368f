/**
 * Turns an app's old fields into their successors. Answers hold both forms, and scripts send an
 * answer back with one of them changed: the form that differs from the stored app wins.
 */

import type { App } from "../../../protocol/services/app.ts";
import type {
  Artifact,
  Container,
  Network,
  PortDefinition,
} from "../../../protocol/services/task-fields.ts";
import { BRIDGE_NETWORK } from "../../../protocol/tasks/networks.ts";
import { isSameJson, withoutUndefined } from "../../../std/plain-json.ts";
import type { Result } from "../../../std/result.ts";
import {
  checked,
  hasDuplicates,
  type Problem,
  type Problems,
  type Refusal,
} from "../../task/refusal.ts";
import { isOnHost } from "../../task/task-rules.ts";
import type { SentApp } from "./app-schema.ts";
import { servicePortsOf } from "./service-ports.ts";

type Successors = "fetch" | "networks" | "portDefinitions" | "container";

export type AppUpdate = Omit<SentApp, "ports" | "uris" | "ipAddress" | "storeUrls" | Successors> &
  Partial<Pick<App, Successors>>;

export function withoutOldFields(
  sent: SentApp,
  stored: App | undefined,
): Result<AppUpdate, Refusal> {
  const { ports, uris, ipAddress, storeUrls: _, ...rest } = sent;
  const problems = [...oldFieldProblems(sent)];
  const networks = choose(problems, {
    old: oldNetworks(sent),
    successor: sent.networks,
    stored: stored?.networks,
    // `docker.network` alone cannot name a network.
    gist: ({ mode, name }) => [mode, ipAddress && name],
    conflict: [
      "",
      `must not specify both ${ipAddress ? "networks and ipAddress" : "container.docker.network and networks"}`,
    ],
  });
  const isEcho = stored && !isOnHost(stored.networks) && isSameJson(ports, servicePortsOf(stored));
  const portDefinitions = choose(problems, {
    old: isEcho
      ? undefined
      : ports?.map((port): PortDefinition => ({ port, protocol: "tcp", labels: {} })),
    successor: sent.portDefinitions,
    stored: stored?.portDefinitions,
    gist: ({ port }) => port,
    conflict: ["", "cannot specify both ports and port definitions"],
  });
  if (ipAddress && !sent.networks?.length && portDefinitions?.length) {
    problems.push(["", "cannot specify both an IP address and port"]);
  }
  const fetch = choose(problems, {
    old: uris?.map(artifactOf),
    successor: sent.fetch,
    stored: stored?.fetch,
    gist: ({ uri }) => uri,
    conflict: ["/uris", "may not be set in conjunction with fetch"],
  });
  const container = withDiscoveredPorts(containerOf(problems, sent, stored), sent);
  return checked(
    withoutUndefined({ ...rest, networks, portDefinitions, fetch, container }),
    problems,
  );
}

interface Forms<Item> {
  /** Already converted. */
  readonly old: readonly Item[] | undefined;
  readonly successor: readonly Item[] | undefined;
  readonly stored: readonly Item[] | undefined;
  /** What the old form can express. */
  readonly gist: (item: Item) => unknown;
  readonly conflict: Problem;
}

function choose<Item>(
  problems: Problem[],
  { old, successor, stored, gist, conflict }: Forms<Item>,
): readonly Item[] | undefined {
  if (old === undefined || successor === undefined) return successor ?? old;
  const agrees = (other?: readonly Item[]) => isSameJson(old.map(gist), other?.map(gist));
  if (old.length === 0 || agrees(successor) || agrees(stored)) return successor;
  if (successor.length > 0 && !isSameJson(successor, stored)) problems.push(conflict);
  return old;
}

function* oldFieldProblems({ ports = [], ipAddress, container }: SentApp): Problems {
  if (hasDuplicates(ports) && !container?.portMappings) yield ["", "ports must be unique"];
  if (container?.docker?.network === "NONE")
    yield ["/container/docker/network", "unsupported docker network type NONE"];
  if (container?.type === "DOCKER" && ipAddress?.discovery?.ports.length) {
    yield ["/ipAddress", "ipAddress/discovery is not allowed for Docker containers"];
  }
}

function oldNetworks({ ipAddress, container }: SentApp): readonly Network[] | undefined {
  const { networkName: name, labels } = ipAddress ?? {};
  const kind =
    container?.docker?.network ?? (ipAddress && (name === BRIDGE_NETWORK ? "BRIDGE" : "USER"));
  if (kind === "BRIDGE") return [{ mode: "container/bridge", labels }];
  if (kind === "USER") return [{ mode: "container", name, labels }];
  return kind && [{ mode: "host" }];
}

function artifactOf(uri: string): Artifact {
  const extract = /\.(tar|tar\.bz2|tar\.xz|gz|tgz|tbz2|txz|zip)$/.test(uri);
  return { uri, extract, executable: false, cache: false };
}

function containerOf(
  problems: Problem[],
  { container }: SentApp,
  stored: App | undefined,
): Container | undefined {
  if (container?.docker === undefined) return container;
  const { network: _, portMappings: old, ...docker } = container.docker;
  const portMappings = choose(problems, {
    old,
    successor: container.portMappings,
    stored: stored?.container?.portMappings,
    gist: (mapping) => mapping,
    conflict: ["/container", "cannot specify both portMappings and docker.portMappings"],
  });
  return { ...container, docker, portMappings };
}

/** The ports in `ipAddress.discovery` are mappings without a host port. */
function withDiscoveredPorts(
  container: Container | undefined,
  { ipAddress }: SentApp,
): Container | undefined {
  const ports = ipAddress?.discovery?.ports ?? [];
  if (ports.length === 0 || container?.portMappings?.length) return container;
  const portMappings = ports.map(({ number, ...rest }) => ({
    containerPort: number,
    servicePort: 0,
    ...rest,
  }));
  return { type: "MESOS", volumes: [], ...container, portMappings };
}
