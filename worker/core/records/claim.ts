/** A claim as a record, and as an entry of the queue. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { Sight } from "../../api/rights/actions.ts";
import { seesClaim, seesTask } from "../../api/rights/seen-records.ts";
import { isRoleSeen, resourcesSeen } from "../../api/rights/seen-roles.ts";
import { serviceOfClaim } from "../../protocol/claim-limits.ts";
import type {
  AgentHold,
  ClaimRecord,
  ClaimStatus,
  ClaimTask,
  ListedClaim,
  WaitsFor,
} from "../../protocol/records/claims.ts";
import { type FrameworkRef, timeOf } from "../../protocol/records/records.ts";
import { quantitiesOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { defined } from "../../std/assert.ts";
import { groupsOf } from "../../std/groups.ts";
import { formatCount, formatResource } from "../../std/readable.ts";
import { endMsOf, UNKNOWN } from "../claim/blockers.ts";
import { keptFrom } from "../claim/kept-quota.ts";
import { overLimit } from "../claim/quota.ts";
import { Rivals } from "../claim/rivals.ts";
import { leavesSetAside, setAsideIn } from "../claim/set-aside.ts";
import { holdShortage } from "../claim/shortage.ts";
import { blockingTasks, type ClaimStanding, isVictimOf } from "../claim/standing.ts";
import { unitOf, withEarlyRoom } from "../facts/claim.ts";
import { hasPort } from "../facts/claim-ports.ts";
import { holdsResources } from "../facts/task.ts";
import { couldGrowFor } from "../fleet/plan.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import { increment } from "../state/counters.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, clientKey, keyOf } from "../state/tables.ts";
import { claimReason } from "./claim-reason.ts";
import { FleetReasons } from "./fleet-reason.ts";
import { frameworkRef } from "./framework.ts";
import type { Waits } from "./line-reason.ts";
import { type Crowding, crowdingOf, partialCause } from "./room-reason.ts";
import { ownShareClause, shareReason } from "./share-reason.ts";
import { amountsOf, shortText } from "./values.ts";
import { precedesText, type Rival, waitsFor } from "./waits-for.ts";

/** The most agents, blockers and victims that one entry names. */
const NAMED_MAX = 20;
const TAKEN_ADVICE = "Stop that task, add an agent, or use a named port such as `ports: [http]`.";
const PORT_ADVICE =
  "Use a named port such as `ports: [http]`, or extend an agent's `--resources 'ports:[…]'`.";

export const CLAIM_STATUSES: { readonly [S in ClaimStanding["status"]["state"]]: ClaimStatus } = {
  QUEUED: "PENDING",
  PAUSED: "PENDING",
  HOLDING: "HOLDING",
  DELIVERED: "OFFERED",
  NEVER_FITS: "IMPOSSIBLE",
};

const QUOTA_CAUSES: { readonly [T in ClaimObstacle["type"]]?: ListedClaim["blocked_by"] } = {
  QUOTA_LIMIT: "QUOTA_LIMIT",
  QUOTA_HEADROOM: "QUOTA_GUARANTEE",
};

export function claimRecord(row: ClaimRow, framework: FrameworkRef): ClaimRecord {
  const { id, name = id, role, author, user } = row;
  const count = row.together ? unitOf(row) : row.count;
  return {
    ...{ id, name, framework, role, author, user, count },
    resources: amountsOf(row.resources),
    per_agent: row.perAgent,
    together: row.together === true,
    since: timeOf(row.createdMs),
  };
}

/** Shows claims and their tasks to one caller. Without `sees`, it hides nothing. */
export class ClaimView {
  readonly #state: MasterState;
  readonly #sees: Sight | undefined;
  /** A reference has to be decoded from the FrameworkInfo. */
  readonly #frameworks = new Map<string, FrameworkRef>();
  #rivals: Rivals | undefined;
  #fleets: FleetReasons | undefined;

  constructor(state: MasterState, sees: Sight | undefined) {
    this.#state = state;
    this.#sees = sees;
  }

  /** Undefined if the claim is hidden, or its framework has gone meanwhile. */
  record(row: ClaimRow): ClaimRecord | undefined {
    if (!this.#state.tables.framework.has(row.frameworkId)) return undefined;
    const record = claimRecord(row, this.#framework(row.frameworkId));
    return this.#sees === undefined || seesClaim(this.#sees, record) ? record : undefined;
  }

  /** Takes time in proportion to the tasks on the claim's agents. */
  details(standing: ClaimStanding, nowMs: number): Omit<ListedClaim, keyof ClaimRecord> {
    const { claim, place, status, holds } = standing;
    const victims = this.#victimsOf(standing.claim);
    // The task that ends last decides the start, so it must survive the cut to `NAMED_MAX`.
    const blockers = blockingTasks(this.#state, standing)
      .filter((it) => !isVictimOf(standing.claim, it))
      .sort((a, b) => endMsOf(this.#state, b) - endMsOf(this.#state, a));
    const shortage = holdShortage(this.#state, standing, [...blockers, ...victims]);
    const isTried = "obstacle" in status && (place !== undefined || status.state === "NEVER_FITS");
    const cause = isTried ? status.obstacle : shortage;
    const expectedStartMs = shortage ? undefined : standing.expectedStartMs;
    const seesAgents = this.#sees?.({ type: "VIEW_AGENT" }) ?? true;
    const named = seesAgents ? holds.slice(0, NAMED_MAX) : [];
    const lacksRoom =
      cause?.type === "NO_ROOM" || (cause?.type === "TOO_LARGE" && claim.ports?.some(Boolean));
    const crowding = lacksRoom ? crowdingOf(this.#state, claim, nowMs) : undefined;
    const { causes = [], staying = [], absentPort }: Partial<Crowding> = crowding ?? {};
    const taken = this.#takenPort(standing, [...staying, ...victims, ...blockers]);
    const isIdle = holds.length > 0 && !shortage && blockers.length + victims.length === 0;
    const isOnlyPort = lacksRoom ? causes.length === 0 : isIdle;
    const blocked_by = cause && QUOTA_CAUSES[cause.type];
    const waits_for = blocked_by ? undefined : this.#waitsFor(standing, nowMs);
    const partial = partialCause(this.#state, standing);
    const isStuck = status.state !== "NEVER_FITS" && status.state !== "DELIVERED" && !blocked_by;
    const isOpenEnded = isStuck && victims.length === 0 && expectedStartMs === undefined;
    const precedes = precedesText(this.#state, waits_for);
    const reason = claimReason(standing, {
      nowMs,
      precedes,
      share: isOpenEnded ? shareReason(this.#state, claim, nowMs) : undefined,
      keptQuota: cause?.type === "QUOTA_LIMIT" ? this.#keptQuota(claim, cause.kind) : undefined,
      waitsFor: waits_for,
      ownShare: ownShareClause(this.#state, claim, { waitsFor: waits_for, precedes, nowMs }),
      partial,
      blockers: blockers.length,
      victims: victims.length,
      shortage,
      crowding: seesAgents ? crowding : undefined,
      kind: builtInOfPrincipal(this.#state.tables.framework.get(claim.frameworkId)?.principal),
      port: taken?.text,
      seesRole: (role) => isRoleSeen(this.#sees, role),
    });
    const ofAgents = absentPort
      ? `Host port ${absentPort} is outside the port range of every matching agent. ${PORT_ADVICE}`
      : taken && isOnlyPort
        ? taken.text + TAKEN_ADVICE
        : reason;
    return {
      place,
      ...this.#withFleets(standing, { ofAgents, cause, partial, nowMs }),
      blocked_port: absentPort ?? taken?.port,
      blocked_by,
      waits_for,
      held: amountsOf(Object.fromEntries(heldBy(holds))),
      expected_start: expectedStartMs === undefined ? undefined : timeOf(expectedStartMs),
      agent_count: holds.length,
      agents: named.map(({ agentId: id }) => ({ id, hostname: this.#hostname(id) })),
      blocker_count: blockers.length,
      blockers: this.#tasks(blockers),
      victim_count: victims.length,
      victims: this.#tasks(victims),
    };
  }

  /** Work that is too large for the agents is not impossible if a fleet can add the room. */
  #withFleets(
    { claim, status }: ClaimStanding,
    facts: Pick<Waits, "partial" | "nowMs"> & {
      readonly ofAgents: string;
      readonly cause: ClaimObstacle | Waits["shortage"];
    },
  ): Pick<ListedClaim, "status" | "reason" | "too_large"> {
    const { ofAgents, cause, partial, nowMs } = facts;
    const fitting = cause?.type === "TOO_LARGE" ? cause.instances : undefined;
    const isTooLarge = fitting !== undefined || partial === "TOO_LARGE";
    const mayGrow = isTooLarge && couldGrowFor(this.#state, claim, { fitting, nowMs });
    const isWaiting = mayGrow && status.state === "NEVER_FITS";
    this.#fleets ??= new FleetReasons(this.#state, nowMs);
    return {
      status: isWaiting ? "PENDING" : CLAIM_STATUSES[status.state],
      reason: this.#fleets.ofClaim(claim, { ofAgents, mayGrow }),
      too_large: (partial === "TOO_LARGE" && !mayGrow) || undefined,
    };
  }

  /** Undefined if nothing is held or kept on the agent. */
  holdsOn(agentId: string): readonly AgentHold[] | undefined {
    const { index, tables } = this.#state;
    const holds = index.holdsOfAgent(agentId).map((hold): AgentHold => {
      const row = tables.claim.get(claimKey(hold.frameworkId, hold.claimId));
      const seen = row && this.record(row);
      return {
        claim: seen && { id: seen.id, name: seen.name, framework: seen.framework, role: seen.role },
        wanted: amountsOf(quantitiesOf(resourcesSeen(this.#sees, hold.wanted))),
        held: amountsOf(quantitiesOf(resourcesSeen(this.#sees, withEarlyRoom(hold).resources))),
      };
    });
    const rows = index.keptOfAgent(agentId).filter(({ resources }) => resources.length > 0);
    for (const group of groupsOf(rows, (it) => claimKey(it.frameworkId, it.claimId))) {
      const resources = group.flatMap((it) => it.resources);
      const held = amountsOf(quantitiesOf(resourcesSeen(this.#sees, resources)));
      holds.push({ claim: group[0] && this.keptFor(group[0]), wanted: held, held, kept: true });
    }
    return holds.length > 0 ? holds : undefined;
  }

  /** The claim need not exist yet. Undefined if it is hidden. */
  keptFor({ claimId: id, ...row }: KeptRow): AgentHold["claim"] {
    const { principal } = this.#state.tables.framework.get(row.frameworkId) ?? {};
    const isService = builtInOfPrincipal(principal) === "services";
    const name = isService ? `service ${serviceOfClaim(id)}` : id;
    const { seq, frameworkId, role, author, user, createdMs } = row;
    const size = { count: 1, resources: {}, position: 0, createdMs };
    const seen = this.record({ seq, frameworkId, id, name, role, author, user, ...size });
    return seen && { id, name, framework: seen.framework, role };
  }

  /** Names the work whose quota the claim must leave unused, if the reader may see it. */
  #keptQuota(claim: ClaimRow, kind: string): string | undefined {
    if (keptFrom(this.#state, claim, kind) === 0) return this.#setAsideQuota(claim, kind);
    const rows = this.#state.tables.kept
      .rows()
      .filter((it) => it.quota?.[kind] && topRole(it.role) === topRole(claim.role));
    for (const own of groupsOf(rows, (it) => claimKey(it.frameworkId, it.claimId))) {
      const seen = own[0] && this.keptFor(own[0]);
      if (seen === undefined) continue;
      const amount = own.reduce((sum, { quota }) => sum + (quota?.[kind] ?? 0), 0) / 1_000;
      return `The quota includes ${formatResource(kind, amount)} kept for ${seen.name}, whose agent is out of service.`;
    }
    return undefined;
  }

  #setAsideQuota(claim: ClaimRow, kind: string): string | undefined {
    const isEarlier = (key: string): boolean => leavesSetAside(this.#state, claim, key);
    const amount = setAsideIn(this.#state, topRole(claim.role), isEarlier)[kind];
    if (!amount || overLimit(this.#state, claim, unitOf(claim))) return undefined;
    return `Earlier work of the team needs ${formatResource(kind, amount / 1_000)} of the quota first.`;
  }

  #waitsFor(
    { claim, status, expectedStartMs }: ClaimStanding,
    nowMs: number,
  ): WaitsFor | undefined {
    const isInQueue = status.state === "HOLDING" || status.state === "QUEUED";
    if (!isInQueue || expectedStartMs !== undefined) return undefined;
    this.#rivals ??= new Rivals(this.#state, nowMs);
    const offered = status.state === "HOLDING" ? this.#rivals.firstAhead(claim) : undefined;
    const earlier = this.#rivals
      .holdersBefore(claim)
      .find((it) => clientKey(it) !== clientKey(claim));
    const rival: Rival | undefined =
      earlier && (!offered || clientKey(offered) === clientKey(earlier))
        ? { type: "CLAIM", client: earlier }
        : offered && { type: "OFFER", client: offered };
    return rival && waitsFor(this.#state, this.#sees, { own: claim, rival });
  }

  /** The first fixed port that one of the tasks has. */
  #takenPort(
    { claim: { ports = [] }, holds }: ClaimStanding,
    tasks: readonly TaskRow[],
  ): { readonly port: number; readonly text: string } | undefined {
    for (const port of ports.filter(Boolean)) {
      // A hold that lacks nothing but a port has no blockers.
      const neighbors = holds.flatMap(({ agentId }) => this.#state.index.tasksOfAgent(agentId));
      const users = [...new Set([...tasks, ...neighbors.filter(holdsResources)])].filter(
        ({ resources }) => hasPort(resources, port),
      );
      if (users.length === 0) continue;
      const [seen] = this.#tasks(users);
      const user = seen ? `task ${seen.name} on ${seen.hostname}` : "another task";
      const more =
        users.length > 1 ? `, and on ${formatCount(users.length - 1, "other agent")}` : "";
      return { port, text: `Host port ${port} is in use by ${user}${more}. ` };
    }
    return undefined;
  }

  /** Victims belong to claims that hold resources, and those are few. */
  #victimsOf(claim: ClaimRow): readonly TaskRow[] {
    const { index } = this.#state;
    if (index.holdsOfClaim(keyOf.claim(claim)).length === 0) return [];
    return index.victims(keyOf.claim(claim));
  }

  #tasks(rows: readonly TaskRow[]): readonly ClaimTask[] {
    const tasks: ClaimTask[] = [];
    for (const row of rows) {
      if (tasks.length === NAMED_MAX) break;
      const { id, name, frameworkId, role, agentId, user, author } = row;
      const framework = this.#framework(frameworkId);
      if (this.#sees && !seesTask(this.#sees, { framework, user, author })) continue;
      const endMs = Math.min(endMsOf(this.#state, row), row.preemption?.endsMs ?? UNKNOWN);
      tasks.push({
        ...{ id, name: shortText(name), framework_id: frameworkId, role },
        hostname: this.#hostname(agentId),
        ends: endMs < UNKNOWN ? timeOf(endMs) : undefined,
      });
    }
    return tasks;
  }

  #hostname(agentId: string): string {
    return this.#state.tables.agent.get(agentId)?.hostname ?? "";
  }

  #framework(id: string): FrameworkRef {
    const ref =
      this.#frameworks.get(id) ??
      frameworkRef(defined(this.#state.tables.framework.get(id), "a live row has its framework"));
    this.#frameworks.set(id, ref);
    return ref;
  }
}

/** Thousandths by resource name. */
export function heldBy(holds: readonly Pick<KeptRow, "resources">[]): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  for (const { resources } of holds) {
    for (const [name, amount] of Object.entries(quantitiesOf(resources)))
      increment(sums, name, amount);
  }
  return sums;
}
