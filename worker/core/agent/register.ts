/** Agent registration: the first time, after a restart, or after being unreachable. */

import { isAuthorized } from "../../api/authorizer.ts";
import type { CallError } from "../../api/master-errors.ts";
import { lackedFeatures } from "../../protocol/agents/abilities.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import type { AgentId, SessionId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import { boundedNetworks } from "../../protocol/tasks/networks.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { add, common, contains, equals, subtract } from "../../resources/algebra.ts";
import {
  asConfigured,
  isDynamicallyReserved,
  isPersistentVolume,
} from "../../resources/conversion.ts";
import { describeResourceError, parseResources } from "../../resources/parse.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { assert } from "../../std/assert.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { agentInfo, infoTexts, isInService, lacksOf } from "../facts/agent.ts";
import { isStale } from "../facts/stale.ts";
import { rescindOffersOfAgent } from "../offer/offer.ts";
import { operationsReturned } from "../operation/feedback.ts";
import { assignRelay, removeFromRelay } from "../relay/assign.ts";
import { AGENT_INFO_LENGTH_MAX } from "../state/constants.ts";
import { count } from "../state/counters.ts";
import type { Registration } from "../state/input.ts";
import type { AgentRow } from "../state/rows.ts";
import { clusterId, countAbove, type MasterState, newSeq, takeNumber } from "../state/state.ts";
import { refuse, reply, type Turn } from "../state/turn.ts";
import { checkAdmission, outOfBounds } from "./admission.ts";
import { catchUpAgent, forgetEarlierRuns } from "./catch-up.ts";
import { bindKey, checkKey } from "./key-binding.ts";
import { reconcileRuns } from "./reconcile-runs.ts";
import { introduceAgent } from "./reports.ts";
import { connectionAtRegistration, withObstruction } from "./service.ts";

/** Returns the agent, unless it is refused. */
export function registerAgent(turn: Turn, input: Registration): AgentRow | undefined {
  count(
    turn,
    input.request.agent_info.id ? "messages_reregister_slave" : "messages_register_slave",
  );
  const checked = check(turn, input);
  if (!checked.ok) {
    refuse(turn, checked.error);
    return undefined;
  }
  const { request } = checked.value;
  countAbove(turn.state, "seq", Number(request.last_command ?? 0n));
  const agents = turn.state.tables.agent;
  const known = knownAgent(turn, request);
  count(turn, known === undefined ? "slave_registrations" : "slave_reregistrations");
  if (known !== undefined && isStale(known)) catchUpAgent(turn, known, request);
  if (known === undefined || isStale(known)) forgetEarlierRuns(turn, request);
  const row =
    known === undefined
      ? newAgent(turn, request, checked.value.checkpointed ?? checked.value.configured)
      : returned(turn, known, request, totalOfKnown(turn, known, checked.value));
  const agent = agents.put(withObstruction(row));
  if (known !== undefined) {
    const replaced = known.sessionId !== agent.sessionId || known.relayId !== agent.relayId;
    if (replaced) removeFromRelay(turn, known);
    const isSame = sameOffer(known, agent);
    if (!isSame) turn.state.filters.removeAgent(turn.state.allocation.slotOf(agent.id));
    if (!isSame || !isInService(agent)) rescindOffersOfAgent(turn, agent.id);
  }
  reply(turn, { type: "REGISTERED", agentId: agent.id, relayId: agent.relayId });
  bindKey(turn, agent.id);
  reconcileRuns(turn, agent, request, known);
  if (known?.connection.state === "UNREACHABLE") operationsReturned(turn, agent);
  introduceAgent(turn, agent);
  return agents.get(agent.id);
}

/** An agent without an id is found by session: its reply was lost, or it registered twice. */
function knownAgent(
  turn: Turn,
  { agent_info, session_id }: link.RegisterRequest,
): AgentRow | undefined {
  if (agent_info.id !== undefined) return turn.state.tables.agent.get(agent_info.id.value);
  return turn.state.index.agentsOfSession(session_id)[0];
}

interface Checked {
  /** As `checkKey` has completed it. */
  readonly request: link.RegisterRequest;
  /** The resources that the agent was started with. */
  readonly configured: Resources;
  /** The resources after the operations that the agent has checkpointed, if any. */
  readonly checkpointed?: Resources;
}

function check(turn: Turn, input: Registration): Result<Checked, CallError> {
  const { request } = input;
  if (!isAuthorized(turn.principal, { type: "REGISTER_AGENT" })) {
    return err({ code: "NOT_AUTHORIZED", action: "REGISTER_AGENT" });
  }
  const invalid = (field: string, message: string): Result<never, CallError> =>
    err({ code: "AGENT_INVALID", field, message });
  if (request.protocol_version !== 1) {
    return invalid(
      "protocol_version",
      "must be 1; upgrade the agent or the master so that their versions match",
    );
  }
  const { agent_info: info } = request;
  const idProblem = info.id === undefined ? undefined : checkIdentifier(info.id.value);
  if (idProblem !== undefined) return invalid("agent_info.id", idProblem);
  const sessionProblem = checkIdentifier(request.session_id);
  if (sessionProblem !== undefined) return invalid("session_id", sessionProblem);
  const beyond = outOfBounds(turn, request);
  if (beyond !== undefined) return invalid(beyond.field, beyond.message);
  if (info.hostname === "") return invalid("agent_info.hostname", "must not be empty");
  const length = encodeJson("mesos.v1.AgentInfo", info).length;
  if (length > AGENT_INFO_LENGTH_MAX) {
    const most = `the limit is ${AGENT_INFO_LENGTH_MAX}; use fewer attributes or ranges`;
    return invalid("agent_info", `has ${length} characters, ${most}`);
  }
  const set = (info.attributes ?? []).find(({ type }) => type === "SET");
  if (set !== undefined) {
    return invalid("agent_info.attributes", `'${set.name}' is a SET; use SCALAR, RANGES or TEXT`);
  }
  const infinite = (info.attributes ?? []).find(
    ({ scalar }) => scalar !== undefined && !Number.isFinite(scalar.value),
  );
  if (infinite !== undefined) {
    return invalid("agent_info.attributes", `'${infinite.name}' is infinite; use a number`);
  }
  const keyed = checkKey(turn, input);
  if (!keyed.ok) return keyed;
  const refusal = checkAdmission(turn, keyed.value);
  if (refusal !== undefined) return err(refusal);
  const total = parseResources(info.resources);
  if (!total.ok) return invalid("agent_info.resources", describeResourceError(total.error));
  const converted = total.value.find(
    (resource) => isDynamicallyReserved(resource) || isPersistentVolume(resource),
  );
  if (converted !== undefined) {
    const what = `has ${converted.name} with a dynamic reservation or a volume; report those in 'resources'`;
    return invalid("agent_info.resources", what);
  }
  const checked = { request: keyed.value, configured: total.value };
  if (request.resources === undefined) return ok(checked);
  const checkpointed = parseResources(request.resources);
  if (!checkpointed.ok) return invalid("resources", describeResourceError(checkpointed.error));
  return ok({ ...checked, checkpointed: checkpointed.value });
}

function newAgent(turn: Turn, request: link.RegisterRequest, total: Resources): AgentRow {
  const { state, nowMs } = turn;
  const id = (request.agent_info.id?.value ?? newAgentId(turn)) as AgentId;
  return {
    seq: newSeq(state),
    id,
    ...agentFacts(request, total),
    relayId: assignRelay(turn),
    registeredMs: nowMs,
    connection: connectionAtRegistration(turn, request, undefined),
    service: { state: "ACTIVE" },
  };
}

/** Whether the ID has a key or a number of this cluster, although its agent may be forgotten. */
export function hasJoined(state: MasterState, id: string): boolean {
  const [, prefix, number] = /^(.+)-S(0|[1-9]\d*)$/.exec(id) ?? [];
  if (prefix === undefined) return false;
  const isIssued = prefix === clusterId(state) && Number(number) < (state.next.get("agent") ?? 0);
  return isIssued || state.index.keysOfAgent(id).length > 0;
}

function newAgentId(turn: Turn): string {
  const prefix = clusterId(turn.state);
  for (;;) {
    // `join` makes a flat string; concatenation would keep the parts in memory.
    const id = [prefix, "-S", takeNumber(turn.state, "agent")].join("");
    // An agent adopted after the master lost its disk may already have this id.
    const { tables, index } = turn.state;
    if (!tables.agent.has(id) && !tables.goneAgent.has(id) && index.keysOfAgent(id).length === 0)
      return id;
  }
}

function returned(
  turn: Turn,
  known: AgentRow,
  request: link.RegisterRequest,
  total: Resources,
): AgentRow {
  const facts = agentFacts(request, total);
  return {
    ...known,
    ...facts,
    reregisteredMs: turn.nowMs,
    ...(known.connection.state === "UNREACHABLE" && { returnedMs: turn.nowMs }),
    connection: connectionAtRegistration(
      turn,
      request,
      known.sessionId === facts.sessionId ? known.connection : undefined,
    ),
  };
}

type AgentFacts = Omit<
  AgentRow,
  "seq" | "id" | "relayId" | "registeredMs" | "reregisteredMs" | "connection" | "service"
>;

function agentFacts(request: link.RegisterRequest, total: Resources): AgentFacts {
  const { agent_info: info } = request;
  return {
    attributes: undefined,
    ...infoTexts(info),
    hostname: info.hostname,
    ip: request.ip,
    port: info.port ?? 5051,
    version: request.version,
    rimrockVersion: request.rimrock_version?.slice(0, 64),
    resolvesSecrets: request.resolves_secrets,
    mountsSharedVolumes: request.mounts_shared_volumes,
    runsSeveralChecks: request.runs_several_checks,
    runsLauncher: request.runs_launcher,
    sendsSignals: request.sends_signals,
    runsProjects: request.runs_projects,
    features: request.features?.filter((name) => name.length <= 64).slice(0, 32),
    enforcesStrictIsolation: request.enforces_strict_isolation,
    platform: request.platform?.slice(0, 64),
    lacks:
      request.limits &&
      lackedFeatures({
        ...request.limits,
        lacks_strict_isolation: false,
        lacks_oci_runtime: false,
      }),
    // An agent of an earlier release omits the field.
    hasOciRuntime: request.limits?.lacks_oci_runtime === false || undefined,
    allowedCapabilities: request.limits?.allowed_capabilities?.slice(0, 1_000),
    networks: boundedNetworks(request.limits?.networks),
    capabilities: [...new Set((request.capabilities ?? []).flatMap(({ type }) => type ?? []))],
    total,
    sessionId: request.session_id as SessionId,
  };
}

/** Whether outstanding offers still describe the agent. */
function sameOffer(before: AgentRow, after: AgentFacts): boolean {
  const facts = ["info", "attributes", "hostname", "ip", "enforcesStrictIsolation"] as const;
  return (
    facts.every((fact) => before[fact] === after[fact]) &&
    equals(before.total, after.total) &&
    before.allowedCapabilities === after.allowedCapabilities &&
    lacksOf(before).join() === lacksOf(after).join() &&
    JSON.stringify(before.networks) === JSON.stringify(after.networks)
  );
}

/** A stale row lacks the operations of the lost time, unless its own have yet to be applied. */
function totalOfKnown(
  { state }: Turn,
  known: AgentRow,
  { configured, checkpointed }: Checked,
): Resources {
  const isBehind =
    isStale(known) &&
    state.index.operationsOfAgent(known.id).every((row) => row.state !== "OPERATION_PENDING");
  return isBehind ? (checkpointed ?? configured) : totalAtReturn(known, configured);
}

/** A reconfigured agent keeps the reservations that still fit, and all volumes: they hold data. */
export function totalAtReturn(known: AgentRow, configured: Resources): Resources {
  const before = parseResources(agentInfo(known).resources);
  assert(before.ok, "a registered agent's resources are well-formed");
  if (contains(before.value, configured) && contains(configured, before.value)) return known.total;
  const volumes = known.total.filter(isPersistentVolume);
  const reserved = known.total.filter(
    (entry) => isDynamicallyReserved(entry) && !isPersistentVolume(entry),
  );
  let rest = configured;
  const kept: Resource[] = [];
  for (const entry of [...volumes, ...reserved]) {
    const origin = asConfigured([entry]);
    if (!contains(rest, origin) && !isPersistentVolume(entry)) continue;
    rest = subtract(rest, common(rest, origin));
    kept.push(entry);
  }
  return kept.reduce<Resources>((total, entry) => add(total, [entry]), rest);
}
