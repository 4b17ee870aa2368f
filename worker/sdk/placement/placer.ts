/** Chooses an agent for one instance of a service after another. */

import { lackOf } from "../../protocol/agents/abilities.ts";
import type { FleetTerms } from "../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { assert } from "../../std/assert.ts";
import { cutText } from "../../std/cut-text.ts";
import { groupsOf } from "../../std/groups.ts";
import { err } from "../../std/result.ts";
import { Candidates, evensHosts, isOnlyHost } from "./candidates.ts";
import { admits, meets, type Peers } from "./constraints.ts";
import { EXCLUDED } from "./failure-text.ts";
import { busyPortsOn, type Failures, failureCounts, patienceEndMs } from "./failures.ts";
import { type Bond, fleetMisfit } from "./fleets.ts";
import { gpuMismatch, hasGpus, wantsGpus } from "./gpus.ts";
import { maintenanceConflict } from "./maintenance.ts";
import { type Constraint, constraintText, type Needs, totalScalars } from "./needs.ts";
import { type Leftover, type Leftovers, packRankOf, roomFor } from "./packing.ts";
import type { Misfit, Rejections } from "./reasons.ts";
import { type Holder, persistenceId } from "./reservations.ts";
import { findVolume, type Share, takeShare, usableResources } from "./share.ts";
import { fieldOf, type Site } from "./site.ts";
import { takeSpareShare } from "./spare.ts";

/** A machine of a fleet may be gone by the time that an older leftover is read. */
const LEFTOVER_FRESH_MS = 10_000;

/** The time, randomness and framework details that placement depends on. */
export interface Circumstances {
  /** The current time, in milliseconds since the epoch. */
  readonly nowMs: number;
  /** Returns a number from 0 up to 1, such as `Math.random`. */
  readonly random: () => number;
  /** The framework's principal, which is recorded in its reservations and volumes. */
  readonly principal?: string | undefined;
  /** The master's region. Instances stay in it unless they have a constraint on `@region`. */
  readonly homeRegion?: string | undefined;
  /** Pass the same object with every batch, so that packing can look beyond one batch. */
  readonly leftovers?: Leftovers | undefined;
}

/**
 * What a `Placer` should place: one service's needs and its existing instances. Each new placement
 * is added to `spread`.
 */
export interface Wish extends Peers {
  /** What each instance requires. */
  readonly needs: Needs;
  /** Rules out an agent, with a phrase that completes "Agent node1 is …". */
  readonly obstacle?: ((agentId: string) => string | undefined) | undefined;
  /** Records why offers did not fit. */
  readonly rejections?: Pick<Rejections, "record"> | undefined;
  /**
   * Agents whose offers may still arrive. GROUP_BY without a number holds instances back for them.
   * List an agent only briefly, because a full agent is never offered.
   */
  readonly awaited?: readonly Site[] | undefined;
  /** Recent failed launches. Their agents are used only if no other agent fits. */
  readonly failures?: Failures | undefined;
  /**
   * When the instances began to wait for offers. For 2 s from then, packed instances wait for a
   * fuller agent of `Circumstances.leftovers` that is not in this batch. So do all instances that
   * would use a machine of a fleet, also for a fixed agent.
   */
  readonly sinceMs?: number | undefined;
  /**
   * The longest that an instance may run. It avoids agents whose maintenance begins within that
   * time. Default: five minutes.
   */
  readonly limitMs?: number | undefined;
  /**
   * Takes only spare CPUs, which are offered to frameworks with the capability REVOCABLE_RESOURCES.
   * They cannot be reserved, so the instance must have no volumes.
   */
  readonly onSpareCpus?: boolean | undefined;
  /**
   * The instances run on an agent for its own sake, like a log shipper or a backup. A fleet that
   * admits only certain roles, or only work with GPUs, still takes them.
   */
  readonly servesAgent?: boolean | undefined;
  /**
   * Several instances use two hosts if they can. Otherwise they fill one machine of a fleet after
   * the other.
   */
  readonly wantsTwoHosts?: boolean | undefined;
  /**
   * Unless the needs have a `placement`, instances fill one agent with GPUs after the other, so
   * that whole machines stay free. They never wait for a fuller agent.
   */
  readonly fillsGpuAgents?: boolean | undefined;
}

/** The requirements of one specific instance, in addition to its service's `Needs`. */
export interface Claim {
  /** Restricts the instance to this agent. */
  readonly agentId?: string | undefined;
  /** That agent has its data or reservation, so a fleet that is closed to it still takes it. */
  readonly isBound?: boolean | undefined;
  /** Identifies the instance's reserved resources. Required if the instance has volumes. */
  readonly reservation?:
    | {
        /** A permanent name for the instance. It must not contain "#" or "/". */
        readonly key: string;
        /**
         * NEW creates what is missing; use it until a task has started on the volumes. EXISTING
         * waits for them, and ignores constraints, since the data cannot move.
         */
        readonly volumes: "NEW" | "EXISTING";
        /** Fits what it has reserved to the needs: see `Share.isResizing`. */
        readonly resizes?: boolean | undefined;
        /** With EXISTING: the ids of the volumes that it has. Any others are created. */
        readonly volumeIds?: readonly string[] | undefined;
      }
    | undefined;
}

/** The agent, role and resources that were chosen for one instance. */
export interface Placement extends Share {
  readonly site: Site;
  readonly role: string;
  /** What the agent cannot run, if its offers say so. */
  readonly limits?: mesos.Offer["rimrock"];
}

/** What is left of one agent's offers to one role. */
export interface Lot {
  readonly site: Site;
  readonly offerIds: mesos.OfferID[];
  readonly unavailability?: mesos.Unavailability | undefined;
  resources: readonly mesos.Resource[];
  /** Instances of any service that this batch has put here. */
  placed: number;
  /** How many more its one ACCEPT can carry. */
  room: number;
  /** It was passed over, and is wanted again at this time. */
  wantedAtMs?: number | undefined;
  /** Other work may want it, and would evict spare work from it. */
  isWantedByOthers?: boolean | undefined;
  readonly limits?: mesos.Offer["rimrock"];
  readonly fleet?: FleetTerms | undefined;
}

/** Chooses an agent for each instance of one service. Create it with `OfferPool.placer`. */
export class Placer {
  readonly #lots: ReadonlyMap<string, Lot>;
  readonly #wish: Wish;
  readonly #circumstances: Circumstances;
  /** For GROUP_BY without a number, the most that one value may hold for now. */
  readonly #shares: ReadonlyMap<Constraint, number>;
  /** By agent id. */
  readonly #failures: ReadonlyMap<string, number>;
  /** The fewest failures of an agent whose offer may still come. */
  readonly #awaitedFailures: number;
  /** The agents with room whose offers may still come. Read at the first need. */
  #awaited: readonly (Leftover & { readonly room: number })[] | undefined;
  #candidates: Candidates<Lot> | undefined;
  /** While `all` runs: the lots that it has used, as they were before. */
  #undo: Map<Lot, Pick<Lot, "resources" | "placed" | "room">> | undefined;

  /** `lots`: by agent id. */
  constructor(lots: ReadonlyMap<string, Lot>, wish: Wish, circumstances: Circumstances) {
    this.#lots = lots;
    this.#wish = wish;
    this.#circumstances = circumstances;
    this.#shares = sharesWhileWaiting(lots, wish);
    const { failures, needs } = wish;
    this.#failures = failureCounts(failures?.launches ?? [], needs);
    const isPatient = failures !== undefined && circumstances.nowMs < patienceEndMs(failures);
    this.#awaitedFailures = (isPatient ? failures.agents : [])
      .filter((site) => !lots.has(site.agentId) && this.#constraintMisfit(site) === undefined)
      .reduce((least, site) => Math.min(least, this.#failures.get(site.agentId) ?? 0), Infinity);
  }

  /** Places one instance and takes its resources from the offers. Undefined if no agent fits. */
  next(claim: Claim = {}): Placement | undefined {
    const { needs } = this.#wish;
    const { agentId, reservation } = claim;
    assert(reservation !== undefined || !needs.volumes?.length, "volumes come with a reservation");
    if (agentId !== undefined) {
      const lot = this.#lots.get(agentId);
      return lot && this.#placeOn(lot, claim);
    }
    assert(reservation?.volumes !== "EXISTING", "existing volumes come with their agent's id");
    this.#candidates ??= this.#newCandidates();
    for (let lot = this.#candidates.take(); lot !== undefined; lot = this.#candidates.take()) {
      const placement = this.#placeOn(lot, claim);
      if (placement === undefined) continue;
      this.#candidates.add(lot);
      return placement;
    }
    return undefined;
  }

  /**
   * Places `count` instances, or none: if they do not all fit, the offers stay as they were. It
   * does not wait for better agents, since the offers may not come together again.
   */
  all(count: number): readonly Placement[] | undefined {
    this.#undo = new Map();
    const placements: Placement[] = [];
    while (placements.length < count) {
      const placement = this.next();
      if (placement === undefined) break;
      placements.push(placement);
    }
    const used = this.#undo;
    this.#undo = undefined;
    if (placements.length === count) return placements;
    for (const [lot, before] of used) Object.assign(lot, before);
    for (const { site } of placements) this.#wish.spread.remove(site);
    this.#candidates = undefined;
    return undefined;
  }

  /**
   * As `all`, but in one zone, or else in one region. `widest` says how far apart the instances may
   * be at most. With "ZONE", the offers are asked for again in a moment, when more may have come.
   */
  close(count: number, widest: "ZONE" | "REGION" | "CLUSTER"): readonly Placement[] | undefined {
    const { nowMs, homeRegion } = this.#circumstances;
    const zoneOf = ({ site }: Lot) => `${site.region}\0${site.zone}`;
    const regionOf = ({ site }: Lot) => site.region ?? homeRegion;
    if (groupsOf(this.#lots.values(), zoneOf).length <= 1) return this.all(count);
    const candidates = this.#newCandidates();
    const lots: Lot[] = [];
    for (let lot = candidates.take(); lot; lot = candidates.take()) lots.push(lot);
    // Avoiding an agent that has failed matters more than the zone.
    const sound = lots.filter(({ site }) => !this.#failures.has(site.agentId));
    const groups = (sound.length < lots.length ? [sound, lots] : [lots]).flatMap((some) => [
      ...groupsOf(some, zoneOf),
      ...(widest === "ZONE" ? [] : groupsOf(some, regionOf)),
    ]);
    for (const group of groups) {
      const byId = new Map(group.map((lot) => [lot.site.agentId, lot]));
      const placements = new Placer(byId, this.#wish, this.#circumstances).all(count);
      if (placements !== undefined) return placements;
    }
    for (const lot of widest === "ZONE" ? lots : [])
      lot.wantedAtMs = Math.min(lot.wantedAtMs ?? Infinity, patienceEndMs({ sinceMs: nowMs }));
    return widest === "CLUSTER" ? this.all(count) : undefined;
  }

  /** Returns an agent that fits one instance now, and leaves the offers as they were. */
  peek(): Site | undefined {
    const copies = new Map(Array.from(this.#lots, ([id, lot]) => [id, { ...lot }]));
    const site = new Placer(copies, this.#wish, this.#circumstances).all(1)?.[0]?.site;
    if (site !== undefined) this.#wish.spread.remove(site);
    return site;
  }

  #newCandidates(): Candidates<Lot> {
    const { needs, spread } = this.#wish;
    return new Candidates<Lot>([...this.#lots.values()], {
      constraints: needs.constraints ?? [],
      spread,
      failures: this.#failures,
      packs: needs.placement === "pack",
      wantsTwoHosts: this.#wantsTwoHosts(),
      isSpared: wantsGpus(totalScalars(needs)) ? () => false : hasGpus,
      isFilled: this.#wish.fillsGpuAgents && !needs.placement ? hasGpus : () => false,
      roomOf: (lot) => packRankOf(needs, lot),
    });
  }

  #wantsTwoHosts(): boolean {
    const { wantsTwoHosts = false, instances, needs } = this.#wish;
    return wantsTwoHosts && instances > 1 && needs.placement !== "pack";
  }

  #bondOf({ agentId, isBound, reservation }: Claim): Bond {
    if (this.#wish.servesAgent || isBound || reservation?.volumes === "EXISTING") return "RESIDENT";
    return agentId === undefined ? "FREE" : "PINNED";
  }

  #placeOn(lot: Lot, claim: Claim): Placement | undefined {
    const { agentId, reservation } = claim;
    const { needs, spread, rejections, failures } = this.#wish;
    const { nowMs, random, principal } = this.#circumstances;
    const { site, resources, offerIds } = lot;
    if (lot.room <= 0) return undefined;
    const holder = reservation && { ...reservation, role: needs.role, principal };
    const obstacle =
      (holder && reservation?.volumes === "EXISTING"
        ? volumeMisfit(lot, needs, holder)
        : (roleMisfit(lot, needs, holder) ?? this.#constraintMisfit(site))) ??
      abilityMisfit(lot, needs) ??
      fleetMisfit(lot.fleet, needs, this.#bondOf(claim)) ??
      this.#maintenanceMisfit(lot);
    const busyPorts = busyPortsOn(failures?.launches ?? [], site.agentId);
    const take = this.#wish.onSpareCpus ? takeSpareShare : takeShare;
    const taken = obstacle ? err(obstacle) : take(resources, needs, { holder, random, busyPorts });
    const mayWait = taken.ok && agentId === undefined && this.#undo === undefined;
    const postponed = mayWait
      ? (this.#leaveToOthers(lot) ?? this.#postpone(lot) ?? this.#awaitFuller(lot))
      : undefined;
    const misfit = taken.ok ? postponed : taken.error;
    rejections?.record({ site, offerId: offerIds[0]?.value ?? "", atMs: nowMs, misfit });
    if (!taken.ok || postponed) return undefined;
    if (this.#undo?.has(lot) === false)
      this.#undo.set(lot, { resources, placed: lot.placed, room: lot.room });
    lot.resources = taken.value.rest;
    lot.placed++;
    lot.room--;
    spread.add(site);
    return { ...taken.value.share, site, role: needs.role, limits: lot.limits };
  }

  #maintenanceMisfit(lot: Lot): Misfit | undefined {
    const [{ nowMs }, { limitMs }] = [this.#circumstances, this.#wish];
    const conflict = maintenanceConflict(lot.unavailability, { nowMs, limitMs });
    if (conflict === undefined) return undefined;
    lot.wantedAtMs = Math.min(lot.wantedAtMs ?? Infinity, conflict.untilMs);
    return { reason: "AgentMaintenance", phrase: conflict.phrase, isOnlyInOffers: true };
  }

  /** Spare work passes over an agent that fits, until the work that would evict it has declined. */
  #leaveToOthers(lot: Lot): Misfit | undefined {
    if (!lot.isWantedByOthers || !this.#wish.needs.spare) return undefined;
    const untilMs = patienceEndMs({ sinceMs: this.#circumstances.nowMs });
    lot.wantedAtMs = Math.min(lot.wantedAtMs ?? Infinity, untilMs);
    const phrase = "briefly avoided because other work is waiting for its resources";
    return { reason: "UnfulfilledConstraint", phrase };
  }

  /** Passes over an agent that fits, if one with fewer failures may be about to make an offer. */
  #postpone(lot: Lot): Misfit | undefined {
    const { failures } = this.#wish;
    const count = this.#failures.get(lot.site.agentId) ?? 0;
    if (failures === undefined || count <= this.#awaitedFailures) return undefined;
    lot.wantedAtMs = Math.min(lot.wantedAtMs ?? Infinity, patienceEndMs(failures));
    const phrase = "briefly avoided because the task recently failed there";
    return { reason: "UnfulfilledConstraint", phrase, isMomentary: true };
  }

  /** Passes over an agent that fits, if a fuller one may be about to make an offer. */
  #awaitFuller(lot: Lot): Misfit | undefined {
    const { needs, spread, sinceMs = -Infinity } = this.#wish;
    const { nowMs } = this.#circumstances;
    const packs = needs.placement === "pack";
    if (!packs && (!lot.fleet || evensHosts(needs.constraints ?? []))) return undefined;
    const untilMs = patienceEndMs({ sinceMs });
    if (nowMs >= untilMs) return undefined;
    this.#awaited ??= this.#awaitedAgents();
    const own = packRankOf(needs, lot);
    const isBetter = ({ site, fleet, room, atMs = 0 }: Leftover & { readonly room: number }) => {
      if (!lot.fleet) return !fleet && room < own;
      if (nowMs > atMs + LEFTOVER_FRESH_MS) return false;
      return (!fleet || room < own) && !(this.#wantsTwoHosts() && isOnlyHost(spread, site));
    };
    if (!this.#awaited.some(isBetter)) return undefined;
    lot.wantedAtMs = Math.min(lot.wantedAtMs ?? Infinity, untilMs);
    const why = packs ? "placement: pack" : "fleets stop idle machines";
    const phrase = `briefly avoided because a fuller agent may have room (${why})`;
    return { reason: "UnfulfilledConstraint", phrase, isMomentary: true };
  }

  #awaitedAgents(): readonly (Leftover & { readonly room: number })[] {
    const { needs } = this.#wish;
    return (this.#circumstances.leftovers?.all() ?? [])
      .filter(({ site }) => !this.#lots.has(site.agentId) && !this.#failures.has(site.agentId))
      .filter((it) => !(this.#constraintMisfit(it.site) ?? fleetMisfit(it.fleet, needs, "FREE")))
      .filter((it) => roomFor(needs, it.resources) >= 1)
      .map((it) => ({ ...it, room: packRankOf(needs, it) }));
  }

  #constraintMisfit(site: Site): Misfit | undefined {
    const reason = "UnfulfilledConstraint";
    const { constraints = [], perAgent = Infinity } = this.#wish.needs;
    const obstacle = this.#wish.obstacle?.(site.agentId);
    if (obstacle) return { reason, phrase: obstacle, isOnlyInOffers: true };
    if (this.#wish.spread.onAgent(site.agentId) >= perAgent)
      return { reason, phrase: `at the limit of ${perAgent} per agent` };
    const { homeRegion = site.region } = this.#circumstances;
    const isRemote = site.region !== undefined && site.region !== homeRegion;
    if (isRemote && !constraints.some(({ field }) => field === "@region")) {
      return {
        reason,
        phrase: `outside the master's region ${homeRegion} (allow other regions with a @region constraint)`,
      };
    }
    const broken = constraints.find((constraint) => {
      const share = this.#shares.get(constraint);
      const isFull =
        share !== undefined && this.#wish.spread.beside(site, constraint.field) >= share;
      return isFull || !meets(site, constraint, this.#wish);
    });
    if (broken === undefined) return undefined;
    const phrase =
      gpuMismatch(broken, fieldOf(site, broken.field)) ??
      `${EXCLUDED} constraint ${cutText(constraintText(broken), 200)}`;
    return { reason, phrase };
  }
}

function roleMisfit(lot: Lot, needs: Needs, holder: Holder | undefined): Misfit | undefined {
  const reason = "UnfulfilledRole";
  if (holder?.role === ANY_ROLE) {
    return {
      reason,
      phrase:
        "unable to create a persistent volume for the default role '*' (set 'role' to a name, so that disk space can be reserved for it)",
    };
  }
  if (lot.placed > 0 || usableResources(lot.resources, needs, holder).length > 0) return undefined;
  const roles = (needs.acceptedRoles ?? [needs.role]).map((role) => `'${role}'`).join(" or ");
  return { reason, phrase: `short of resources that role ${roles} may use` };
}

function volumeMisfit(lot: Lot, needs: Needs, holder: Holder): Misfit | undefined {
  const usable = usableResources(lot.resources, needs, holder);
  const isHeld = (path: string) =>
    holder.volumeIds?.includes(persistenceId(holder.key, path)) ?? true;
  const missing = needs.volumes?.find(
    (volume) => isHeld(volume.containerPath) && !findVolume(usable, volume, holder),
  );
  const reason = "NoCorrespondingReservationFound";
  return missing && { reason, phrase: `missing the persistent volume '${missing.containerPath}'` };
}

function abilityMisfit({ limits }: Lot, { abilities }: Needs): Misfit | undefined {
  const phrase = lackOf(limits, abilities);
  if (phrase === undefined) return undefined;
  return { reason: "UnfulfilledConstraint", phrase, isOnlyInOffers: true };
}

function sharesWhileWaiting(
  lots: ReadonlyMap<string, Lot>,
  { needs: { constraints = [] }, awaited = [], instances }: Wish,
): ReadonlyMap<Constraint, number> {
  const shares = new Map<Constraint, number>();
  const isAdmitted = (site: Site) => constraints.every((it) => admits(it, fieldOf(site, it.field)));
  for (const constraint of constraints) {
    if (constraint.operator !== "GROUP_BY" || constraint.value) continue;
    const absent = awaited.filter((site) => !lots.has(site.agentId) && isAdmitted(site));
    if (absent.length === 0) continue;
    const offered = [...lots.values()].map(({ site }) => site).filter(isAdmitted);
    const values = new Set([...absent, ...offered].map((site) => fieldOf(site, constraint.field)));
    shares.set(constraint, Math.ceil(instances / values.size));
  }
  return shares;
}
