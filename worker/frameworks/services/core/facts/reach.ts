/** Which agents a project may spread over: those with WireGuard that reach the ones it is on. */

import { ROUTER_ATTRIBUTE } from "../../../../protocol/agents/router.ts";
import { apartText, whyApart } from "../../../../protocol/link/peers.ts";
import { type Port, portsOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { projectOf } from "../../../../protocol/tasks/networks.ts";
import { routesOf } from "../../model/hosts.ts";
import {
  hasSegments,
  isPrivatePort,
  isRoutablePort,
  publishedOf,
} from "../../model/private-network.ts";
import { isInProject } from "../../model/project.ts";
import type { AgentRow } from "../rows.ts";
import { agentOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import { projectVolumes, siblingsOf, usersOf } from "./shared-volumes.ts";

/** The project's agents: those that its volumes tie it to, and then all, in order of arrival. */
export function agentsOf(state: State, spec: RunSpec) {
  const volumes = projectVolumes(state, spec).filter((it) => usersOf(state, it).length > 0);
  const instances = siblingsOf(state, spec)
    .flatMap((it) => (isInProject(it.spec) ? instancesOfService(state, it.id) : []))
    .sort((a, b) => (a.launch?.stagedMs ?? 0) - (b.launch?.stagedMs ?? 0));
  const reserved = instances.flatMap((it) => (it.reservation && it.site) || []);
  const pinned = new Set([...volumes, ...reserved].map(({ agentId }) => agentId));
  return {
    pinned,
    all: new Set([...pinned, ...instances.flatMap((it) => it.site?.agentId ?? [])]),
  };
}

/** False while the project has to stay on one agent. */
export function spreads(state: State, spec: RunSpec): boolean {
  if (!isInProject(spec) || !state.agents.rows().some(({ tunnels }) => tunnels)) return false;
  return [...agentsOf(state, spec).all].every((id) => !lacksTunnel(state, id));
}

function lacksTunnel({ agents }: State, agentId: string): boolean {
  return agents.has(agentId) && !agents.get(agentId)?.tunnels;
}

/**
 * The result completes "Agent node1 is …". An agent sets up its tunnel only for a task, so it is
 * assumed to reach the others until it reports otherwise. Then the later arrival gives way.
 */
export function obstacleOf(state: State, spec: RunSpec): (agentId: string) => string | undefined {
  if (!spreads(state, spec)) return () => undefined;
  const { pinned, all } = agentsOf(state, spec);
  const peers = state.peers.rows();
  const settled = new Set(pinned);
  const obstacle = (agentId: string): string | undefined => {
    if (lacksTunnel(state, agentId))
      return "without WireGuard, which the project needs (see rimrock-agent check)";
    const own = state.peers.get(agentId);
    if (own === undefined || settled.has(agentId)) return undefined;
    for (const other of Array.from(settled, (id) => state.peers.get(id))) {
      const why = other && !other.isLost && whyApart(own, other, peers);
      if (why)
        return `unable to reach the project on ${other.hostname} from ${own.hostname} (${why})`;
    }
    return undefined;
  };
  for (const id of all) if (!obstacle(id)) settled.add(id);
  const routers = portsOf(spec).some((_, index) => isRoutablePort(spec, index))
    ? peers.filter((it) => it.isRouter && it.publicKey && !it.isLost)
    : [];
  const unrouted = (id: string): string | undefined => {
    const own = state.peers.get(id);
    const whys = routers.map((it) => own && apartText(own, it, peers));
    return whys.every(Boolean) ? whys[0] && `out of the routers' reach: ${whys[0]}` : undefined;
  };
  // An update must not take a service away from the routers. If they reach none of it, it stays.
  if ([...settled].every(unrouted)) return obstacle;
  return (id) => obstacle(id) ?? (pinned.has(id) ? undefined : unrouted(id));
}

/** Sentences about the routers and the project's agents that do not reach the service's. */
export function reachWarnings(state: State, spec: RunSpec): readonly string[] {
  const all = isInProject(spec) ? state.peers.rows() : [];
  const live = all.filter(({ isLost }) => !isLost);
  const own = live.filter(({ members }) => members.some(({ service }) => service === spec.id));
  const others = live.filter(
    (it) =>
      (it.isRouter && portsOf(spec).length > 0) ||
      it.members.some(({ project }) => project === projectOf(spec)),
  );
  const texts = own.flatMap((a) => others.flatMap((b) => apartText(a, b, all) ?? []));
  const isPlain = !hasSegments(spec) && own.some((it) => !it.publicKey);
  const plain = isPlain ? " Routers use unencrypted host ports." : "";
  const apart = texts.slice(0, 5).map((text) => `On the private network, ${text}.${plain}`);
  const used = () => instancesOfService(state, spec.id).flatMap((it) => agentOf(state, it) ?? []);
  return [...apart, ...unroutedWarnings(state, spec, used)];
}

/** Without a host port, only the tunnel leads from another machine's router to this port. */
export function tunneledPortOf(spec: RunSpec): Port | undefined {
  if (!hasSegments(spec)) return undefined;
  const shared = publishedOf(spec).filter((_, at) => !spec.rimrock.publish?.[at]?.hostIp);
  const route = [...routesOf(spec), ...shared].find(({ port }) => isPrivatePort(spec, port));
  return route && portsOf(spec)[route.port];
}

export function routersOf({ agents }: State): readonly AgentRow[] {
  return agents.rows().filter(({ attributes }) => ROUTER_ATTRIBUTE in attributes);
}

/** Like `obstacleOf`, for a project without WireGuard. Undefined if it needs no router. */
export function unroutedObstacle(state: State, spec: RunSpec) {
  if (!siblingsOf(state, spec).some((it) => tunneledPortOf(it.spec))) return undefined;
  const ips = new Set<string | undefined>(routersOf(state).map(({ ip }) => ip));
  return (id: string) => (ips.has(state.agents.get(id)?.ip) ? undefined : "without a router");
}

export function lacksTunnelTo(state: State, router: AgentRow, { ip, tunnels }: AgentRow): boolean {
  const hasTunnel = router.tunnels || state.peers.get(router.agentId)?.publicKey;
  return ip !== router.ip && !(tunnels && hasTunnel);
}

/** `placesOf`: where the service runs, or may run. */
export function unroutedWarnings(
  state: State,
  spec: RunSpec,
  placesOf: () => readonly AgentRow[],
): readonly string[] {
  const port = tunneledPortOf(spec);
  if (port === undefined) return [];
  const agents = placesOf();
  const advice = `Install WireGuard, or add a host port: hostPort: 0, or in Compose ports: ["${port.containerPort}"].`;
  const texts = routersOf(state).flatMap((router) => {
    const apart = agents.filter((it) => lacksTunnelTo(state, router, it));
    const names = [...new Set(apart.map(({ hostname }) => hostname))].slice(0, 5).join(", ");
    const fact = `The router on ${router.hostname} cannot reach ${names} without WireGuard on both`;
    return names ? `${fact}, so its requests fail if the service runs there. ${advice}` : [];
  });
  return texts.slice(0, 5);
}
