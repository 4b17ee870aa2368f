/** Checks a REQUEST. Errors are sentences without a full stop. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { type Ability, AGENT_FEATURES } from "../../protocol/agents/abilities.ts";
import {
  CLAIM_AMOUNT_MAX,
  CLAIM_COUNT_MAX,
  CLAIM_KINDS_MAX,
  CLAIM_LIMIT_SECONDS_MAX,
  CLAIM_NAME_LENGTH_MAX,
  CLAIM_PORTS_MAX,
  EVERY_AGENT_MAX,
} from "../../protocol/claim-limits.ts";
import type * as sharing from "../../protocol/rimrock/sharing.ts";
import { capabilityNames } from "../../protocol/tasks/linux-capabilities.ts";
import { isNetworkAbility, TASK_NETWORKS_MAX } from "../../protocol/tasks/networks.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import type { Quantities } from "../../resources/resource.ts";
import { cutText } from "../../std/cut-text.ts";
import { formatNumber } from "../../std/readable.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { checkConstraints, describeConstraintsError } from "../facts/offer-constraints.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { KeepRow } from "../state/kept-rows.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimBytesOf } from "../state/usage.ts";

export type AskedClaim = Omit<
  ClaimRow,
  "seq" | "frameworkId" | "position" | "createdMs" | "ticket"
>;

/** The most agents that one claim holds. */
export const CLAIM_AGENTS_MAX = 1_000;
export const NAME_LENGTH_MAX = CLAIM_NAME_LENGTH_MAX;
const LISTED_AGENTS_MAX = 10_000;
const CONSTRAINTS_LENGTH_MAX = 16_000;
const FEATURES = [...AGENT_FEATURES, "any_image", "bridged_image", "any_runtime"] as const;
const ABILITIES: readonly Ability[] = [
  ...FEATURES,
  ...capabilityNames.map((name) => `capability:${name}` as const),
];

export type AskedKeep = Omit<KeepRow, "seq" | "frameworkId">;

export interface Asked {
  readonly claims: readonly AskedClaim[];
  readonly everyAgent: readonly AskedClaim[];
  readonly keeps: readonly AskedKeep[];
}

export function validateRequests(
  state: MasterState,
  framework: FrameworkRow,
  { claims = [], budgets = [], backfill_roles = [], keep = [], every_agent = [] }: sharing.Requests,
): Result<Asked, string> {
  const roles = new Set(framework.roles);
  const foreign = backfill_roles.find((role) => !roles.has(role));
  if (foreign !== undefined) return err(`backfill_roles has ${notSubscribed(foreign)}`);
  const idsOf = (list: readonly { readonly id: string }[]) => list.map(({ id }) => id);
  const keys = budgets.map(({ key }) => key);
  const holdings = state.index.usage.claimHoldingsOf(framework.principal);
  const known = state.index.claimsOfFramework(framework.id);
  const problem =
    holdings.refusal(framework.principal, { claims: claims.length - known.length }) ??
    checkNames("claim id", idsOf(claims)) ??
    checkNames("keep id", idsOf(keep)) ??
    checkNames("every_agent id", idsOf(every_agent)) ??
    checkNames("budget key", keys) ??
    checkEveryAgent(every_agent);
  if (problem !== undefined) return err(problem);
  const asked: AskedClaim[] = [];
  for (const claim of [...claims, ...every_agent]) {
    const read = roles.has(claim.role) ? readClaim(claim) : err(`has ${notSubscribed(claim.role)}`);
    if (!read.ok) return err(`claim '${claim.id}' ${read.error}`);
    const { lenders = [], loans = 1, reclaims } = claim;
    if ((lenders.length > 0 || reclaims) && builtInOfPrincipal(framework.principal) !== "services")
      return err(`claim '${claim.id}' has lenders or reclaims, which only services can use`);
    asked.push({
      ...read.value,
      ...namesOf(framework, claim),
      ...(lenders.length > 0 && { loans: { count: loans, lenders } }),
      ...(reclaims && { reclaims }),
      ...(claim.reserves && { reserves: true }),
    });
  }
  const keeps: AskedKeep[] = [];
  for (const { id, role, resources = {} } of keep) {
    if (!roles.has(role)) return err(`keep '${id}' has ${notSubscribed(role)}`);
    const read = Object.keys(resources).length === 0 ? ok({}) : readResources(resources);
    if (!read.ok) return err(`keep '${id}' ${read.error}`);
    keeps.push({ id, role, resources: read.value });
  }
  const { budgetsOfFramework, everyAgentOfFramework, keepsOfFramework } = state.index;
  const lists = [budgetsOfFramework, everyAgentOfFramework, keepsOfFramework];
  const before = [known, ...lists.map((rowsOf) => rowsOf(framework.id))].flat();
  const claimBytes = bytesOf([...asked, ...budgets, ...keeps]) - bytesOf(before);
  const full = holdings.refusal(framework.principal, { claimBytes });
  if (full !== undefined) return err(full);
  return ok({
    claims: asked.slice(0, claims.length),
    everyAgent: asked.slice(claims.length),
    keeps,
  });
}

function checkEveryAgent(list: readonly sharing.Claim[]): string | undefined {
  if (list.length > EVERY_AGENT_MAX) return `every_agent has more than ${EVERY_AGENT_MAX} entries`;
  const several = list.find(({ count = 1, together }) => count !== 1 || together);
  return several && `every_agent '${several.id}' describes one instance; omit count and together`;
}

/** Only a built-in framework acts for other principals. */
function namesOf(
  { principal }: FrameworkRow,
  { name, author, user }: sharing.Claim,
): Pick<ClaimRow, "name" | "author" | "user"> {
  return {
    ...(name && { name: cutText(name, NAME_LENGTH_MAX) }),
    ...(builtInOfPrincipal(principal) && { ...(author && { author }), ...(user && { user }) }),
  };
}

function bytesOf(rows: readonly (AskedClaim | AskedKeep | sharing.Budget)[]): number {
  return rows.reduce((sum, row) => sum + claimBytesOf(row), 0);
}

function notSubscribed(role: string): string {
  return `the role '${role.slice(0, NAME_LENGTH_MAX)}', which is not one of the framework's roles; add it with UPDATE_FRAMEWORK first`;
}

function checkNames(what: string, names: readonly string[]): string | undefined {
  const seen = new Set<string>();
  for (const name of names) {
    if (!isName(name)) return `a ${what} must have 1 to ${NAME_LENGTH_MAX} characters`;
    if (seen.has(name)) return `the ${what} '${name}' is listed twice`;
    seen.add(name);
  }
  return undefined;
}

function isName(name: string): boolean {
  return name.length > 0 && name.length <= NAME_LENGTH_MAX;
}

/** The error continues "claim 'ID' ". */
export function readClaim(claim: sharing.Claim): Result<AskedClaim, string> {
  const { id, role, count = 1, ports = [], together, limit_seconds, backlog = 0 } = claim;
  const per_agent = claim.per_agent ?? (ports.some(Boolean) ? 1 : undefined);
  const { agents = [], avoided_agents = [], abilities = [] } = claim;
  const problem =
    checkNumbers({ ...claim, ...(per_agent && { per_agent }) }) ??
    checkPorts(claim) ??
    checkAgents(claim);
  if (problem !== undefined) return err(problem);
  const known = readAbilities(abilities);
  if (!known.ok) return known;
  const resources = readResources(claim.resources ?? {});
  if (!resources.ok) return resources;
  const constraints = readConstraints(claim);
  if (!constraints.ok) return constraints;
  return ok({
    id,
    role,
    count,
    ...(backlog > 0 &&
      !together && { asked: { count, most: Math.min(count + backlog, CLAIM_COUNT_MAX) } }),
    ...(claim.similar && { similar: claim.similar }),
    resources: resources.value,
    ...(ports.length > 0 && { ports }),
    ...(per_agent !== undefined && { perAgent: per_agent }),
    ...(together && { together }),
    ...(claim.spread && { spread: true }),
    ...(constraints.value !== undefined && { constraints: constraints.value }),
    ...(agents.length > 0 && { agents }),
    ...(avoided_agents.length > 0 && { avoidedAgents: avoided_agents }),
    ...(abilities.length > 0 && { abilities: known.value }),
    ...(limit_seconds !== undefined && { limitMs: Math.ceil(limit_seconds * 1_000) }),
    ...(claim.backfill_seconds && { backfillMs: Math.ceil(claim.backfill_seconds * 1_000) }),
    ...(claim.may_yield && { mayYield: true }),
  });
}

function checkNumbers(claim: sharing.Claim): string | undefined {
  const { count = 1, per_agent, together, limit_seconds, backfill_seconds } = claim;
  for (const [field, value = 1] of Object.entries({ count, per_agent })) {
    if (!Number.isInteger(value) || value < 1 || value > CLAIM_COUNT_MAX)
      return `has ${field} ${value}; use a whole number from 1 to ${formatNumber(CLAIM_COUNT_MAX)}`;
  }
  for (const [field, limit = 1] of Object.entries({ limit_seconds, backfill_seconds })) {
    if (!(limit > 0 && limit <= CLAIM_LIMIT_SECONDS_MAX))
      return `has ${field} ${limit}; use a number above 0 and up to 10 years, or omit it`;
  }
  const agents = Math.ceil(count / (per_agent ?? count));
  if (!together || agents <= CLAIM_AGENTS_MAX) return undefined;
  return `needs ${formatNumber(agents)} agents at once, but a gang may use at most ${formatNumber(CLAIM_AGENTS_MAX)}; lower count or raise per_agent`;
}

function checkPorts({ ports = [], per_agent = 1 }: sharing.Claim): string | undefined {
  if (ports.length > CLAIM_PORTS_MAX) return `lists more than ${CLAIM_PORTS_MAX} ports`;
  const wrong = ports.find((port, at) => port > 65_535 || (port > 0 && ports.indexOf(port) < at));
  if (wrong)
    return `has the port ${wrong}; list each of 1 to 65535 at most once, or 0 for any port`;
  if (per_agent === 1 || !ports.some(Boolean)) return undefined;
  return "has a fixed port, which only one instance on an agent can use; omit per_agent";
}

function checkAgents({ agents = [], avoided_agents = [] }: sharing.Claim): string | undefined {
  if (agents.length + avoided_agents.length > LISTED_AGENTS_MAX)
    return `lists more than ${formatNumber(LISTED_AGENTS_MAX)} agents; use constraints instead`;
  if (!agents.every(isName) || !avoided_agents.every(isName))
    return `lists an agent id that does not have 1 to ${NAME_LENGTH_MAX} characters`;
  const avoided = new Set(avoided_agents);
  const both = agents.find((id) => avoided.has(id));
  return both && `has the agent ${both} in both agents and avoided_agents; remove one of them`;
}

export function readResources(
  amounts: Readonly<Record<string, number>>,
): Result<Quantities, string> {
  const entries = Object.entries(amounts);
  if (entries.length > CLAIM_KINDS_MAX) return err(`names more than ${CLAIM_KINDS_MAX} resources`);
  for (const [name, amount] of entries) {
    if (!isName(name) || name === "__proto__") return err("has a resource with an invalid name");
    if (name === "ports")
      return err(
        "asks for ports; claim only amounts, such as cpus and mem, and list ports in 'ports'",
      );
    if (amount !== 0 && !(amount >= 0.001 && amount <= CLAIM_AMOUNT_MAX))
      return err(`asks for ${amount} ${name}; use 0.001 to ${formatNumber(CLAIM_AMOUNT_MAX)}`);
  }
  const wanted = entries.filter(([, amount]) => amount > 0).sort(([a], [b]) => (a < b ? -1 : 1));
  if (wanted.length === 0) return err("asks for no resources; set an amount, such as cpus: 1");
  return ok(Object.fromEntries(wanted.map(([name, amount]) => [name, Math.round(amount * 1_000)])));
}

function readConstraints({ role, constraints }: sharing.Claim): Result<string | undefined, string> {
  if (constraints === undefined) return ok(undefined);
  const message = { role_constraints: { [role]: constraints } };
  const text = encodeJson("mesos.v1.scheduler.OfferConstraints", message);
  if (text.length > CONSTRAINTS_LENGTH_MAX)
    return err(`has constraints of more than ${formatNumber(CONSTRAINTS_LENGTH_MAX)} characters`);
  const fault = checkConstraints(message, text);
  return fault ? err(`has invalid constraints. ${describeConstraintsError(fault)}`) : ok(text);
}

function readAbilities(names: readonly string[]): Result<readonly Ability[], string> {
  const unknown = names.find(
    (it) => !isNetworkAbility(it) && !ABILITIES.some((each) => each === it),
  );
  if (unknown !== undefined) {
    const known = `${FEATURES.join(", ")}, capability:NAME, network:NAME or mapped_ports:NAME`;
    return err(`has the unknown ability '${unknown.slice(0, 64)}'; use ${known}`);
  }
  const networks = [...new Set(names.filter(isNetworkAbility))].sort();
  if (networks.length > TASK_NETWORKS_MAX)
    return err(`names more than ${TASK_NETWORKS_MAX} networks`);
  return ok([...ABILITIES.filter((it) => names.includes(it)), ...networks]);
}
