/**
 * The executor API, `POST /api/v1/executor`, with its checks in the order
 * below. A call changes nothing here: it becomes an input of the core, which
 * replies on the stream.
 *
 * Mesos' rules: The order of checks is authentication (401), method, content, required fields,
 * `Accept` for SUBSCRIBE, a known executor (400), matching token claims (403) and a subscription
 * (403). HEARTBEAT skips the last three. An UPDATE needs a 16-byte `uuid` and SOURCE_EXECUTOR, and
 * cannot be TASK_STAGING. Tokens are HS256 JWTs with the claims `fid`, `eid` and `cid`.
 *
 * The stream starts with SUBSCRIBED and any waiting launches. ACKNOWLEDGED means that the agent has
 * stored an update, not that the scheduler has it. Heartbeats come every 30 minutes, with none at
 * the start.
 */
import { executorCalls } from "../../worker/api/agent-calls.ts";
import { executorErrors, malformed } from "../../worker/api/agent-errors.ts";
import { ACCEPTED, type ErrorAnswer } from "../../worker/api/answer.ts";
import { checkNeeds, firstError } from "../../worker/api/call.ts";
import { answerType, type Checked, ENCODINGS, readPost } from "../../worker/api/request.ts";
import { fieldMissing, invalidCall } from "../../worker/api/request-errors.ts";
import { MESSAGE_BYTES, UUID_BYTES } from "../../worker/protocol/limits.ts";
import type * as executor from "../../worker/protocol/v1/executor.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeBase64 } from "../../worker/protocol/wire/base64.ts";
import type { MessageEncoding } from "../../worker/protocol/wire/encoding.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { customExecutors } from "../core/facts.ts";
import type { Input } from "../core/input.ts";
import { isOfRun, type RunRow } from "../core/rows.ts";
import type { AgentState } from "../core/state.ts";
import type { ExecutorStreams } from "../host/executors/executor-streams.ts";
import type { ExecutorClaims, ExecutorTokens } from "../host/executors/executor-tokens.ts";
import type { PassTransfer } from "../host/link/transfers.ts";
import { bearerToken } from "./access.ts";
import { type AgentAnswer, type AgentRequest, recordOf, type StreamAnswer } from "./exchange.ts";

export interface ExecutorApiPorts {
  /** The API never changes it. */
  readonly state: AgentState;
  readonly streams: ExecutorStreams;
  readonly tokens: ExecutorTokens;
  /** Whether to trust a caller that sends no token. */
  readonly isTokenOptional: boolean;
  readonly passTransfer: PassTransfer;
  readonly submit: (input: Input) => void;
}

export async function answerExecutor(
  ports: ExecutorApiPorts,
  request: AgentRequest,
): Promise<AgentAnswer> {
  const claims = readClaims(ports, request);
  if (!claims.ok) return claims.error;
  const posted = await readPost(request, "mesos.v1.executor.Call");
  if (!posted.ok) return posted.error;
  const { message: call } = posted.value;
  if (call.type === undefined) return fieldMissing("executor", "type");
  if (executorCalls[call.type].kind === "NOT_SERVED") return executorErrors.TYPE_UNKNOWN();
  const problem = checkNeeds(call, executorCalls[call.type]) ?? validate(call);
  if (problem !== undefined) return invalidCall("executor", problem);
  const accept = answerType(request.header("accept"), ENCODINGS);
  if (call.type === "SUBSCRIBE" && !accept.ok) return accept.error;
  if (call.type === "HEARTBEAT") return ACCEPTED;
  const [frameworkId, executorId] = [call.framework_id.value, call.executor_id.value];
  const caller = findCaller(ports.state, { frameworkId, executorId }, claims.value);
  if (!caller.ok) return caller.error;
  const containerId = caller.value;
  if (call.type === "SUBSCRIBE" && call.subscribe !== undefined && accept.ok) {
    return subscribe(
      ports,
      call.subscribe,
      { containerId, encoding: accept.value },
      request.signal,
    );
  }
  if (!hasSubscribed(ports.state, containerId)) return executorErrors.NOT_SUBSCRIBED(executorId);
  if (call.type === "UPDATE" && call.update !== undefined) {
    const { status } = call.update;
    const refused = checkUpdate(ports.state, containerId, call, status);
    if (refused !== undefined) return refused;
    ports.submit({ type: "EXECUTOR_UPDATE", containerId, status });
  } else if (call.type === "MESSAGE" && call.message !== undefined) {
    ports.submit({ type: "EXECUTOR_MESSAGE", containerId, data: call.message.data });
  }
  return ACCEPTED;
}

/** Undefined for a caller without a token, if the agent accepts those. */
export function readClaims(
  { tokens, isTokenOptional }: ExecutorApiPorts,
  request: AgentRequest,
): Checked<ExecutorClaims | undefined> {
  const token = bearerToken(request.header("authorization"));
  if (token === undefined)
    return isTokenOptional ? ok(undefined) : err(executorErrors.TOKEN_MISSING());
  const claims = tokens.read(token);
  return claims === undefined ? err(executorErrors.TOKEN_INVALID()) : ok(claims);
}

function subscribe(
  { streams, submit }: ExecutorApiPorts,
  { unacknowledged_tasks, unacknowledged_updates }: executor.CallSubscribe,
  { containerId, encoding }: { containerId: ContainerId; encoding: MessageEncoding },
  signal: AbortSignal,
): StreamAnswer {
  const stream = streams.open(
    (event) => recordOf("mesos.v1.executor.Event", event, encoding),
    () => submit({ type: "EXECUTOR_DISCONNECTED", containerId, connection }),
  );
  const { connection } = stream;
  submit({
    type: "EXECUTOR_SUBSCRIBED",
    containerId,
    connection,
    taskIds: (unacknowledged_tasks ?? []).map(({ task_id }) => task_id.value),
    updates: (unacknowledged_updates ?? []).map(({ status }) => status),
  });
  const close = (): void => streams.close(connection);
  signal.addEventListener("abort", close, { once: true });
  if (signal.aborted) close();
  return {
    status: 200,
    headers: { "Content-Type": encoding },
    pieces: (gone) => stream.records(gone),
  };
}

/** Updates of one task that may wait for its framework: far more than any honest executor makes. */
const UPDATES_PER_TASK = 1_000;

/** Only the agent or the master may report the other states. */
const EXECUTOR_STATES: readonly mesos.TaskState[] = [
  "TASK_STARTING",
  "TASK_RUNNING",
  "TASK_KILLING",
  "TASK_FINISHED",
  "TASK_FAILED",
  "TASK_KILLED",
  "TASK_ERROR",
  "TASK_LOST",
  "TASK_DROPPED",
  "TASK_GONE",
];

function validate(call: executor.Call): ErrorAnswer | undefined {
  const check = ({ status }: executor.CallUpdate) => validateStatus(call, status);
  if (call.type === "SUBSCRIBE") return firstError(call.subscribe?.unacknowledged_updates, check);
  if (call.type === "UPDATE") return call.update && check(call.update);
  const bytes = call.type === "MESSAGE" ? (call.message?.data.length ?? 0) : 0;
  return bytes > MESSAGE_BYTES ? malformed.DATA_TOO_LONG(MESSAGE_BYTES) : undefined;
}

function validateStatus(call: executor.Call, status: mesos.TaskStatus): ErrorAnswer | undefined {
  const { uuid, source, state, data, check_status, executor_id: named } = status;
  if (uuid?.length !== UUID_BYTES) return malformed.UUID_MALFORMED(uuid?.length ?? 0);
  if (named && named.value !== call.executor_id.value) return malformed.WRONG_EXECUTOR(named.value);
  if (source !== "SOURCE_EXECUTOR") return malformed.WRONG_SOURCE(source);
  if (!EXECUTOR_STATES.includes(state)) return malformed.WRONG_STATE(state);
  if (data && data.length > MESSAGE_BYTES) return malformed.DATA_TOO_LONG(MESSAGE_BYTES);
  if (check_status === undefined) return undefined;
  const { type, command, http, tcp } = check_status;
  const result = type && { UNKNOWN: undefined, COMMAND: command, HTTP: http, TCP: tcp }[type];
  return result === undefined ? malformed.CHECK_STATUS_MALFORMED(type) : undefined;
}

/** The container of the executor that the call names. A token must name the same executor. */
export function findCaller(
  state: AgentState,
  { frameworkId, executorId }: { readonly frameworkId: string; readonly executorId: string },
  claims: ExecutorClaims | undefined,
): Checked<ContainerId> {
  const ofFramework = customExecutors(state).filter((row) => row.frameworkId === frameworkId);
  const executors = ofFramework.filter((row) => row.executorId === executorId);
  // An abandoned executor may share its id with a live one.
  const found = executors.find(({ isForsaken }) => isForsaken !== true) ?? executors[0];
  if (found === undefined) {
    const isKnown = ofFramework.length > 0 || state.framework.has(frameworkId);
    if (isKnown) return err(executorErrors.EXECUTOR_UNKNOWN(executorId));
    return err(executorErrors.FRAMEWORK_UNKNOWN(frameworkId));
  }
  const ids = ["frameworkId", "executorId", "containerId"] as const;
  const matches = claims === undefined || ids.every((id) => claims[id] === found[id]);
  return matches ? ok(found.containerId) : err(executorErrors.WRONG_TOKEN(executorId));
}

/** An executor that outlived the previous agent process must subscribe again. */
function hasSubscribed(state: AgentState, containerId: ContainerId): boolean {
  const { process } = state.executor.get(containerId) ?? {};
  if (process === undefined || state.executorReturns.has(containerId)) return false;
  return ["SUBSCRIBED", "TERMINATING", "DESTROYING"].includes(process.state);
}

/** An executor may update only its own tasks, and may not reuse another task's uuid. */
function checkUpdate(
  state: AgentState,
  containerId: ContainerId,
  { executor_id }: executor.Call,
  { task_id, uuid = new Uint8Array() }: mesos.TaskStatus,
): ErrorAnswer | undefined {
  const taskId = task_id.value;
  const isOurs = (row: { readonly taskId: string; readonly parentId?: ContainerId }): boolean =>
    row.taskId === taskId && row.parentId === containerId;
  const runs = [...state.run.values()].filter((run) => isOurs(run) && wasGiven(run));
  const isCompleted = (): boolean => [...state.completedRun.values()].some(isOurs);
  if (runs.length === 0 && !isCompleted()) {
    return executorErrors.WRONG_TASK({ taskId, executorId: executor_id.value });
  }
  const known = state.update.get(encodeBase64(uuid));
  if (known !== undefined) {
    const isTheirs = runs.some((run) => isOfRun(known, run));
    return isTheirs ? undefined : executorErrors.UUID_TAKEN(taskId);
  }
  if (state.update.size < UPDATES_PER_TASK) return undefined;
  const waiting = [...state.update.values()].filter((row) => runs.some((run) => isOfRun(row, run)));
  if (waiting.length < UPDATES_PER_TASK) return undefined;
  return executorErrors.TOO_MANY_UPDATES(taskId, UPDATES_PER_TASK);
}

function wasGiven({ stage }: RunRow): boolean {
  return stage.state === "ENTRUSTED" || stage.state === "ENDED";
}
