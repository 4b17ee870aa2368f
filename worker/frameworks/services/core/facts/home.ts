/**
 * The services and shared volumes that must be on one agent, and that agent. It follows from where
 * volumes and instances are.
 */

import {
  instancesOf,
  type RunSpec,
  schedulingOf,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { admits } from "../../../../sdk/placement/constraints.ts";
import { type Constraint, type Needs, totalScalars } from "../../../../sdk/placement/needs.ts";
import { fieldOf, type Site } from "../../../../sdk/placement/site.ts";
import { needsFor } from "../../../core/tenants.ts";
import { parentOf } from "../../model/ids.ts";
import { needsOf } from "../../model/needs.ts";
import { leastInstancesOf } from "../../model/pool.ts";
import { isInProject } from "../../model/project.ts";
import type { SharedVolumeRow } from "../rows/volumes.ts";
import type { AgentRow, Definition, InstanceRow } from "../rows.ts";
import { agentOf, definitionOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import { obstacleOf, spreads } from "./reach.ts";
import {
  DEFAULT_SIZE_MB,
  isOnLostAgent,
  mounts,
  projectVolumes,
  siblingsOf,
} from "./shared-volumes.ts";

export interface Home {
  readonly agentId: string;
  readonly hostname: string;
  /** Volumes or reservations keep the project there. */
  readonly isPinned: boolean;
}

/** Undefined if the service is not tied, or is free to choose an agent. */
export function homeOf(state: State, spec: RunSpec): Home | undefined {
  if (!isTied(state, spec)) return undefined;
  const { closuresOfAgent } = state.index;
  // A pending volume holds no data, so it need not wait for its agent.
  const volume = usedVolumes(state, spec).find(
    (it) =>
      !it.pending ||
      !(it.pending.misfit || isOnLostAgent(state, it) || closuresOfAgent.has(it.agentId)),
  );
  if (volume) return { agentId: volume.agentId, hostname: volume.hostname ?? "", isPinned: true };
  const members = tiedServices(state, spec);
  const instances = members.flatMap(({ id }) => instancesOfService(state, id));
  const pin = instances.find((it) => it.reservation && it.goal !== "DECOMMISSIONED")?.site;
  if (pin) return { ...pin, isPinned: true };
  const wanted = members
    .flatMap((it) => (instancesOf(it.spec) > 0 && needsOf(it.spec).constraints) || [])
    .filter(isAboutAgent);
  const suits = (agent?: Site) =>
    !agent || wanted.every((it) => admits(it, fieldOf(agent, it.field)));
  // A constraint that no agent meets must not keep the other members from restarting.
  const mayStay = (agent?: Site) => suits(agent) || !state.agents.rows().some(suits);
  // The others stay with a running step, and with an instance that is not replaced when it is lost.
  const canStay = (it: InstanceRow): boolean => {
    const own = definitionOf(state, it).spec;
    if (!it.site || !isInProject(own)) return false;
    if (it.lostSinceMs) return schedulingOf(own).unreachableStrategy === "disabled";
    return (
      own.rimrock.step || (!closuresOfAgent.has(it.site.agentId) && mayStay(agentOf(state, it)))
    );
  };
  // The newest launch counts, so a project that has moved stays when its lost machine returns.
  const site = instances
    .sort((a, b) => (b.launch?.stagedMs ?? 0) - (a.launch?.stagedMs ?? 0))
    .find(canStay)?.site;
  return site && { agentId: site.agentId, hostname: site.hostname, isPinned: false };
}

/** The agents on which new instances may start, whatever their resources. */
export function possibleAgents(state: State, spec: RunSpec): readonly AgentRow[] {
  const wanted = (needsOf(spec).constraints ?? []).filter(isAboutAgent);
  const [homeId, obstacle] = [homeOf(state, spec)?.agentId, obstacleOf(state, spec)];
  const suited = state.agents
    .rows()
    .filter((agent) => wanted.every((it) => admits(it, fieldOf(agent, it.field))));
  const home = suited.find(({ agentId }) => agentId === homeId);
  return home ? [home] : suited.filter((it) => !it.isLost && !obstacle(it.agentId));
}

/** What `members` ask of the agent that `first` is about to choose for them. */
export function projectNeeds(
  state: State,
  first: Definition,
  members = tiedServices(state, first.spec),
): Needs {
  const others = members.filter((it) => it.id !== first.id && instancesOf(it.spec) > 0);
  return jointNeeds(first, others);
}

export type Member = Pick<Definition, "spec" | "author">;

export function jointNeeds(first: Member, others: readonly Member[]): Needs {
  const all = [first, ...others].map(({ spec, author }) => ({
    ...needsFor(author, needsOf(spec)),
    count: Math.max(1, leastInstancesOf(spec)),
    shared: sharedVolumesOf(spec),
  }));
  const parts = all.map(({ parts, count, volumes = [] }) => {
    const disks = volumes.map((it) => ({ scalars: { disk: it.type === "root" ? it.sizeMb : 0 } }));
    const one = [...totalScalars({ parts: [...parts, ...disks] })];
    const scalars = Object.fromEntries(one.map(([name, amount]) => [name, amount * count]));
    return { scalars, ports: parts.flatMap(({ ports = [] }) => ports) };
  });
  const shared = all.flatMap((it) => it.shared).sort((a, b) => (a.size ?? 0) - (b.size ?? 0));
  const disks = new Map(
    shared.map(({ name, size: disk = DEFAULT_SIZE_MB }) => [name, { scalars: { disk } }]),
  );
  // The members' own volumes count only as disk here.
  const ofVolumes = all.some(({ volumes }) => volumes?.length) ? (["volumes"] as const) : [];
  return {
    ...needsOf(first.spec),
    volumes: [],
    parts: [...parts, ...disks.values()],
    constraints: all.flatMap(({ constraints = [] }) => constraints).filter(isAboutAgent),
    abilities: [...new Set([...all.flatMap(({ abilities = [] }) => abilities), ...ofVolumes])],
  };
}

/** The other constraints compare the instances of one service. */
function isAboutAgent({ operator, value }: Constraint): boolean {
  return Boolean(value) && operator !== "GROUP_BY" && operator !== "MAX_PER";
}

/** The services that are being deployed, and are tied to an agent. Offers do not show them yet. */
export function unstartedMembers(state: State): readonly (Definition & { readonly site: Site })[] {
  return [...state.index.deploymentsOfService.headings()].sort().flatMap((id) => {
    const row = instancesOfService(state, id).some(({ launch }) => launch)
      ? undefined
      : state.services.get(id);
    const site = row && state.agents.get(homeOf(state, row.spec)?.agentId ?? "");
    return site ? { ...row, site } : [];
  });
}

/** Precedes the reason why offers do not fit. Empty outside a project. */
export function homeText(state: State, spec: RunSpec): string {
  if (!isTied(state, spec)) return "";
  const home = homeOf(state, spec);
  const place = home
    ? `agent ${home.hostname}${home.isPinned ? ", which has their volumes" : ""}`
    : "one agent, which must fit them all";
  if (spreads(state, spec)) return `The services that share its volumes run on ${place}. `;
  return `The services of ${parentOf(spec.id)} run together on ${place}. Spreading them needs WireGuard. `;
}

/** Whether all its instances run on one agent. */
export function isTied(state: State, spec: RunSpec): boolean {
  return sharedVolumesOf(spec).length > 0 || (isInProject(spec) && !spreads(state, spec));
}

/** The whole project, or if it spreads, the services that a chain of volumes links to this one. */
export function tiedServices(state: State, spec: RunSpec): readonly Definition[] {
  const all = siblingsOf(state, spec).filter((it) => isInProject(it.spec));
  if (!spreads(state, spec)) return all;
  const namesOf = (it: RunSpec) => sharedVolumesOf(it).map(({ name }) => name);
  const names = new Set(namesOf(spec));
  // The loop also visits the names that it adds.
  for (const name of names)
    for (const together of all.map((it) => namesOf(it.spec)))
      for (const other of together.includes(name) ? together : []) names.add(other);
  return all.filter((it) => namesOf(it.spec).some((name) => names.has(name)));
}

/** Those that tie the service to an agent, its own first. */
export function usedVolumes(state: State, spec: RunSpec): readonly SharedVolumeRow[] {
  if (!isInProject(spec)) return [];
  const [all, tied] = [projectVolumes(state, spec), tiedServices(state, spec)];
  const names = new Set(tied.flatMap((it) => sharedVolumesOf(it.spec).map(({ name }) => name)));
  const used = all.filter(({ name }) => names.has(name));
  return [...new Set([...all.filter((it) => mounts(state, spec, it)), ...used])];
}
