/**
 * Says why a service waits. The engine knows its own delays and why offers were of no use; only the
 * master knows why an agent made none.
 */

import type { WhyAnswer, WhyGroup } from "../../../protocol/rimrock/operator.ts";
import type { Obstacle } from "../../../protocol/services/answers.ts";
import { type RunSpec, sizesOf } from "../../../protocol/services/run-spec.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import type { Verdict } from "../../../sdk/placement/reasons.ts";
import { formatCount } from "../../../std/readable.ts";
import { offerStatisticsOf } from "../core/queue.ts";
import { whyWaiting } from "../core/why.ts";
import type { ServicesVisit } from "./asking.ts";

/** Each question makes the master look at every agent. */
const QUESTIONS_MAX = 5;
const HOSTS_NAMED = 5;
const OBSTACLES_SAID = 3;
const NO_OFFER = "It waits for an offer.";

export interface Explanation {
  readonly why: string | undefined;
  readonly obstacles: readonly Obstacle[];
}

/** Without asking the master. */
export function engineWhy(visit: ServicesVisit, id: string): string | undefined {
  const state = visit.state();
  const own = whyWaiting(state, id, visit.nowMs());
  if (own !== undefined || !waitsForOffers(visit, id)) return own;
  return offerStatisticsOf(state, id).sentence ?? NO_OFFER;
}

/** Lasts for one request, and asks once for services of the same role and size. */
export class Explainer {
  readonly #visit: ServicesVisit;
  readonly #answers = new Map<string, Promise<WhyAnswer | SchedulerError>>();

  constructor(visit: ServicesVisit) {
    this.#visit = visit;
  }

  /** Reads the state before it first awaits. */
  async explain(id: string): Promise<Explanation> {
    const visit = this.#visit;
    const state = visit.state();
    const spec = state.services.get(id)?.spec;
    const own = whyWaiting(state, id, visit.nowMs());
    if (own !== undefined || !spec || !waitsForOffers(visit, id))
      return { why: own, obstacles: [] };
    const { latest, sentence = NO_OFFER } = offerStatisticsOf(state, id);
    const answer = await this.#ask(spec, latest.length);
    if (answer === undefined || SchedulerError.is(answer)) {
      const why = answer ? `${sentence} The master gave no reason: ${answer.message}` : sentence;
      return { why, obstacles: rejected(latest) };
    }
    if (answer.agents === 0) return { why: "The cluster has no agents.", obstacles: [] };
    const obstacles = obstaclesOf(answer, latest);
    const said = obstacles
      .slice(0, OBSTACLES_SAID)
      .map(({ agents, reason }) => `${formatCount(agents, "agent")} ${reason}`);
    return {
      why: said.length === 0 ? sentence : `No agent takes it: ${said.join("; ")}.`,
      obstacles,
    };
  }

  /** It names no framework, whose own refusals would hide every other reason. */
  #ask(spec: RunSpec, verdicts: number): Promise<WhyAnswer | SchedulerError> | undefined {
    const sizes = Object.entries(sizesOf(spec)).filter(([, value]) => value > 0);
    const resources = sizes.map((pair) => pair.join(":")).join(";");
    const question = { role: spec.role, resources, named: verdicts > 0 ? 10_000 : undefined };
    const key = JSON.stringify(question);
    if (!this.#answers.has(key) && this.#answers.size < QUESTIONS_MAX) {
      const asked = this.#visit.operator.records.get<WhyAnswer>("/why", question);
      this.#answers.set(
        key,
        asked.catch((error) => (SchedulerError.is(error) ? error : Promise.reject(error))),
      );
    }
    return this.#answers.get(key);
  }
}

function waitsForOffers(visit: ServicesVisit, id: string): boolean {
  return visit.state().targets.get(id)?.queuedMs !== undefined;
}

/** A constraint rules an agent out for good. Otherwise the master's reason is the deeper one. */
function obstaclesOf({ groups = [] }: WhyAnswer, latest: readonly Verdict[]): readonly Obstacle[] {
  const isRuledOut = ({ misfit }: Verdict) => misfit?.reason === "UnfulfilledConstraint";
  const ruledOut = new Set(latest.filter(isRuledOut).map(({ site }) => site.agentId));
  const barriers = groups.filter(({ reason }) => reason !== "AVAILABLE" && reason !== "OFFERED");
  const barred = new Set(barriers.flatMap(({ agents = [] }) => agents.map(({ id }) => id)));
  return [
    ...barriers.map((group) => withheld(group, ruledOut)).filter(({ agents }) => agents > 0),
    ...rejected(latest.filter((it) => isRuledOut(it) || !barred.has(it.site.agentId))),
  ].sort((a, b) => b.agents - a.agents);
}

function withheld(group: WhyGroup, ruledOut: ReadonlySet<string>): Obstacle {
  const { agents = [], agent_count, text = group.reason } = group;
  const others = agents.filter(({ id }) => !ruledOut.has(id));
  return {
    reason: `not available (${clauseOf(text)})`,
    agents: agent_count - (agents.length - others.length),
    hostnames: others.slice(0, HOSTS_NAMED).map(({ hostname }) => hostname),
  };
}

/** Drops the ids of frameworks, which follow their names. */
function clauseOf(sentence: string): string {
  return sentence
    .replace(/^./, (first) => first.toLowerCase())
    .replace(/ \([0-9a-f-]{41,}\)|\.$/g, "");
}

function rejected(verdicts: readonly Verdict[]): readonly Obstacle[] {
  const phrases = new Set(verdicts.flatMap(({ misfit }) => misfit?.phrase ?? []));
  return Array.from(phrases, (reason) => {
    const hosts = verdicts.flatMap(({ misfit, site }) =>
      misfit?.phrase === reason ? site.hostname : [],
    );
    return { reason, agents: hosts.length, hostnames: hosts.slice(0, HOSTS_NAMED) };
  });
}
