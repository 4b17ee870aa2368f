/** The calls by which clients launch, watch and end containers (api/calls.ts). */

import { once } from "node:events";
import { agentCalls } from "../../worker/api/agent-calls.ts";
import { agentErrors, containerErrors } from "../../worker/api/agent-errors.ts";
import { ACCEPTED, type Answer, DONE, errorAnswer } from "../../worker/api/answer.ts";
import type { Checked } from "../../worker/api/request.ts";
import { fieldMissing } from "../../worker/api/request-errors.ts";
import { traceEnvironment } from "../../worker/protocol/trace.ts";
import type * as agent from "../../worker/protocol/v1/agent.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { unreachable } from "../../worker/std/assert.ts";
import { err, type Result } from "../../worker/std/result.ts";
import type { ContainerTermination } from "../containerizer/containerizer.ts";
import type { RunRow } from "../core/rows.ts";
import { decodeStored } from "../core/stored.ts";
import {
  type ContainerCallError,
  type ContainerChain,
  chainOf,
} from "../host/containers/client-container.ts";
import type { LaunchOutcome } from "../host/containers/client-containers.ts";
import { FollowedOutput, type OutputReader, untilEnded } from "../host/containers/output.ts";
import { type ContainerRequest, readRequest } from "../host/containers/request.ts";
import {
  type CallHandler,
  type CallHandlers,
  type Exchange,
  type Handled,
  recordOf,
  type StreamAnswer,
} from "./exchange.ts";
import type { AgentView } from "./view.ts";

const SIGKILL = 9;

/** Mesos' default of `http_heartbeat_interval`. */
const HEARTBEAT_MS = 30_000;

const launch = onChain<agent.CallLaunchContainer>(async (chain, { containers }, call, exchange) => {
  return (await start(call, exchange, (request) => containers.launch(chain, request))) ?? DONE;
});

const kill = onChain<agent.CallKillContainer>(async (chain, { containers }, { signal }) => {
  const killed = checked(await containers.kill(chain, signal ?? SIGKILL));
  return killed.ok ? DONE : killed.error;
});

const remove = onChain(async (chain, { containers }) => {
  const removed = checked(await containers.remove(chain));
  return removed.ok ? DONE : removed.error;
});

const openSession = onChain<agent.CallLaunchContainer>(async (chain, view, call, exchange) => {
  const refused = await start(call, exchange, (request) =>
    view.containers.launchSession(chain, request),
  );
  if (refused !== undefined) return refused;
  const found = view.containers.find(chain);
  const container = found?.kind === "CLIENT" ? found.container : undefined;
  const reader = container?.pipes?.output.attach();
  if (!container || !reader) return containerErrors.CONTAINER_NOT_RUNNING({ chain });
  const whole = untilEnded(reader, container.ended);
  return outputAnswer(whole, exchange, () => view.containers.endSession(chain));
});

const attachOutput = onChain(async (chain, { containers }, _call, exchange) => {
  const found = containers.find(chain);
  const own = found?.kind === "TASK" && (await containers.attached.attach(found.run.containerId));
  if (own) {
    // The client may have left during the launch, and then nothing reads the response.
    if (exchange.signal.aborted) own.close();
    exchange.signal.addEventListener("abort", own.close, { once: true });
    return outputAnswer(own, exchange);
  }
  const ended = checked(containers.wait(chain));
  if (!ended.ok) return ended.error;
  const container = found?.kind === "CLIENT" ? found.container : undefined;
  if (container?.termination !== undefined) return containerErrors.CONTAINER_NOT_RUNNING({ chain });
  if (!containers.isAttachable(chain)) return containerErrors.NO_OUTPUT({ chain });
  const sandbox = containers.sandboxOf(chain);
  if (sandbox === undefined) return containerErrors.CONTAINER_NOT_FOUND({ chain });
  const reader = container?.pipes?.output.attach() ?? new FollowedOutput(sandbox, ended.value);
  return outputAnswer(reader, exchange);
});

export const containerCalls = {
  LAUNCH_CONTAINER: launch,
  LAUNCH_NESTED_CONTAINER: nestedOnly(launch),
  LAUNCH_NESTED_CONTAINER_SESSION: nestedOnly(openSession),
  WAIT_CONTAINER: wait("WAIT_CONTAINER"),
  WAIT_NESTED_CONTAINER: wait("WAIT_NESTED_CONTAINER"),
  KILL_CONTAINER: kill,
  KILL_NESTED_CONTAINER: kill,
  REMOVE_CONTAINER: remove,
  REMOVE_NESTED_CONTAINER: remove,
  ATTACH_CONTAINER_OUTPUT: attachOutput,
  PRUNE_IMAGES: async ({ prune_images: prune }, view) => {
    const excluded = prune?.excluded_images ?? [];
    await view.containerizer.pruneImages(excluded.flatMap(({ docker }) => docker?.name ?? []));
    return DONE;
  },
} satisfies Partial<CallHandlers>;

type ContainerCall = { readonly container_id: mesos.ContainerID };

/** A handler that runs once the call's container id has proved well formed. */
function onChain<Call extends ContainerCall>(
  handle: (
    chain: ContainerChain,
    view: AgentView,
    call: Call,
    exchange: Exchange,
  ) => Handled | Promise<Handled>,
): CallHandler<Call> {
  return (call, view, exchange) => {
    const chain = readChain(call.container_id);
    return chain.ok ? handle(chain.value, view, call, exchange) : chain.error;
  };
}

function nestedOnly<Call extends ContainerCall>(handle: CallHandler<Call>): CallHandler<Call> {
  return (call, ...rest) =>
    call.container_id.parent ? handle(call, ...rest) : fieldMissing("agent", "container_id.parent");
}

export function readChain(id: mesos.ContainerID): Checked<ContainerChain> {
  const chain = chainOf(id);
  if (chain.ok) return chain;
  const { value, why } = chain.error;
  return err(agentErrors.CALL_INVALID(`the container ID '${value}' ${why}`));
}

export function checked<T>(result: Result<T, ContainerCallError>): Checked<T> {
  return result.ok ? result : err(errorAnswer(containerErrors, result.error));
}

/** Undefined if this call launched the container; 202 if it existed already. */
async function start(
  call: agent.CallLaunchContainer,
  exchange: Exchange,
  run: (request: ContainerRequest) => Promise<LaunchOutcome>,
): Promise<Answer | undefined> {
  const request = readRequest(call, { isNested: call.container_id.parent !== undefined });
  if (!request.ok) return agentErrors.CALL_INVALID(request.error);
  const environment = { ...traceEnvironment(exchange), ...request.value.environment };
  const launched = checked(await run({ ...request.value, environment }));
  if (!launched.ok) return launched.error;
  return launched.value === "EXISTS" ? ACCEPTED : undefined;
}

function wait(type: "WAIT_CONTAINER" | "WAIT_NESTED_CONTAINER"): CallHandler<ContainerCall> {
  // The response's field has the same name as the call's.
  const response = (end: agent.ResponseWaitContainer) => ({ type, [agentCalls[type].needs]: end });
  return onChain(async (chain, view, _call, { signal }) => {
    const waiting = checked(view.containers.wait(chain));
    if (!waiting.ok) {
      const end = await endOfTask(view, chain);
      return end === undefined ? waiting.error : response(end);
    }
    const clientGone = once(signal, "abort").then(() => DONE);
    return await Promise.race([waiting.value.then(endOf).then(response), clientGone]);
  });
}

function endOf(ended: ContainerTermination): agent.ResponseWaitContainer {
  switch (ended.kind) {
    case "EXITED":
    case "SIGNALED":
      return { exit_status: ended.waitStatus };
    case "LIMITED":
      return {
        ...(ended.waitStatus !== undefined && { exit_status: ended.waitStatus }),
        state: "TASK_FAILED",
        reason: `REASON_CONTAINER_LIMITATION${ended.reason === "GPU" ? "" : "_MEMORY"}`,
        message: ended.message,
      };
    case "NOT_STARTED":
      return {
        state: "TASK_FAILED",
        reason: "REASON_CONTAINER_LAUNCH_FAILED",
        message: ended.message,
      };
    case "LOST":
      return { state: "TASK_FAILED", message: ended.message };
    default:
      return unreachable(ended);
  }
}

/** An ended task's exit status is not kept, so use its last status update. */
async function endOfTask(
  { state, history }: AgentView,
  chain: ContainerChain,
): Promise<agent.ResponseWaitContainer | undefined> {
  const isNamed = ({ containerId, parentId }: Pick<RunRow, "containerId" | "parentId">): boolean =>
    (parentId === undefined ? [containerId] : [parentId, containerId]).join(".") ===
    chain.join(".");
  const completed = [...state.completedRun.values()].find(isNamed);
  const run = completed
    ? await history.run(completed.containerId)
    : [...state.run.values()].find((row) => isNamed(row) && row.stage.state === "ENDED");
  if (run?.status === undefined) return undefined;
  const { state: last, reason, message } = decodeStored("mesos.v1.TaskStatus", run.status);
  return {
    state: last,
    ...(reason !== undefined && { reason }),
    ...(message !== undefined && { message }),
  };
}

/**
 * Streams a container's output as ProcessIO records (api/attach-input.ts). Closes the reader
 * and calls `onEnd` when the output ends or the client has gone.
 */
function outputAnswer(reader: OutputReader, exchange: Exchange, onEnd?: () => void): StreamAnswer {
  const { encoding, asRecords } = exchange;
  const record = (io: agent.ProcessIO) => recordOf("mesos.v1.agent.ProcessIO", io, encoding);
  const heartbeat = { interval: { nanoseconds: BigInt(HEARTBEAT_MS) * 1_000_000n } };
  const close = (): void => reader.close();
  async function* pieces(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    signal.addEventListener("abort", close, { once: true });
    try {
      while (!signal.aborted) {
        const next = reader.next();
        while (await isLate(next, HEARTBEAT_MS)) {
          yield record({ type: "CONTROL", control: { type: "HEARTBEAT", heartbeat } });
        }
        const piece = await next;
        if (piece === undefined) return;
        yield record({ type: "DATA", data: { type: piece.stream, data: piece.data } });
      }
    } finally {
      signal.removeEventListener("abort", close);
      close();
      onEnd?.();
    }
  }
  // The body is RecordIO either way, but the headers say so only if the client asked for it.
  const headers: Answer["headers"] = asRecords
    ? { "Content-Type": "application/recordio", "Message-Content-Type": encoding }
    : { "Content-Type": encoding };
  return { status: 200, headers, pieces };
}

function isLate(promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms, true);
    promise.finally(() => clearTimeout(timer)).then(() => resolve(false), reject);
  });
}
