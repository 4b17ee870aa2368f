/**
 * Builds Offer messages. The same agents are offered again and again, so their parts and resources
 * are cached together with their encoding for as long as they do not change.
 *
 * Mesos' rules: An offer covers one agent and one role. It lists the framework's executors on that
 * agent and any scheduled unavailability. Only MULTI_ROLE frameworks see `allocation_info`. Only
 * RESERVATION_REFINEMENT frameworks see `reservations`; the others see `role` and `reservation`.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { coversRole } from "../../api/rights/acls.ts";
import { limitsLacking } from "../../protocol/agents/abilities.ts";
import { AGENT_LIMITS_LABEL } from "../../protocol/task-checks.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { keepEncoded } from "../../protocol/wire/kept.ts";
import { renderResources } from "../../resources/render.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { Recent } from "../../std/recent.ts";
import { agentAttributes, agentDomain, unavailabilityOf } from "../facts/agent.ts";
import { frameworkInfo, hasCapability, runsBatchWork } from "../facts/framework.ts";
import { lacksIn } from "../facts/isolation.ts";
import { peopleTermsOf } from "../facts/people.ts";
import { withLoan } from "../facts/task.ts";
import { mayTakeBack } from "../share/take-back.ts";
import type { AgentRow, FrameworkRow, OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

/** The framework's capabilities decide the form. */
export function offerMessage(
  offer: OfferRow,
  framework: FrameworkRow,
  agent: AgentRow,
): mesos.Offer {
  const form = formOf(framework);
  const parts = partsOf(agent);
  return {
    id: { value: offer.id },
    framework_id: form.framework_id,
    agent_id: parts.agent_id,
    hostname: agent.hostname,
    url: parts.url,
    domain: parts.domain,
    resources: renderedOf(parts, offer, form),
    attributes: parts.attributes,
    allocation_info: form.multiRole ? allocationTo(form, offer.role) : undefined,
  };
}

/** Adds the agent's current executors and scheduled maintenance. */
export function offerToSend(
  state: MasterState,
  offer: OfferRow,
  framework: FrameworkRow,
  agent: AgentRow,
): mesos.Offer {
  const plain = withLimits(state, offerMessage(offer, framework, agent), framework, agent);
  const termed = withPeople(state, withTerms(state, plain, offer, framework), offer, framework);
  const message = withFleet(withReturn(termed, framework, agent), offer, agent);
  const { executor, machine } = state.tables;
  // Most clusters have neither.
  if (executor.size === 0 && machine.size === 0) return message;
  const executor_ids = state.index
    .executorsOfAgent(agent.id)
    .filter(({ frameworkId }) => frameworkId === framework.id)
    .map(({ id }) => ({ value: id }));
  return { ...message, executor_ids, unavailability: unavailabilityOf(state, agent) };
}

/** Warns that spare work on the offer would probably be evicted (`allocator/evictors.ts`). */
export function markWanted(message: mesos.Offer): mesos.Offer {
  return { ...message, rimrock_terms: { ...message.rimrock_terms, wanted_by_others: true } };
}

function withTerms(
  state: MasterState,
  message: mesos.Offer,
  offer: OfferRow,
  framework: FrameworkRow,
): mesos.Offer {
  const { delivery, untilMs } = offer;
  const deadline = untilMs !== undefined && { until_seconds: untilMs / 1_000 };
  if (deadline && !delivery) return { ...message, rimrock_terms: deadline };
  const isBelowShare =
    runsBatchWork(framework) && (state.allocation.isBelowShare(offer) || mayTakeBack(state, offer));
  const terms = delivery
    ? {
        claim_id: delivery.claimId,
        claim_offers: delivery.offers,
        ...deadline,
        ...(delivery.isKept && { kept: true }),
        ...(offer.loan && { lender: offer.loan.taskId }),
      }
    : isLent(state, offer) && { guarantee_lent: true };
  if (!terms && !isBelowShare) return message;
  return { ...message, rimrock_terms: { ...terms, ...(isBelowShare && { below_share: true }) } };
}

/** The runs framework shares a role between people, and has no other way to learn the settings. */
function withPeople(
  state: MasterState,
  message: mesos.Offer,
  { role }: OfferRow,
  framework: FrameworkRow,
): mesos.Offer {
  if (builtInOfPrincipal(framework.principal) !== "runs") return message;
  const terms = peopleTermsOf(state, { frameworkId: framework.id, role });
  if (terms === undefined) return message;
  return { ...message, rimrock_terms: { ...message.rimrock_terms, ...terms } };
}

/** An agent that has just returned suggests to jobs and runs that its neighbors will too. */
function withReturn(
  offer: mesos.Offer,
  framework: FrameworkRow,
  { returnedMs }: AgentRow,
): mesos.Offer {
  if (returnedMs === undefined || !runsBatchWork(framework)) return offer;
  return {
    ...offer,
    rimrock_terms: { ...offer.rimrock_terms, returned_seconds: returnedMs / 1_000 },
  };
}

function withFleet(message: mesos.Offer, { role }: OfferRow, agent: AgentRow): mesos.Offer {
  if (agent.fleet === undefined) return message;
  const { name, isTemporary, isForGpus, roles } = agent.fleet;
  const fleet = {
    name,
    ...(isTemporary && { temporary: true }),
    ...(isForGpus && { only_gpus: true }),
    ...(roles && !coversRole(roles, role) && { only_every_agent: true }),
  };
  return { ...message, rimrock_terms: { ...message.rimrock_terms, fleet } };
}

/** Whether a claim for more of what is offered could take back a guarantee that the role lends. */
function isLent({ tables, allocation }: MasterState, { role, resources }: OfferRow): boolean {
  if (tables.role.size === 0) return false;
  const top = topRole(role);
  const { lends, quota } = tables.role.get(top) ?? {};
  if (!lends) return false;
  const guarantees = Object.entries(quota?.guarantees ?? {}).filter(
    ([kind, amount]) => amount > 0 && resources.some(({ name }) => name === kind),
  );
  return (
    guarantees.length > 0 &&
    guarantees.every(([kind, amount]) => allocation.roleUse().usedBy(top, kind) < amount)
  );
}

/** Names what the agent cannot run, if the framework asked for that. */
function withLimits(
  { tables }: MasterState,
  offer: mesos.Offer,
  framework: FrameworkRow,
  agent: AgentRow,
): mesos.Offer {
  if (!formOf(framework).showsLimits) return offer;
  const lacks = lacksIn(tables, agent);
  const { networks, allowedCapabilities } = agent;
  if (lacks.length === 0 && (networks ?? allowedCapabilities) === undefined) return offer;
  return {
    ...offer,
    rimrock: {
      lacks_several_checks: false,
      lacks_secrets: false,
      ...limitsLacking(lacks, networks, allowedCapabilities),
    },
  };
}

/** How a framework wants its offers. */
interface Form {
  readonly framework_id: mesos.FrameworkID;
  readonly multiRole: boolean;
  readonly refined: boolean;
  readonly showsLimits: boolean;
  readonly allocations: Map<string, mesos.ResourceAllocationInfo>;
}

const forms = new WeakMap<FrameworkRow, Form>();

function formOf(framework: FrameworkRow): Form {
  const known = forms.get(framework);
  if (known !== undefined) return known;
  const labels = frameworkInfo(framework).labels?.labels ?? [];
  const form: Form = {
    framework_id: keepEncoded("mesos.v1.Offer", "framework_id", { value: framework.id }),
    multiRole: hasCapability(framework, "MULTI_ROLE"),
    refined: hasCapability(framework, "RESERVATION_REFINEMENT"),
    showsLimits: labels.some(({ key, value }) => key === AGENT_LIMITS_LABEL && value === "true"),
    allocations: new Map(),
  };
  forms.set(framework, form);
  return form;
}

/** One entry per role of the framework. */
function allocationTo({ allocations }: Form, role: string): mesos.ResourceAllocationInfo {
  let allocation = allocations.get(role);
  if (allocation === undefined) {
    allocation = keepEncoded("mesos.v1.Offer", "allocation_info", { role });
    allocations.set(role, allocation);
  }
  return allocation;
}

/** One list of resources in the formats that were asked for last. Equal agents share it. */
interface Renderings {
  readonly of: Resources;
  readonly formats: {
    readonly role: string | undefined;
    readonly refined: boolean;
    readonly as: mesos.Resource[];
  }[];
}

/** The fields of an offer that describe its agent. */
interface Parts extends Pick<mesos.Offer, "agent_id" | "domain" | "attributes"> {
  readonly url: mesos.URL;
  offers: number;
  renderings: Renderings | undefined;
}

/** The cache holds at least this many agents: enough for a few events in a row. */
const KEPT_AGENTS = 1_000;
const partsOfAgents = new Recent<AgentRow, Parts>(KEPT_AGENTS);
const renderingsOfResources = new Recent<Resources, Renderings>(KEPT_AGENTS);

function partsOf(agent: AgentRow): Parts {
  const parts = partsOfAgents.of(agent, makeParts);
  // In a large cluster most agents leave the cache before their second offer.
  if (++parts.offers === 2) {
    keepEncoded("mesos.v1.Offer", "agent_id", parts.agent_id);
    keepEncoded("mesos.v1.Offer", "url", parts.url);
  }
  return parts;
}

function makeParts(agent: AgentRow): Parts {
  const { id, hostname, ip, port } = agent;
  const [attributes, domain] = [agentAttributes(agent), agentDomain(agent)];
  const url = { scheme: "http", address: { hostname, ip, port }, path: "/slave(1)" };
  return {
    agent_id: { value: id },
    url,
    domain: domain && keepEncoded("mesos.v1.Offer", "domain", domain),
    attributes: attributes && keepEncoded("mesos.v1.Offer", "attributes", attributes),
    offers: 0,
    renderings: undefined,
  };
}

/** Renderings cached per list of resources; each role needs its own. */
const RENDERED_MAX = 8;

function renderedOf(parts: Parts, offer: OfferRow, form: Form): mesos.Resource[] {
  const { resources } = withLoan(offer);
  const { refined } = form;
  const role = form.multiRole ? offer.role : undefined;
  if (parts.renderings === undefined || !isSame(parts.renderings.of, resources))
    parts.renderings = renderingsOfResources.of(resources, (of) => ({ of, formats: [] }));
  const { formats } = parts.renderings;
  const known = formats.find((each) => each.role === role && each.refined === refined);
  if (known !== undefined) return known.as;
  const written = renderResources(resources, {
    allocationRole: role,
    refinedReservations: refined,
  });
  const as = keepEncoded("mesos.v1.Offer", "resources", written);
  if (formats.push({ role, refined, as }) > RENDERED_MAX) formats.shift();
  return as;
}

/** Compares entries by identity: the algebra reuses those that it does not change. */
function isSame(a: Resources, b: Resources): boolean {
  return a.length === b.length && a.every((entry, at) => entry === b[at]);
}
