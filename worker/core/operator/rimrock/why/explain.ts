/**
 * Explains one client on one agent by asking the allocator's rules: about what is free, and if that
 * is too little, about what would be free without the outstanding offers.
 */

import { builtInOfPrincipal } from "../../../../api/built-ins.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { add, reservedRole, resourcesFor } from "../../../../resources/algebra.ts";
import { quantitiesOf } from "../../../../resources/quantities.ts";
import type { Quantities, Resources } from "../../../../resources/resource.ts";
import { notShared } from "../../../../resources/shared.ts";
import { drawnFrom, spareIn } from "../../../../resources/spare.ts";
import { defined, unreachable } from "../../../../std/assert.ts";
import { canEstimate } from "../../../agent/spare.ts";
import { allocationOf } from "../../../allocator/allocation.ts";
import { strip, takesSpare, withSpare } from "../../../allocator/capabilities.ts";
import {
  amountIn,
  DEFAULT_MINIMUM,
  isAllocatable,
  LEAST_CPUS,
  LEAST_MEM,
  minimumOf,
} from "../../../allocator/minimum.ts";
import { applyRules, type Candidate, type Rejection } from "../../../allocator/rules.ts";
import { standingOf } from "../../../facts/agent.ts";
import { frameworkInfo, hasCapability } from "../../../facts/framework.ts";
import { isOff } from "../../../facts/parked.ts";
import { dominantShare } from "../../../facts/role.ts";
import { holdsResources } from "../../../facts/task.ts";
import { decidesByOf } from "../../../records/waits-for.ts";
import type { AgentStanding } from "../../../state/agent-connection.ts";
import type { ClaimRow } from "../../../state/claim-rows.ts";
import type { AgentRow, Client, FrameworkRow, OfferRow } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";
import { Contention } from "./contention.ts";
import {
  ANY_FRAMEWORK,
  type Finding,
  type NamedClient,
  type Problem,
  type SpareStanding,
} from "./finding.ts";
import { type Held, Holds } from "./held.ts";
import { findingSeen } from "./hidden.ts";
import { Standings } from "./standings.ts";

/** The client in question. If the question names resources, they replace its minimum. */
export interface Asker {
  readonly framework: FrameworkRow;
  readonly role: string;
  /** What prevents all offers to the client. */
  readonly problem: Problem | undefined;
}

export interface Scene {
  readonly state: MasterState;
  /** The state as the caller sees it. */
  readonly seen: MasterState;
  readonly nowMs: number;
  readonly standings: Standings;
  readonly holds: Holds;
  readonly contention: Contention;
  nameOf(client: { readonly frameworkId: string; readonly role: string }): NamedClient;
}

/** Yields where the reader may pause. */
export function* sceneOf(
  state: MasterState,
  nowMs: number,
  seen: MasterState,
): Generator<undefined, Scene> {
  // A name has to be decoded from the FrameworkInfo, so cache it.
  const names = new Map<string, string>();
  const nameOf: Scene["nameOf"] = ({ frameworkId, role }) => {
    const row = state.tables.framework.get(frameworkId);
    const name = names.get(frameworkId) ?? (row === undefined ? "" : frameworkInfo(row).name);
    names.set(frameworkId, name);
    const builtIn = builtInOfPrincipal(row?.principal);
    return { framework_id: frameworkId, framework_name: name, role, ...(builtIn && { builtIn }) };
  };
  const holds = new Holds(state, seen, nowMs);
  const contention = new Contention(state, seen, nowMs);
  return { state, seen, nowMs, holds, contention, standings: yield* Standings.read(state), nameOf };
}

/** The facts about an agent that are the same for all clients. */
export interface AgentScene {
  readonly agent: AgentRow;
  readonly offers: readonly OfferRow[];
  /** Undefined if the agent is over-committed. */
  readonly free: Resources | undefined;
  /** Thousandths of spare CPUs that are free, and that would be without the offers. */
  readonly spare: { readonly free: number; readonly withoutOffers: number };
  readonly held: Held | undefined;
  /** The claims that have chosen the agent, even if they hold nothing yet. */
  readonly claims: readonly ClaimRow[];
  /** What prevents all offers of the agent. */
  readonly finding: Finding | undefined;
}

export function agentScene(scene: Scene, agent: AgentRow): AgentScene {
  const { state, nowMs, holds, contention, nameOf } = scene;
  const offers = state.index.offersOfAgent(agent.id);
  const free = state.allocation.free(agent);
  const held = holds.on(agent.id, nameOf);
  const claims = contention.claimsOn(agent.id);
  const left = state.allocation.spareLeft(agent.id);
  const offered = canEstimate(agent) ? spareIn(offers.flatMap((it) => it.resources)) : 0;
  const spare = { free: left, withoutOffers: left + offered };
  return { agent, offers, free, spare, held, claims, finding: agentFinding(agent, free, nowMs) };
}

function agentFinding(
  agent: AgentRow,
  free: Resources | undefined,
  nowMs: number,
): Finding | undefined {
  const { connection, service, fleet } = agent;
  if (fleet && isOff(agent)) return { reason: "AGENT_DRAINED", fleet: fleet.name };
  if (connection.state === "UNREACHABLE") {
    return { reason: "AGENT_UNREACHABLE", since_seconds: secondsSince(connection.sinceMs, nowMs) };
  }
  const own = standingFinding(standingOf(connection), nowMs);
  if (own !== undefined) return own;
  switch (service.state) {
    case "DEACTIVATED":
      return { reason: "AGENT_DEACTIVATED" };
    case "DRAINED":
      return { reason: "AGENT_DRAINED" };
    case "DRAINING":
      return { reason: "AGENT_DRAINING", since_seconds: secondsSince(service.startedMs, nowMs) };
    case "ACTIVE":
      return free === undefined ? { reason: "AGENT_OVERCOMMITTED" } : undefined;
    default:
      return unreachable(service);
  }
}

/** What the agent has reported about itself. */
function standingFinding(standing: AgentStanding | undefined, nowMs: number): Finding | undefined {
  if (standing === undefined || standing.state === "READY") return undefined;
  const since_seconds = secondsSince(standing.sinceMs, nowMs);
  if (standing.state === "LEFT") return { reason: "AGENT_LEFT", since_seconds };
  return { reason: "AGENT_OBSTRUCTED", obstacle: standing.obstacle, since_seconds };
}

export function explain(scene: Scene, asker: Asker, place: AgentScene): Finding {
  const finding = contended(scene, asker, place, findingOf(scene, asker, place));
  const lacksCpus = finding.reason === "IN_USE" && finding.kind === "cpus";
  const isTaker = takesSpare(asker.framework) && asker.framework.id !== ANY_FRAMEWORK;
  const spare = lacksCpus && isTaker && { spare: spareStanding(place, finding.wanted) };
  return findingSeen(scene.seen, { ...finding, ...spare });
}

function spareStanding({ agent, spare }: AgentScene, wanted: number): SpareStanding {
  if (!canEstimate(agent)) return "UNSUPPORTED";
  return spare.withoutOffers >= wanted * 1_000 ? "ENOUGH" : "TOO_FEW";
}

/** A built-in framework takes spare CPUs for some work only, so a question does not imply them. */
function spareFor({ framework, role }: Asker, thousandths: number): number {
  const isAsked = minimumOf(framework, role) !== DEFAULT_MINIMUM;
  const isMixed = isAsked && builtInOfPrincipal(framework.principal) !== undefined;
  return isMixed || framework.id === ANY_FRAMEWORK ? 0 : thousandths;
}

/** Adds who goes first on a full agent. Declining what is left there is not why a client waits. */
function contended(scene: Scene, asker: Asker, place: AgentScene, finding: Finding): Finding {
  const { framework, role, problem } = asker;
  const isRefusal = finding.reason === "REFUSED" || finding.reason === "BRAKED";
  const isFull = finding.reason === "IN_USE" || finding.reason === "HELD_FOR_CLAIM";
  if (!(isRefusal || isFull) || problem || framework.id === ANY_FRAMEWORK) return finding;
  // It would not get the agent even if all of it came free.
  if (isRefusal && rejectionOf(scene, asker, place.agent, place.agent.total)?.reason === "REFUSED")
    return finding;
  const lack = isRefusal ? exhaustion(scene, asker, place) : finding;
  if (lack === undefined && place.claims.length === 0) return finding;
  const waitsFor = scene.contention.waitOf({ frameworkId: framework.id, role }, place.claims);
  if (waitsFor === undefined) return lack ?? finding;
  const shares = "share" in waitsFor && { share: waitsFor.own_share, other_share: waitsFor.share };
  return { ...(lack ?? finding), waitsFor, ...shares };
}

/** Undefined while both CPUs and memory are left, so that a task could start. */
function exhaustion(scene: Scene, asker: Asker, place: AgentScene): Finding | undefined {
  const { agent, held } = place;
  const spare = spareFor(asker, place.spare.withoutOffers);
  const left = withSpare(asker.framework, freeWithoutOffers(place), spare);
  const kind = ["cpus", "mem"].find((it) => !amountIn(left, it) && amountIn(agent.total, it));
  if (kind === undefined) return undefined;
  if (held && amountIn(held.resources, kind) > 0) return held.finding;
  const wanted = (kind === "cpus" ? LEAST_CPUS : LEAST_MEM) / 1_000;
  const amount = `${kind}:${wanted}`;
  return { reason: "IN_USE", amount, kind, wanted, free: 0, holder: mainHolder(scene, agent) };
}

function findingOf(scene: Scene, asker: Asker, place: AgentScene): Finding {
  const { framework, role } = asker;
  const own = place.offers.filter((offer) => isOf(asker, offer));
  const offered = own.find(({ resources }) => isAllocatable(framework, role, resources));
  if (offered !== undefined) return offeredSince(offered, scene.nowMs);
  if (place.finding !== undefined) return place.finding;
  const free = defined(place.free, "an agent without a finding is not over-committed");
  const rejection = rejectionOf(scene, asker, place.agent, free, place.spare.free);
  if (rejection?.reason === "BELOW_MINIMUM") return explainLack(scene, asker, place);
  // A framework declines the rest of an agent while its own claim waits there.
  const held = place.held?.finding;
  const isOwn = held?.holder.framework_id === framework.id && held.holder.role === role;
  if (isOwn && rejection?.reason === "REFUSED") return held;
  return rejection ?? { reason: "AVAILABLE" };
}

function isOf({ framework, role }: Asker, offer: OfferRow): boolean {
  return offer.frameworkId === framework.id && offer.role === role;
}

function offeredSince({ createdMs }: OfferRow, nowMs: number): Finding {
  return { reason: "OFFERED", since_seconds: secondsSince(createdMs, nowMs) };
}

/** What would be free if the outstanding offers were declined, without spare CPUs. */
export function freeWithoutOffers({ agent, offers, free = [] }: AgentScene): Resources {
  const all = offers.reduce((sum, { resources }) => add(sum, notShared(resources)), free);
  return drawnFrom(agent.total, all);
}

/** Too little is free: finds out where the rest is. */
function explainLack(scene: Scene, asker: Asker, place: AgentScene): Finding {
  const { agent, offers } = place;
  const { framework, role } = asker;
  const amount = amountText(minimumOf(framework, role));
  const whole = wholeFinding(asker, agent, amount);
  if (whole !== undefined) return whole;
  const rejection = rejectionOf(
    scene,
    asker,
    agent,
    freeWithoutOffers(place),
    place.spare.withoutOffers,
  );
  if (rejection === undefined) {
    const other = offers.find((offer) => !isOf(asker, offer));
    if (other !== undefined) return lostTo(scene, asker, other);
    const [own] = offers;
    if (own !== undefined) return offeredSince(own, scene.nowMs);
  } else if (rejection.reason !== "BELOW_MINIMUM") return rejection;
  const unused = resourcesFor(add(freeWithoutOffers(place), place.held?.resources ?? []), role);
  if (place.held && isAllocatable(framework, role, strip(framework, unused)))
    return place.held.finding;
  const facts = shortest(minimumOf(framework, role), unused);
  return { reason: "IN_USE", amount, ...facts, holder: mainHolder(scene, agent) };
}

/** Why even the whole agent would not suffice; undefined if it would. */
function wholeFinding(
  { framework, role }: Asker,
  agent: AgentRow,
  amount: string,
): Finding | undefined {
  const { total } = agent;
  const suits = (resources: Resources): boolean => isAllocatable(framework, role, resources);
  const usable = resourcesFor(total, role);
  if (suits(strip(framework, usable))) return undefined;
  if (suits(usable)) {
    return { reason: "NOT_UNDERSTOOD", amount, capability: lackedCapability(framework, usable) };
  }
  if (suits(total)) return { reason: "RESERVED", amount, role: mostReservedTo(total, usable) };
  return { reason: "TOO_SMALL", amount, ...shortest(minimumOf(framework, role), total) };
}

/** Undefined if the rules allow an offer in either stage. */
function rejectionOf(
  { state, nowMs }: Scene,
  asker: Asker,
  agent: AgentRow,
  free: Resources,
  freeSpare = 0,
): Rejection | undefined {
  const { framework, role } = asker;
  const spare = spareFor(asker, freeSpare);
  const candidate: Candidate = { state, nowMs, framework, role, agent, stage: "REST", spare };
  if (allocationOf(state).quota()?.lacksGuarantee(role)) {
    const first = applyRules({ ...candidate, stage: "GUARANTEED" }, free);
    if (first.rejectedBy === undefined) return undefined;
  }
  const { rejectedBy, resources } = applyRules(candidate, free);
  return rejectedBy?.explain(candidate, resources);
}

/** Why another client has the offer, by the policy's measure at the time of the offer. */
function lostTo(scene: Scene, { framework, role, problem }: Asker, offer: OfferRow): Finding {
  const { state, nowMs, standings, nameOf } = scene;
  const facts = { holder: nameOf(offer), since_seconds: secondsSince(offer.createdMs, nowMs) };
  const unexplained = { reason: "OFFERED_TO_OTHER", ...facts } as const;
  if (framework.id === ANY_FRAMEWORK) return unexplained;
  if (framework.reregisteredMs > offer.createdMs) return { reason: "CAME_LATER", ...facts };
  const decidesBy = decidesByOf(state);
  // An inactive client was not in the order at all.
  if (problem !== undefined || decidesBy === undefined) return unexplained;
  if (decidesBy === "LOT") return { reason: "DRAWN", ...facts };
  const compared = standings.compare({ frameworkId: framework.id, role }, offer, offer.seq);
  const { share, otherShare, priority, otherPriority } = compared;
  if (decidesBy === "PRIORITY" && otherPriority !== priority) {
    if (otherPriority < priority) return unexplained;
    return { reason: "HIGHER_PRIORITY", ...facts, priority, other_priority: otherPriority };
  }
  if (otherShare > share) return unexplained;
  const reason = otherShare < share ? "LOWER_SHARE" : "EQUAL_SHARE";
  return { reason, ...facts, share, other_share: otherShare, difference: share - otherShare };
}

/** The client whose tasks and executors hold the largest part of the agent. */
function mainHolder({ state, nameOf }: Scene, agent: AgentRow): rimrock.ClientName | undefined {
  const total = quantitiesOf(agent.total);
  const tasks = state.index.tasksOfAgent(agent.id).filter(holdsResources);
  const parts = new Map<string, { readonly client: Client; readonly part: number }>();
  for (const row of [...tasks, ...state.index.executorsOfAgent(agent.id)]) {
    const key = `${row.frameworkId}/${row.role}`;
    const { share } = dominantShare(quantitiesOf(row.resources), total);
    parts.set(key, { client: row, part: (parts.get(key)?.part ?? 0) + share });
  }
  const [most] = [...parts.values()].sort((a, b) => b.part - a.part);
  return most && nameOf(most.client);
}

function lackedCapability(framework: FrameworkRow, usable: Resources): string {
  const has = (capability: FrameworkRow["capabilities"][number]): boolean =>
    hasCapability(framework, capability);
  if (!has("REVOCABLE_RESOURCES") && usable.some(({ revocable }) => revocable)) {
    return "REVOCABLE_RESOURCES";
  }
  if (!has("SHARED_RESOURCES") && usable.some(({ shared }) => shared)) return "SHARED_RESOURCES";
  return "RESERVATION_REFINEMENT";
}

/** The role for which most of the unusable entries are reserved. */
function mostReservedTo(total: Resources, usable: Resources): string {
  const counts = new Map<string, number>();
  for (const resource of total) {
    const role = usable.includes(resource) ? undefined : reservedRole(resource);
    if (role !== undefined) counts.set(role, (counts.get(role) ?? 0) + 1);
  }
  const [most] = [...counts].sort((a, b) => b[1] - a[1]);
  return most?.[0] ?? "";
}

/** The first kind of the first set that falls short. */
function shortest(
  anyOf: readonly Quantities[],
  has: Resources,
): { readonly kind: string; readonly wanted: number; readonly free: number } {
  const [least = {}] = anyOf;
  const short = Object.entries(least).find(([kind, wanted]) => amountIn(has, kind) < wanted);
  const [kind, wanted] = short ?? Object.entries(least)[0] ?? ["cpus", 0];
  return { kind, wanted: wanted / 1_000, free: amountIn(has, kind) / 1_000 };
}

/** For example "cpus:2; mem:512 or gpus:1". */
function amountText(anyOf: readonly Quantities[]): string {
  if (anyOf.length === 0) return "anything";
  const textOf = (least: Quantities): string =>
    Object.entries(least)
      .map(([kind, thousandths]) => `${kind}:${thousandths / 1_000}`)
      .join("; ");
  return anyOf.map(textOf).join(" or ");
}

function secondsSince(ms: number, nowMs: number): number {
  return Math.max(0, nowMs - ms) / 1_000;
}
