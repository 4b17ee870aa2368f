/** The agent of a project (`model/project.ts`). It follows from where volumes and instances are. */

import {
  constraintsOf,
  instancesOf,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { admits } from "../../../../sdk/placement/constraints.ts";
import { type Needs, totalScalars } from "../../../../sdk/placement/needs.ts";
import { fieldOf } from "../../../../sdk/placement/site.ts";
import { needsFor } from "../../../core/tenants.ts";
import { placementConstraints } from "../../../task/constraints.ts";
import { parentOf } from "../../model/ids.ts";
import { needsOf } from "../../model/needs.ts";
import { leastInstancesOf } from "../../model/pool.ts";
import { isInProject } from "../../model/project.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { agentOf, definitionOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import {
  DEFAULT_SIZE_MB,
  isOnLostAgent,
  projectVolumes,
  siblingsOf,
} from "../volumes/shared-rows.ts";

export interface Home {
  readonly agentId: string;
  readonly hostname: string;
  /** Volumes or reservations keep the project there. */
  readonly isPinned: boolean;
}

/** Undefined if the service is in no project, or if the project is free to choose an agent. */
export function homeOf(state: State, spec: RunSpec): Home | undefined {
  if (!isInProject(spec)) return undefined;
  const volume = projectVolumes(state, spec).find((it) => !it.pending || !isOnLostAgent(state, it));
  const members = membersOf(state, spec);
  const instances = members.flatMap(({ id }) => instancesOfService(state, id));
  const pin =
    volume ?? instances.find((it) => it.reservation && it.goal !== "DECOMMISSIONED")?.site;
  if (pin) return { agentId: pin.agentId, hostname: pin.hostname ?? pin.agentId, isPinned: true };
  const rules = members.flatMap((it) => placementConstraints(constraintsOf(it.spec)));
  const canStay = (it: InstanceRow): boolean => {
    const agent = agentOf(state, it);
    if (!agent || it.lostSinceMs || state.index.closuresOfAgent.has(agent.agentId)) return false;
    return (
      isInProject(definitionOf(state, it).spec) &&
      rules.every((rule) => admits(rule, fieldOf(agent, rule.field)))
    );
  };
  // The newest launch counts, so a project that has moved stays when its lost machine returns.
  const site = instances
    .sort((a, b) => (b.launch?.stagedMs ?? 0) - (a.launch?.stagedMs ?? 0))
    .find(canStay)?.site;
  return site && { agentId: site.agentId, hostname: site.hostname, isPinned: false };
}

function membersOf(state: State, spec: RunSpec): readonly Definition[] {
  return siblingsOf(state, spec).filter((it) => isInProject(it.spec));
}

/** What the whole project asks of the agent that `first` is about to choose for it. */
export function projectNeeds(state: State, first: Definition): Needs {
  const others = membersOf(state, first.spec).filter(
    (it) => it.id !== first.id && instancesOf(it.spec) > 0,
  );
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
  return {
    ...needsOf(first.spec),
    volumes: [],
    parts: [...parts, ...disks.values()],
    constraints: all.flatMap(({ constraints = [] }) => constraints),
    abilities: [...new Set(all.flatMap(({ abilities = [] }) => abilities))],
  };
}

/** Precedes the reason why offers do not fit. Empty outside a project. */
export function homeText(state: State, spec: RunSpec): string {
  if (!isInProject(spec)) return "";
  const home = homeOf(state, spec);
  const place = home
    ? `agent ${home.hostname}${home.isPinned ? ", which has their volumes" : ""}`
    : "one agent, which must fit them all";
  return `The services of ${parentOf(spec.id)} run together on ${place}. `;
}
