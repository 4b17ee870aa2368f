/**
 * Says why work is pending. A framework knows why offers were of no use; only the master knows why
 * an agent made none.
 */

import { shortId } from "../../protocol/ids.ts";
import type { ListedClaim } from "../../protocol/records/claims.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { WhyAnswer, WhyGroup } from "../../protocol/rimrock/operator.ts";
import type { Obstacle } from "../../protocol/services/answers.ts";
import { SchedulerError } from "../../sdk/error.ts";
import {
  type FailureGroup,
  failuresText,
  mergeFailures,
  shortagePhrase,
} from "../../sdk/placement/failure-text.ts";
import type { Needs } from "../../sdk/placement/needs.ts";
import { failuresOf, type Verdict } from "../../sdk/placement/reasons.ts";
import { withFirstLine } from "../../std/first-line.ts";
import { formatAmounts } from "../../std/readable.ts";
import type { FitContext } from "./check.ts";
import { fitOf, gangFitOf, mastersReasons } from "./fit.ts";
import { decidingLine, failuresLine, type Line, mastersLine, type Reason } from "./lines.ts";
import { askWhy, keptOn, plus } from "./survey.ts";

/** Each question makes the master look at every agent. */
const QUESTIONS_MAX = 5;
const OBSTACLES_SAID = 3;
const NO_OBSTACLE = "Enough resources are free; waiting for the master to allocate them.";
const NO_AGENTS = { cause: "UNAVAILABLE", text: "The cluster has no agents." } as const;
const ALL_OFF = {
  cause: "UNAVAILABLE",
  text: "No machine of a fleet is on. See: rimrock fleet list",
} as const;
const LACKS_ROOM: readonly (Line["cause"] | undefined)[] = ["FULL", "UNAVAILABLE", "UNFIT"];

export interface Explanation {
  readonly why: string | undefined;
  readonly obstacles: readonly Obstacle[];
}

type Declined = Reason & Pick<Explanation, "obstacles">;

/** Lasts for one request, and asks the master once for equal needs. */
export class Explainer<Context extends FitContext> {
  readonly context: Context;
  readonly #messages = new Map<string, Promise<Reason>>();
  readonly #responses = new Map<string, Promise<WhyAnswer>>();
  #claims: Promise<readonly ListedClaim[]> | undefined;
  #holding: Promise<readonly Pick<ListedAgent, "hostname" | "holds">[]> | undefined;
  #inactive: Promise<readonly Pick<ListedAgent, "id" | "state" | "off">[]> | undefined;

  constructor(context: Context) {
    this.context = context;
  }

  /** For work in a launch queue, with the reason that the queue has recorded. */
  queued(needs: Needs, recorded: string | undefined, gangSize = 1): Promise<Reason> | undefined {
    const ask = () => this.#whyQueued(needs, recorded, gangSize);
    return askOnce(this.#messages, [needs, recorded, gangSize], ask);
  }

  /**
   * Adds what the work's claim holds, and begins with the deciding cause. Only the claim shows who
   * goes first, and a quota that all instances exceed.
   */
  async withHold(
    claimId: string,
    reason: Promise<Reason> | Reason | undefined,
  ): Promise<string | undefined> {
    const { session } = this.context.state();
    const framework = session.frameworkId;
    if (framework === undefined || !session.claims.has(claimId)) return textOf(await reason);
    this.#claims ??= this.context.operator.allocation.claims({ framework }).then(
      ({ claims }) => claims,
      // An older master has no claims, and `reason` reports a master that does not answer.
      (error) => (SchedulerError.is(error) ? [] : Promise.reject(error)),
    );
    const [claims, found] = await Promise.all([this.#claims, reason]);
    const own = claims.find(({ id }) => id === claimId);
    if (own === undefined) return textOf(found);
    if (own.blocked_by || own.blocked_port || found === undefined || found.details === NO_OBSTACLE)
      return own.reason;
    const { line, details } = found;
    // Only the master knows what fleets do for the work.
    if (session.hasFleets && own.status !== "IMPOSSIBLE" && LACKS_ROOM.includes(line?.cause))
      return own.reason;
    const all =
      own.status === "HOLDING" || own.waits_for || session.hasFleets
        ? `${details} ${own.reason}`
        : details;
    return withFirstLine(decidingLine(own, line), all);
  }

  /** A sentence, if the master keeps resources for the claim with this id. */
  async keptFor(claimId: string): Promise<string | undefined> {
    const own = { frameworkId: this.context.state().session.frameworkId, id: claimId };
    this.#holding ??= this.context.operator.records
      .search("agents", { state: ["held"], fields: ["hostname", "holds"], limit: 1_000 })
      .then(
        ({ agents }) => agents,
        // The explanation that it extends reports a master that does not answer.
        (error) => (SchedulerError.is(error) ? [] : Promise.reject(error)),
      );
    const agents = (await this.#holding).filter((it) => Object.keys(keptOn(it, own)).length > 0);
    if (agents.length === 0) return undefined;
    const sum = agents.reduce((all, it) => plus(all, keptOn(it, own)), {});
    const where = agents.length === 1 ? agents[0]?.hostname : `${agents.length} agents`;
    return `Keeping ${formatAmounts(sum)} for it on ${where}.`;
  }

  /** Undefined unless an operator has taken the agent out of service, as far as the master says. */
  async inactiveState(agentId: string): Promise<ListedAgent["state"] | undefined> {
    const state = ["DRAINING", "DRAINED", "DEACTIVATED"];
    this.#inactive ??= this.context.operator.records
      .search("agents", { state, fields: ["id", "state"], limit: 1_000 })
      .then(
        ({ agents }) => agents,
        // The explanation that follows reports a master that does not answer.
        (error) => (SchedulerError.is(error) ? [] : Promise.reject(error)),
      );
    return (await this.#inactive).find(({ id, off }) => id === agentId && !off)?.state;
  }

  /** For work that keeps each agent's latest verdict. `summary` is what those alone say. */
  async declined(needs: Needs, latest: readonly Verdict[], summary: string): Promise<Declined> {
    const named = latest.length > 0 ? 10_000 : undefined;
    const ask = () => askWhy(this.context.operator, needs, named);
    const byOffers = (details: string): Declined => {
      const failures = failuresOf(latest);
      return { line: failuresLine(failures), details, obstacles: failures.map(obstacleOf) };
    };
    try {
      const response = await askOnce(this.#responses, [needs, named], ask);
      if (response === undefined) return byOffers(summary);
      const none = this.context.state().session.hasFleets ? ALL_OFF : NO_AGENTS;
      if (response.agents === 0) return { line: none, details: none.text, obstacles: [] };
      const failures = allFailures(response, latest);
      const details = failuresText(failures.slice(0, OBSTACLES_SAID), response.agents) || summary;
      const line = failuresLine(failures, response);
      return { line, details, obstacles: failures.map(obstacleOf) };
    } catch (error) {
      if (!SchedulerError.is(error)) throw error;
      return byOffers(`${summary} Could not get details from the master: ${error.message}`);
    }
  }

  async #whyQueued(needs: Needs, recorded: string | undefined, gangSize: number): Promise<Reason> {
    if (this.context.state().session.frameworkId === undefined)
      return { details: "Waiting: the scheduler is still connecting to the master." };
    try {
      const { starts, sentence, line } = await (gangSize > 1 ? gangFitOf : fitOf)(
        this.context,
        needs,
        gangSize,
      );
      if (starts !== "NOW") return { line, details: sentence };
      if (recorded !== undefined) return { details: recorded };
      const [group] = await mastersReasons(this.context, needs);
      return { line: group && mastersLine(group), details: group?.text ?? NO_OBSTACLE };
    } catch (error) {
      if (!SchedulerError.is(error)) throw error;
      const details = `Waiting for resources. Could not get details from the master: ${error.message}`;
      return { details };
    }
  }
}

export function textOf(reason: Reason | undefined): string | undefined {
  return reason && withFirstLine(reason.line?.text, reason.details);
}

/** Undefined for a new question once too many have been asked. */
function askOnce<T>(asked: Map<string, T>, question: unknown, ask: () => T): T | undefined {
  const key = JSON.stringify(question);
  if (!asked.has(key) && asked.size < QUESTIONS_MAX) asked.set(key, ask());
  return asked.get(key);
}

/** A constraint rules an agent out for good. Otherwise the master's reason is the deeper one. */
function allFailures(
  { groups = [] }: WhyAnswer,
  latest: readonly Verdict[],
): readonly FailureGroup[] {
  const isRuledOut = ({ misfit }: Verdict) => misfit?.reason === "UnfulfilledConstraint";
  const ruledOut = new Set(latest.filter(isRuledOut).map(({ site }) => site.agentId));
  const barriers = groups.filter(({ reason }) => reason !== "AVAILABLE" && reason !== "OFFERED");
  const barred = new Set(barriers.flatMap(({ agents = [] }) => agents.map(({ id }) => id)));
  return mergeFailures([
    ...barriers.map((group) => withheld(group, ruledOut)).filter(({ agents }) => agents > 0),
    ...failuresOf(latest.filter((it) => isRuledOut(it) || !barred.has(it.site.agentId))),
  ]);
}

function withheld(group: WhyGroup, ruledOut: ReadonlySet<string>): FailureGroup {
  const { reason, agents = [], agent_count, text = reason, kind, wanted = 0, free = 0 } = group;
  const others = agents.filter(({ id }) => !ruledOut.has(id));
  const counted = {
    // Its fleet switches such an agent on, so nobody has to reactivate it.
    code: reason === "AGENT_DRAINED" && group.fleet ? "AGENT_OFF" : reason,
    agents: agent_count - (agents.length - others.length),
    hostnames: others.map(({ hostname }) => hostname),
    agentIds: others.map(({ id }) => id),
  };
  const isTotal = reason === "TOO_SMALL" || undefined;
  if (kind !== undefined && free < wanted && (isTotal || reason === "IN_USE")) {
    const shortage = { name: kind, needed: wanted, free, isTotal };
    return { ...counted, phrase: shortagePhrase(shortage), shortage };
  }
  const cause = clauseOf(text);
  const isPaused = /^AGENT_(?:DRAIN|DEACTIVATED)/.test(counted.code);
  const advice =
    isPaused && others[0]
      ? `; to undo that, run \`rimrock agent reactivate ${shortId(others[0].id)}\``
      : "";
  return { ...counted, phrase: `blocked (${cause})`, cause: cause + advice };
}

/** Drops the ids of frameworks, which follow their names. */
function clauseOf(sentence: string): string {
  return sentence
    .replace(/^[A-Z](?![A-Z])/, (first) => first.toLowerCase())
    .replace(/ \([0-9a-f-]{41,}\)|(?<=\()[0-9a-f-]{41,}, |\.$/g, "");
}

function obstacleOf({ phrase, agents, hostnames, agentIds = [] }: FailureGroup): Obstacle {
  return { reason: phrase, agents, hostnames, agent_ids: agentIds };
}
