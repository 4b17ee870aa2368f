/** A framework's claims: their checks, their wire form, and keeping the master's copy current. */

import type * as sharing from "../protocol/rimrock/sharing.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as wire from "../protocol/v1/scheduler.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import type { Connection } from "./scheduler/connection.ts";

/** Resources that a framework is waiting for. See `Scheduler.claim`. */
export interface ResourceClaim {
  /** Unique within the framework. A claim keeps its age for as long as its ID stays in the list. */
  readonly id: string;
  /** What is waiting, for `rimrock claim list` and events. Default: the ID. */
  readonly name?: string;
  /** One of the framework's roles. */
  readonly role: string;
  /** What each instance needs, such as `{ cpus: 8, mem: 16384 }`. Memory and disk are in MB. */
  readonly resources: Readonly<Record<string, number>>;
  /** The host ports of each instance; 0 means any free port. */
  readonly ports?: readonly number[];
  /** The number of instances. Default: 1. */
  readonly count?: number;
  /** The most instances on one agent. Default: no limit. */
  readonly perAgent?: number;
  /** If true, nothing is offered until there is room for all instances. Default: false. */
  readonly together?: boolean;
  /**
   * With `together`: lets the instances use any regions and zones. By default, they get one region
   * if any is large enough, and preferably one zone.
   */
  readonly spread?: boolean;
  /** Allows only agents whose attributes match. */
  readonly constraints?: wire.OfferConstraintsRoleConstraints;
  /** Allows only the agents with these IDs. */
  readonly agents?: readonly string[];
  /** Excludes the agents with these IDs. */
  readonly avoidedAgents?: readonly string[];
  /** Allows only agents that report all of these abilities. */
  readonly abilities?: readonly string[];
  /** The time limit that the tasks will have. */
  readonly limitSeconds?: number;
  /**
   * The shortest time limit among the pending work of this size. With it, the claim may be offered
   * room ahead of its turn, with a deadline; see `fitsOffer`.
   */
  readonly backfillSeconds?: number;
  /** If true, no expected start is shown, because the framework may put other work first. */
  readonly mayYield?: boolean;
  /**
   * How many further instances of this size are pending. The claim grows by as many of them as it
   * may preempt for, or as its role lacks of a lent guarantee or of its fair share. Ignored with
   * `together`.
   */
  readonly backlog?: number;
}

/** The settings that `Scheduler.claim` sends with the claims. An omitted one keeps its value. */
export interface ClaimOptions extends CallOptions {
  /**
   * Disruption budgets: preemption and drains leave `keep` healthy tasks of those that were
   * launched with `rimrock_terms: { budget: key }`.
   */
  readonly budgets?: readonly sharing.Budget[];
  /**
   * The claims for which the master goes on keeping what tasks with `keepFor` have left, each up to
   * its `resources`, if given. List a claim in your first call after the task's end, within 5 s,
   * and until its successor is launched. The claim is offered them at once, whoever else waits.
   */
  readonly keep?: readonly sharing.Keep[];
  /**
   * One instance of each kind of task that runs on every agent. An agent that enters service offers
   * room for them first, under their IDs. This needs an operator's credentials.
   */
  readonly everyAgent?: readonly ResourceClaim[];
  /**
   * The roles in which the framework also wants backfill offers: resources that are held for a
   * claim until `offer.rimrock_terms.until_seconds`. Only a task whose `max_completion_time` ends
   * by then may use them; see `fitsOffer`. While its filter lasts, a declined one returns only with
   * more resources or a later deadline, so revive offers when shorter work arrives.
   */
  readonly backfillRoles?: readonly string[];
  /**
   * If true, an INVERSE_OFFERS event announces each preemption, and the tasks are killed when the
   * notice ends. Otherwise they get SIGTERM at once, with the notice as their grace period.
   */
  readonly wantsNotice?: boolean;
}

/** Sends one list at a time, so that the master ends up with the latest. */
export class Claims {
  readonly #connection: Connection;
  /** The latest list that the master has not rejected. */
  #requests: sharing.Requests | undefined;
  #sending: Promise<unknown> = Promise.resolve();

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  replace(claims: readonly ResourceClaim[], options: ClaimOptions): Promise<void> {
    const { budgets, keep, everyAgent, backfillRoles, wantsNotice, ...callOptions } = options;
    const changes: sharing.Requests = {
      claims: claims.map(toWire),
      ...(budgets && { budgets }),
      ...(keep && { keep }),
      ...(everyAgent && { every_agent: everyAgent.map(toWire) }),
      ...(backfillRoles && { backfill_roles: backfillRoles }),
      ...(wantsNotice !== undefined && { wants_notice: wantsNotice }),
    };
    const problem = requestsProblem(changes);
    if (problem !== undefined) return Promise.reject(new SchedulerError("INVALID_CALL", problem));
    return this.#inTurn(async () => {
      const before = this.#requests;
      this.#requests = { ...before, ...changes };
      try {
        await this.#connection.repeated(callOf(this.#requests), callOptions);
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable) this.#requests = before;
        throw error;
      }
    });
  }

  /** For a new subscription: the master may have missed the last list, or have been restored. */
  repeat(roles: () => readonly string[]): Promise<void> {
    return this.#inTurn(async () => {
      if (this.#requests === undefined) return;
      // The master has dropped what belonged to a role that the framework has left.
      const { claims = [], keep, every_agent, backfill_roles = [] } = this.#requests;
      const isInRoles = ({ role }: { readonly role: string }): boolean => roles().includes(role);
      this.#requests = {
        ...this.#requests,
        claims: claims.filter(isInRoles),
        ...(keep && { keep: keep.filter(isInRoles) }),
        ...(every_agent && { every_agent: every_agent.filter(isInRoles) }),
        backfill_roles: backfill_roles.filter((role) => roles().includes(role)),
      };
      await this.#connection.whileLive(callOf(this.#requests), {});
    });
  }

  /**
   * Whether the offer is one of several for a claim that is not a gang. The master withdraws such
   * an offer without the others, so `ClaimOffers` has to see it, or it would wait for it.
   */
  isCounted({ rimrock_terms: { claim_id, claim_offers = 1 } = {} }: mesos.Offer): boolean {
    const isLoose = ({ id, together }: sharing.Claim): boolean => id === claim_id && !together;
    return claim_offers > 1 && (this.#requests?.claims ?? []).some(isLoose);
  }

  #inTurn(send: () => Promise<void>): Promise<void> {
    const sent = this.#sending.then(send);
    this.#sending = Promise.allSettled([sent]);
    return sent;
  }
}

function callOf(rimrock: sharing.Requests): Omit<wire.Call, "framework_id"> {
  return { type: "REQUEST", request: { rimrock } };
}

function toWire(claim: ResourceClaim): sharing.Claim {
  const { perAgent, avoidedAgents, limitSeconds, backfillSeconds, mayYield, ...same } = claim;
  return {
    ...same,
    ...(perAgent !== undefined && { per_agent: perAgent }),
    ...(avoidedAgents && { avoided_agents: avoidedAgents }),
    ...(limitSeconds !== undefined && { limit_seconds: limitSeconds }),
    ...(backfillSeconds !== undefined && { backfill_seconds: backfillSeconds }),
    ...(mayYield && { may_yield: true }),
  };
}

/** Only what the wire could not carry, or Mesos would ignore. The master checks the rest. */
function requestsProblem({ claims = [], budgets = [] }: sharing.Requests): string | undefined {
  const ids = new Set<string>();
  for (const claim of claims) {
    if (!claim.id) return "every claim needs an 'id'";
    const problem = ids.has(claim.id) ? "the ID is used twice" : claimProblem(claim);
    if (problem !== undefined) return `claim '${claim.id}' is invalid: ${problem}`;
    ids.add(claim.id);
  }
  const budget = budgets.find(({ keep }) => !isWhole(keep, 0));
  return (
    budget &&
    `budget '${budget.key}' is invalid: 'keep' must be a whole number from 0, not ${budget.keep}`
  );
}

function claimProblem(claim: sharing.Claim): string | undefined {
  const { role, count = 1, per_agent: perAgent = 1, resources = {} } = claim;
  const { limit_seconds: limitSeconds = 1, backfill_seconds: backfillSeconds = 1 } = claim;
  if (!role) return "'role' is required";
  for (const [field, value] of Object.entries({ count, perAgent })) {
    if (!isWhole(value, 1)) return `'${field}' must be a whole number from 1, not ${value}`;
  }
  for (const [field, value] of Object.entries({ limitSeconds, backfillSeconds })) {
    if (!Number.isFinite(value) || value <= 0)
      return `'${field}' must be a number above 0, not ${value}`;
  }
  for (const [name, amount] of Object.entries(resources)) {
    if (!Number.isFinite(amount) || amount < 0)
      return `'resources.${name}' must be a number from 0, not ${amount}`;
  }
  if (!Object.values(resources).some((amount) => amount > 0))
    return "'resources' needs an amount above 0, such as { cpus: 1 }";
  if (claim.ports?.some((port) => !isWhole(port, 0))) return "'ports' must be whole numbers from 0";
  const both = claim.agents?.find((id) => claim.avoided_agents?.includes(id));
  return both && `agent ${both} is in both 'agents' and 'avoidedAgents'`;
}

function isWhole(value: number, least: number): boolean {
  return Number.isInteger(value) && value >= least && value < 2 ** 32;
}
