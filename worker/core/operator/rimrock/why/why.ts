/**
 * WHY: which agents could serve which clients, and why the others cannot.
 *
 * Reads the live state, so other turns may run while a large answer is made. Examines at most
 * `PAIRS_MAX` pairs of client and agent, and only counts the remaining clients.
 */

import type { Identity } from "../../../../api/identity.ts";
import { resourcesSeen } from "../../../../api/rights/seen-roles.ts";
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { topRole } from "../../../../resources/roles.ts";
import { formatResources } from "../../../../resources/text.ts";
import { err, ok } from "../../../../std/result.ts";
import { allocationOf } from "../../../allocator/allocation.ts";
import { shareOf } from "../../../allocator/role-share.ts";
import { unavailabilityOf } from "../../../facts/agent.ts";
import { FleetReasons } from "../../../records/fleet-reason.ts";
import { amountsOf } from "../../../records/values.ts";
import { shareReportOf } from "../../../share/report.ts";
import type { AgentRow, Client } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";
import type { Steps } from "../names.ts";
import {
  type AgentScene,
  type Asker,
  agentScene,
  explain,
  type Scene,
  sceneOf,
} from "./explain.ts";
import { ANY_FRAMEWORK, type Explained, type Problem } from "./finding.ts";
import { Groups } from "./groups.ts";
import { mayAskAbout, namesSeenBy } from "./hidden.ts";
import { questionOf } from "./question.ts";

const PAIRS_MAX = 100_000;
const STANDINGS_MAX = 50;
/** Names of agents in a group, shared among the clients: each can put an agent in another group. */
const NAMED_MAX = 10_000;

export interface WhyFacts extends rimrock.WhyAnswer {
  readonly standings: readonly StandingFacts[];
  readonly groups: readonly Explained[];
}

interface StandingFacts extends rimrock.WhyStanding {
  readonly problem?: Problem & Pick<Explained, "agent_count" | "client_count">;
}

export function* why(
  state: MasterState,
  nowMs: number,
  call: rimrock.Call,
  caller: Identity,
): Steps<{ why: WhyFacts }> {
  const seen = namesSeenBy(state, caller);
  if (!mayAskAbout(seen, call.why?.role))
    return err({ code: "NOT_AUTHORIZED", action: "VIEW_ROLE" });
  const question = yield* questionOf(seen, nowMs, call.why ?? {}, caller);
  if (!question.ok) return question;
  const { agent: named, isOfOne } = question.value;
  const askers = question.value.askers.filter(({ role }) => mayAskAbout(seen, role));
  // The caller's copy of the row lacks hidden reservations.
  const agent = named && (state.tables.agent.get(named.id) ?? named);
  const scene = yield* sceneOf(state, nowMs, seen);
  const agents = agent === undefined ? state.tables.agent.rows() : [agent];
  const examined = askers.slice(0, Math.max(1, Math.floor(PAIRS_MAX / Math.max(1, agents.length))));
  const groups = new Groups(
    scene.nameOf,
    Math.min(call.why?.named ?? 0, NAMED_MAX / Math.max(1, examined.length)),
  );
  yield* addFindings(groups, scene, examined, { agents, isOfOne });
  const fleets = new FleetReasons(state, nowMs).ofClients(askers.map(idOf));
  const answer: WhyFacts = {
    policy: state.tables.cluster.get("cluster")?.policy ?? "",
    agents: agents.length,
    clients: askers.length,
    clients_examined: examined.length,
    standings: askers
      .filter(({ framework }) => framework.id !== ANY_FRAMEWORK)
      .slice(0, STANDINGS_MAX)
      .map((asker) => standingOf(scene, asker)),
    groups: groups.list(),
    groups_left_out: groups.leftOut === 0 ? undefined : groups.leftOut,
    agent: agent && agentFacts(scene, agentScene(scene, agent)),
    ...(fleets.length > 0 && { fleets }),
    master_up_seconds: Math.max(0, nowMs - state.startedMs) / 1_000,
  };
  return ok({ why: answer });
}

/** Explains every client on every agent; an inactive client only if the question names it. */
function* addFindings(
  groups: Groups,
  scene: Scene,
  askers: readonly Asker[],
  { agents, isOfOne }: { readonly agents: readonly AgentRow[]; readonly isOfOne: boolean },
): Generator<undefined, void> {
  const wanting = askers.filter(({ problem }) => isOfOne || problem === undefined);
  for (const asker of askers) {
    if (asker.problem !== undefined && !isOfOne) groups.add(asker.problem, undefined, idOf(asker));
  }
  if (wanting.length === 0) return;
  for (const { id } of agents) {
    // Read the row again: other turns may have changed it.
    const agent = scene.state.tables.agent.get(id);
    if (agent === undefined) continue;
    const place = agentScene(scene, agent);
    for (const asker of wanting) {
      groups.add(explain(scene, asker, place), { id, hostname: agent.hostname }, idOf(asker));
      yield;
    }
  }
}

function standingOf(scene: Scene, asker: Asker): StandingFacts {
  const { state, nowMs, standings } = scene;
  const { framework, role, problem } = asker;
  const client = idOf(asker);
  const { weight, priority } = standings.settingsOf(role);
  const lastMs = state.lastOffers.lastMs(framework.id, role);
  const { use, fairShare, past } = shareReportOf(state, role, nowMs);
  return {
    client: scene.nameOf(client),
    share: allocationOf(state).useOrder().shareOf(client),
    role_share: shareOf(state, topRole(role)).share,
    role_weight: weight,
    role_priority: priority,
    role_use: amountsOf(use),
    role_due: amountsOf(fairShare),
    role_past_share: past?.share,
    outstanding_offers: standings.outstandingOffers(client),
    last_offer_seconds: lastMs === undefined ? undefined : Math.max(0, nowMs - lastMs) / 1_000,
    problem: problem && { ...problem, agent_count: 0, client_count: 1 },
  };
}

function agentFacts(
  { state, seen, nowMs }: Scene,
  { agent, free, held }: AgentScene,
): rimrock.WhyAgent {
  const start = unavailabilityOf(state, agent)?.start;
  const startMs = start === undefined ? undefined : Number(start.nanoseconds / 1_000_000n);
  return {
    name: { id: agent.id, hostname: agent.hostname },
    total: formatResources(resourcesSeen(seen.sees, agent.total)),
    free: formatResources(resourcesSeen(seen.sees, free ?? [])),
    held: held && formatResources(resourcesSeen(seen.sees, held.resources)),
    unavailable_in_seconds: startMs === undefined ? undefined : (startMs - nowMs) / 1_000,
  };
}

function idOf({ framework, role }: Asker): Client {
  return { frameworkId: framework.id, role };
}
