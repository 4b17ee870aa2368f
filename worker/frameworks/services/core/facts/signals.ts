/**
 * What agents report about a service's network and requests. Whether that is a problem, and when
 * to alert, is decided elsewhere. A service is marked dirty whenever its signals may have changed.
 */

import { isCut, whyApart } from "../../../../protocol/link/peers.ts";
import { REQUEST_FAULTS } from "../../../../protocol/link/traffic.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { projectOf } from "../../../../protocol/tasks/networks.ts";
import { routesOf } from "../../model/hosts.ts";
import { publishedOf } from "../../model/private-network.ts";
import { isInProject } from "../../model/project.ts";
import { isServing } from "../rows/instance-facts.ts";
import type { RouterFaultsRow } from "../rows/traffic.ts";
import type { AgentRow, PeerRow } from "../rows.ts";
import { agentOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import { lacksTunnelTo, routersOf, tunneledPortOf } from "./reach.ts";

const SIGNALS_MAX = 5;

export interface Signal {
  readonly code: "LINK_DOWN" | "ROUTER_CUT_OFF" | "REQUESTS_FAIL" | "REQUESTS_HANG";
  readonly agentIds: readonly string[];
  /** Sentences with hostnames and advice, and without numbers that change. */
  readonly text: string;
}

/** The broken links to where the service runs now. They may be seconds old. */
export function linkFaults(state: State, spec: RunSpec): readonly Signal[] {
  if (!isInProject(spec)) return [];
  return firstOf([...splitsOf(state, spec), ...cutOffRoutersOf(state, spec)]);
}

/** The routers at which nearly all of the service's requests keep failing, or a part of them. */
export function requestFaults(state: State, id: string, extent?: "PART"): readonly Signal[] {
  const routers = routersWithFault(state, id).filter((it) => it.extents?.[id]?.type === extent);
  return REQUEST_FAULTS.flatMap((code) => {
    const at = routers.filter(({ faults }) => faults[id] === code).slice(0, SIGNALS_MAX);
    if (at.length === 0) return [];
    const subject = extent ? "Some requests" : "Requests";
    const text = `${subject} ${failureText(id, at)}.${instanceText(state, id, at)}`;
    return { code, agentIds: at.map(({ agentId }) => agentId), text };
  });
}

/** One client's failures on one URL, which say little about the service. */
export function brokenUrlText(state: State, id: string): string | undefined {
  for (const router of routersWithFault(state, id)) {
    const extent = router.extents?.[id];
    if (extent?.type === "URL")
      return `Its requests for ${extent.path} ${failureText(id, [router])}`;
  }
  return undefined;
}

function routersWithFault(state: State, id: string): readonly RouterFaultsRow[] {
  return state.routerFaults
    .rows()
    .filter(({ agentId, faults }) => id in faults && !state.agents.get(agentId)?.isLost)
    .sort((a, b) => (a.agentId < b.agentId ? -1 : 1));
}

function failureText(id: string, routers: readonly RouterFaultsRow[]): string {
  const names = routers.map(({ hostname }) => hostname).sort();
  const isError = routers[0]?.faults[id] === "REQUESTS_FAIL";
  const what = isError ? "fail with a 5xx status" : "get no response";
  return `${what} at the router${names.length > 1 ? "s" : ""} on ${names.join(", ")}`;
}

/** Names the instance that all failed requests went to, if the service has others. */
function instanceText(state: State, id: string, routers: readonly RouterFaultsRow[]): string {
  const blamed = routers.map(({ extents }) => extents?.[id]);
  const ids = new Set(blamed.map((it) => (it?.type === "PART" ? it.instanceId : undefined)));
  const serving = instancesOfService(state, id).filter(isServing);
  const instance = ids.size === 1 ? serving.find((it) => ids.has(it.id)) : undefined;
  const task = serving.length > 1 && instance?.launch?.tasks[0];
  return task ? ` All of them went to task ${task.id} on ${instance?.site?.hostname}.` : "";
}

/** All services of the project get the same text for one link. */
function splitsOf(state: State, spec: RunSpec): readonly Signal[] {
  const all = state.peers.rows();
  const project = projectOf(spec);
  const used = all.filter((it) => !it.isLost && it.members.some((m) => m.project === project));
  const own = used.filter(({ members }) => members.some(({ service }) => service === spec.id));
  return own.flatMap((peer) =>
    used.flatMap((other): Signal[] => {
      const [a, b] = peer.subnet < other.subnet ? [peer, other] : [other, peer];
      const why = whyBroken(a, b, all);
      if (why === undefined) return [];
      const text = `On the private network, ${a.hostname} and ${b.hostname} cannot reach each other (${why}).`;
      return [{ code: "LINK_DOWN", agentIds: [a.agentId, b.agentId], text }];
    }),
  );
}

/** A router that reaches some instances sends all requests to those. */
function cutOffRoutersOf(state: State, spec: RunSpec): readonly Signal[] {
  if (routesOf(spec).length + publishedOf(spec).length === 0) return [];
  const routers = routersOf(state).filter(
    (it) => !it.isLost && !state.peers.get(it.agentId)?.isLost,
  );
  if (routers.length === 0) return [];
  const running = instancesOfService(state, spec.id).filter((it) => it.launch && !it.lostSinceMs);
  const agents = [...new Set(running.flatMap((it) => agentOf(state, it) ?? []))];
  const names = agents.map(({ hostname }) => hostname).sort();
  return routers.flatMap((router): Signal[] => {
    const whys = agents.map((it) => whyUnrouted(state, spec, { router, agent: it }));
    if (whys.length === 0 || !whys.every(Boolean)) return [];
    const text = `The router on ${router.hostname} cannot reach ${names.slice(0, SIGNALS_MAX).join(", ")}, so its requests fail (${whys[0]}).`;
    return [{ code: "ROUTER_CUT_OFF", agentIds: [router.agentId], text }];
  });
}

function whyUnrouted(
  state: State,
  spec: RunSpec,
  { router, agent }: Record<"router" | "agent", AgentRow>,
): string | undefined {
  if (lacksTunnelTo(state, router, agent)) {
    // Otherwise the router uses a host port.
    const port = tunneledPortOf(spec)?.containerPort;
    if (port === undefined) return undefined;
    return `install WireGuard on both, or add a host port: hostPort: 0, or in Compose ports: ["${port}"]`;
  }
  const [a, b] = [state.peers.get(router.agentId), state.peers.get(agent.agentId)];
  return a && b && !b.isLost ? whyBroken(a, b, state.peers.rows()) : undefined;
}

function whyBroken(a: PeerRow, b: PeerRow, all: readonly PeerRow[]): string | undefined {
  const advice = `check that UDP gets through between ${a.endpoint} and ${b.endpoint}`;
  return whyApart(a, b, all) ?? (isCut(a, b) ? advice : undefined);
}

function firstOf(signals: readonly Signal[]): readonly Signal[] {
  const distinct = [...new Map(signals.map((it) => [it.text, it])).values()];
  return distinct.sort((a, b) => (a.text < b.text ? -1 : 1)).slice(0, SIGNALS_MAX);
}
