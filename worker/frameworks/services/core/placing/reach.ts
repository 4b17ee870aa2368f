/** Which agents a project may spread over: those with WireGuard that reach the ones it is on. */

import { apartText, whyApart } from "../../../../protocol/link/peers.ts";
import { projectOf } from "../../../../protocol/networks.ts";
import { ROUTER_ATTRIBUTE } from "../../../../protocol/router.ts";
import { portsOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { routesOf } from "../../model/hosts.ts";
import {
  hasSegments,
  isPrivatePort,
  isRoutablePort,
  publishedOf,
} from "../../model/private-network.ts";
import { isInProject } from "../../model/project.ts";
import { agentOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import { projectVolumes, siblingsOf, usersOf } from "../volumes/shared-rows.ts";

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
  return [...apart, ...unroutedWarnings(state, spec)];
}

/** Without a host port, only the tunnel leads from another machine's router to the service. */
function unroutedWarnings(state: State, spec: RunSpec): readonly string[] {
  const shared = publishedOf(spec).filter((_, at) => !spec.rimrock.publish?.[at]?.hostIp);
  const routes = hasSegments(spec) ? [...routesOf(spec), ...shared] : [];
  if (!routes.some(({ port }) => isPrivatePort(spec, port))) return [];
  const routers = state.agents.rows().filter(({ attributes }) => ROUTER_ATTRIBUTE in attributes);
  const agents = new Set(instancesOfService(state, spec.id).map((it) => agentOf(state, it)));
  const texts = [...agents].flatMap((own) =>
    routers.flatMap(({ agentId, ip, hostname, tunnels }) => {
      const isLinked = own?.tunnels && (tunnels || state.peers.get(agentId)?.publicKey);
      if (own === undefined || ip === own.ip || isLinked) return [];
      const advice = `Run 'rimrock-agent check' there, or constrain the project to ${hostname}.`;
      return `The router on ${hostname} cannot reach ${own.hostname} without WireGuard on both. ${advice}`;
    }),
  );
  return texts.slice(0, 5);
}
