/**
 * The host of a relay's core, independent of any platform: it holds requests, calls the master and
 * runs the timers.
 *
 * It stores only its id, which it needs when the alarm wakes it, the number of its lives, and a
 * `RestNote`. While it has agents the alarm fires about once a minute, so a relay that sleeps or
 * was evicted notices even if all fall silent.
 */

import type { MasterCall } from "../core/relay/exchange.ts";
import type { MasterSettings } from "../core/state/settings.ts";
import type { FrameworkRpc } from "../ports/built-in.ts";
import type { RelayAnswer } from "../ports/link-api.ts";
import {
  type AgentAnswers,
  CALL_NAME_HEADER,
  type CallInputAnswer,
  type LinkAnswer,
  type LinkRefusal,
  type PollAnswer,
} from "../ports/ports.ts";
import {
  CALL_HEADER,
  CALL_REFUSAL_HEADER,
  type MasterRpc,
  type RelayObjectCall,
  type RelayRpc,
  SOCKET_HEADER,
  type SocketRequest,
} from "../ports/rpc.ts";
import type { AgentId, RelayId } from "../protocol/ids.ts";
import { ANSWER_JSON } from "../protocol/limits.ts";
import type * as link from "../protocol/link/messages.ts";
import { decodeJsonWithin } from "../protocol/wire/json.ts";
import { ifRoom, NO_ROOM, reportMemory } from "../runtime/reservation.ts";
import type { Served } from "../runtime/runtime.ts";
import { type CancelTimer, type ObjectPorts, stackOf, within } from "../runtime/runtime.ts";
import { assert, defined, unreachable } from "../std/assert.ts";
import { AgentGate } from "./agent-gate.ts";
import { AgentMetrics } from "./agent-metrics.ts";
import type { PlatformSocket } from "./agent-socket.ts";
import { CallBody } from "./call-body.ts";
import { type CallAnswer, Callers } from "./callers.ts";
import type { RelayEffect, RestNote } from "./effect.ts";
import { followsEndpoints } from "./endpoints.ts";
import type { BatchFailure, RelayInput } from "./input.ts";
import { stepRelay } from "./relay-core.ts";
import { type SocketPorts, Sockets } from "./sockets.ts";
import { createRelay, type RelayState, type Sender, sessionOf } from "./state.ts";

const ALARM_INTERVAL_MS = 60_000;
/** Agents that fall silent within this time share an alarm. */
const ALARM_GRAIN_MS = 1_000;
const READ_TIMEOUT_MS = 30_000;

export interface RelayPorts extends ObjectPorts {
  readonly store: {
    get<T>(key: string): Promise<T | undefined>;
    /** Later calls and responses wait until this is durable. It aborts a replaced instance. */
    put(key: string, value: unknown): Promise<void>;
  };
  readonly sockets: SocketPorts;
  readonly callMaster: MasterRpc["relayBatch"];
  readonly readEndpoints: FrameworkRpc["readEndpoints"];
  /** For traces: called after each step. */
  readonly observe?: (input: RelayInput, effects: readonly RelayEffect[]) => void;
}

export class RelayHost implements Served<RelayRpc> {
  readonly #ports: RelayPorts;
  readonly #state: RelayState;
  readonly #gate: AgentGate;
  readonly #metrics: AgentMetrics;
  readonly #sockets: Sockets;
  readonly #callers: Callers;
  readonly #held = new Map<number, (answer: RelayAnswer) => void>();
  #nextRequestId = 1;
  #relayId: RelayId | undefined;
  #isNameStored = false;
  /** Counts the lives of this object, of which two may overlap. */
  #relayLife = 1;
  #isLifeStored = false;
  #isAlarmSet = false;
  #cancelTimer: CancelTimer | undefined;
  #nowMs = 0;

  constructor(ports: RelayPorts, settings: MasterSettings) {
    this.#ports = ports;
    this.#state = createRelay(settings);
    this.#callers = new Callers({
      runtime: ports.runtime,
      onAbandoned: (callId) => this.#step({ type: "CALL_ABANDONED", callId }),
    });
    this.#gate = new AgentGate(this.#state, settings.principalLimits);
    this.#metrics = new AgentMetrics(ports.runtime, (agentId, call) => {
      const callId = ports.runtime.uuid();
      const parked = this.#callers.park(callId);
      this.#step({ type: "CALL", callId, agentId, call });
      return parked;
    });
    const nowMs = (): number => ports.runtime.nowMs();
    this.#sockets = new Sockets(ports.sockets, {
      settings: this.#state.settings,
      life: () => this.#relayLife,
      nowMs,
      uuid: () => ports.runtime.uuid(),
      after: (delayMs, run) => ports.runtime.after(delayMs, run),
      step: (input) => this.#step(input),
      hold: (onAnswer) => {
        this.#held.set(this.#nextRequestId, onAnswer);
        return this.#nextRequestId++;
      },
      spend: (keyId, bytes) => this.#gate.spend(keyId, { bytes, nowMs: nowMs() }),
      refusal: (poll) => this.#refusal(poll, 0),
      report: (report, bytes) => this.report(this.#name(), report, bytes),
      callReply: (reply) => this.callReply(this.#name(), reply),
      callInput: (request) => this.callInput(this.#name(), request),
    });
  }

  /** Must finish before any other method is called. */
  async start(): Promise<void> {
    const { store, alarm } = this.#ports;
    const relayId = await store.get<RelayId>("relayId");
    this.#isNameStored = relayId !== undefined;
    this.#relayLife = ((await store.get<number>("life")) ?? 0) + 1;
    this.#isAlarmSet = (await alarm.getAlarm()) !== null;
    if (relayId === undefined) return;
    const note = await store.get<RestNote>("note");
    const polls = this.#sockets.restore();
    if (note?.agents === polls.length) {
      // Sockets survive only sleep, so no earlier instance runs on, and its life continues.
      this.#relayLife--;
      this.#isLifeStored = true;
      this.#relayId = relayId;
      this.#step({ type: "RESUMED", note, polls });
    } else {
      this.#identify(relayId);
      for (const poll of polls) this.#step(poll);
    }
  }

  async poll(relayId: RelayId, request: link.PollRequest): Promise<PollAnswer> {
    const refusal = this.#refusal(request, 0);
    if (refusal !== undefined) return refusal;
    const requestId = this.#nextRequestId++;
    const answer = await this.#hold(relayId, { type: "POLL", requestId, request });
    assert(answer.type === "COMMANDS" || answer.type === "REFUSED", "a poll returns commands");
    return answer;
  }

  async report(
    ...[relayId, report, bytes, countedIn]: Parameters<RelayRpc["report"]>
  ): Promise<LinkAnswer> {
    const refusal = this.#refusal(report, bytes);
    if (refusal !== undefined) return refusal;
    const requestId = this.#nextRequestId++;
    const hold = () => this.#hold(relayId, { type: "REPORT", requestId, report, bytes });
    const held = ifRoom(this.#ports.runtime, reportMemory(bytes, countedIn), hold);
    return held ? linkAnswer(await held) : { type: "REFUSED", code: "OVER_LIMIT", ...NO_ROOM };
  }

  async callReply(relayId: RelayId, reply: link.CallReply): Promise<LinkAnswer> {
    const refusal = this.#refusal(reply, reply.data?.length ?? 0);
    if (refusal !== undefined) return refusal;
    const requestId = this.#nextRequestId++;
    return linkAnswer(await this.#hold(relayId, { type: "CALL_REPLY", requestId, reply }));
  }

  async callInput(relayId: RelayId, request: link.CallInputRequest): Promise<CallInputAnswer> {
    const refusal = this.#refusal(request, 0);
    if (refusal !== undefined) return refusal;
    const requestId = this.#nextRequestId++;
    const answer = await this.#hold(relayId, { type: "CALL_INPUT", requestId, request });
    assert(answer.type !== "COMMANDS" && answer.type !== "DONE", "a body is asked for in pieces");
    return answer;
  }

  fromMaster({ relayId, life, messages }: MasterCall): void {
    this.#identify(relayId);
    this.#step({ type: "FROM_MASTER", life, messages });
  }

  endpointsChanged(relayId: RelayId): boolean {
    this.#identify(relayId);
    this.#step({ type: "ENDPOINTS_CHANGED" });
    return followsEndpoints(this.#state);
  }

  /** Accepts an agent's socket, or serves an operator's call. */
  async fetch(request: Request): Promise<Response> {
    const header = request.headers.get(SOCKET_HEADER);
    if (header === null) return await this.#relayCall(request);
    const { relayId, grant }: SocketRequest = JSON.parse(decodeURIComponent(header));
    this.#identify(relayId);
    const response = this.#sockets.accept(grant);
    this.#keepAlarm();
    return response;
  }

  socketMessage(socket: PlatformSocket, frame: string | ArrayBuffer): void {
    this.#sockets.receive(socket, frame);
  }

  socketClosed(socket: PlatformSocket): void {
    this.#sockets.close(socket, "the agent has closed the socket");
  }

  /** Relays an operator's call to an agent and streams the response. */
  async #relayCall(request: Request): Promise<Response> {
    const header = request.headers.get(CALL_HEADER);
    const streamed = header === null ? undefined : (request.body ?? undefined);
    const text = header === null ? await request.text() : decodeURIComponent(header);
    const asked: RelayObjectCall = JSON.parse(text);
    const { relayId, agentId, proof } = asked;
    // As JSON the call may be longer than the client's original.
    const decoded = decodeJsonWithin("rimrock.link.Command.Call", asked.call, ANSWER_JSON);
    assert(decoded.ok, "the edge has decoded the call");
    this.#identify(relayId);
    const callId = this.#ports.runtime.uuid();
    const body = streamed && new CallBody(streamed, () => this.#callers.hungUp(callId));
    const parked = this.#callers.park(callId, body);
    const { call_id: _unnamed, ...call } = decoded.value;
    this.#step({ type: "CALL", callId, agentId, call: { ...call, proof } });
    const answer = await parked;
    if (answer.type === "ANSWERED") return answered(answer, `${relayId}/${callId}`);
    return new Response(null, { headers: { [CALL_REFUSAL_HEADER]: answer.reason } });
  }

  agentMetrics(
    relayId: RelayId,
    agentIds: readonly AgentId[],
    waitMs: number,
  ): Promise<AgentAnswers> {
    this.#identify(relayId);
    return this.#metrics.collect(agentIds, waitMs);
  }

  callerHungUp(relayId: RelayId, callId: string): void {
    this.#identify(relayId);
    this.#callers.hungUp(callId);
  }

  alarm(): void {
    this.#isAlarmSet = true;
    const dueMs = this.#sockets.sweep();
    this.#isAlarmSet = false;
    this.#keepAlarm(dueMs);
    // Never throws: the platform would run it again and again, and give up after six times.
    if (this.#relayId !== undefined) this.#step({ type: "TIMER" });
  }

  /** Idempotent. The id comes from the store, or else from the first call. */
  #identify(relayId: RelayId): void {
    if (this.#relayId !== undefined) return;
    this.#relayId = relayId;
    this.#step({ type: "STARTED" });
  }

  #name(): RelayId {
    return defined(this.#relayId, "a relay knows its name before it speaks");
  }

  #refusal(sender: Sender, bytes: number): LinkRefusal | undefined {
    return this.#gate.refusal(sessionOf(sender), { bytes, nowMs: this.#ports.runtime.nowMs() });
  }

  #hold(
    relayId: RelayId,
    input: RelayInput & { readonly requestId: number },
  ): Promise<RelayAnswer> {
    this.#identify(relayId);
    return new Promise((resolve) => {
      this.#held.set(input.requestId, resolve);
      this.#step(input);
    });
  }

  #step(input: RelayInput): void {
    this.#nowMs = Math.max(this.#nowMs, this.#ports.runtime.nowMs());
    const effects = this.#stepSafely(input);
    for (const effect of effects) this.#perform(effect);
    // Whatever has woken the relay runs next, and may be the alarm, which sets its own successor.
    if (input.type !== "RESUMED") this.#keepAlarm();
    this.#ports.observe?.(input, effects);
  }

  /** A relay can rebuild its whole state, so it recovers from a bug by restarting. */
  #stepSafely(input: RelayInput): readonly RelayEffect[] {
    try {
      const heardMs = (requestId: number): number => this.#sockets.heardMs(requestId);
      return stepRelay(this.#state, { nowMs: this.#nowMs, heardMs, input });
    } catch (thrown) {
      const reason = `internal error in a relay (which holds agents' connections) while processing ${input.type}; it restarts, and its agents reconnect`;
      this.#ports.runtime.logError(`${reason}: ${stackOf(thrown)}`);
      this.#ports.abort(reason);
      return [];
    }
  }

  #perform(effect: RelayEffect): void {
    switch (effect.type) {
      case "ANSWER_POLL": {
        const { requestId, commands, endpoints } = effect;
        this.#answer(requestId, { type: "COMMANDS", commands, ...(endpoints && { endpoints }) });
        return;
      }
      case "PUSH_COMMANDS":
        this.#sockets.push(effect.requestId, effect.commands);
        return;
      case "ANSWER_REPORT":
        this.#answer(effect.requestId, { type: "DONE" });
        return;
      case "ANSWER_CALL_REPLY":
        this.#callers.whenReady(effect.callId, () =>
          this.#answer(effect.requestId, { type: "DONE" }),
        );
        return;
      case "TAKE_FROM_CALLER":
        this.#callers.take(effect, ({ data, last }) =>
          this.#answer(effect.requestId, { type: "PIECE", data, last }),
        );
        return;
      case "ANSWER_CALL_INPUT":
        this.#answer(effect.requestId, { type: "NOTHING" });
        return;
      case "REFUSE":
        this.#answer(effect.requestId, { type: "REFUSED", code: effect.code });
        return;
      case "SEND_TO_MASTER":
        this.#callMaster(effect);
        return;
      case "READ_ENDPOINTS":
        void this.#readEndpoints(effect);
        return;
      case "SEND_TO_CALLER":
        this.#callers.send(effect);
        return;
      case "FAIL_CALL":
        this.#callers.fail(effect.callId, effect.reason);
        return;
      case "SET_TIMER":
        this.#setTimer(effect.atMs);
        return;
      case "STORE_NOTE":
        void this.#ports.store.put("note", effect.note);
        return;
      case "RETIRE":
        this.#ports.abort("this relay was replaced by a newer instance");
        return;
      default:
        unreachable(effect);
    }
  }

  #answer(requestId: number, answer: RelayAnswer): void {
    this.#held.get(requestId)?.(answer);
    this.#held.delete(requestId);
  }

  #callMaster({ batch, messages }: RelayEffect & { readonly type: "SEND_TO_MASTER" }): void {
    const relayId = this.#name();
    // An object that was replaced cannot write, and what it sends waits for its writes ("output
    // gate", https://developers.cloudflare.com/durable-objects/reference/in-memory-state/).
    if (messages.some(({ type }) => type === "SILENT")) {
      void this.#ports.store.put("silenceMs", this.#nowMs);
    }
    const failed = (cause: BatchFailure) => this.#step({ type: "MASTER_FAILED", batch, cause });
    this.#ports.callMaster({ relayId, relayLife: this.#relayLife, messages }).then(
      (answer) => {
        if (answer === undefined) failed("TURN_FAILED");
        else this.#step({ type: "MASTER_ANSWERED", batch, answer });
      },
      (error: unknown) => failed(failureOf(error)),
    );
  }

  async #readEndpoints({
    from,
    wantsAll,
  }: RelayEffect & { type: "READ_ENDPOINTS" }): Promise<void> {
    const { runtime, readEndpoints } = this.#ports;
    const agents = [...this.#state.agents.values()].filter((it) => it.followsEndpoints).length;
    const asked = readEndpoints({ relayId: this.#name(), from, wantsAll, agents });
    const news = await within(runtime, READ_TIMEOUT_MS, asked).catch(String);
    const isRead = typeof news === "object";
    if (!isRead && this.#state.endpoints.failures === 0)
      runtime.log(
        `could not read service endpoints from the services scheduler, so agents may give old DNS answers; retrying: ${news ?? "no response"}`,
      );
    this.#step({ type: "ENDPOINTS_READ", news: isRead ? news : undefined });
  }

  #setTimer(atMs: number | undefined): void {
    this.#cancelTimer?.();
    if (atMs === undefined) return;
    const delayMs = Math.max(atMs - this.#nowMs, 0);
    this.#cancelTimer = this.#ports.runtime.after(delayMs, () => this.#step({ type: "TIMER" }));
  }

  /** While the relay has agents or sockets, keeps its id stored and an alarm set, by `dueMs`. */
  #keepAlarm(dueMs = Number.POSITIVE_INFINITY): void {
    if (this.#state.agents.size === 0 && this.#sockets.size === 0) return;
    if (!this.#isNameStored) {
      this.#isNameStored = true;
      void this.#ports.store.put("relayId", this.#relayId);
    }
    if (!this.#isLifeStored) {
      this.#isLifeStored = true;
      void this.#ports.store.put("life", this.#relayLife);
    }
    if (this.#isAlarmSet) return;
    this.#isAlarmSet = true;
    const nowMs = this.#ports.runtime.nowMs();
    const delayMs = Math.min(ALARM_INTERVAL_MS, this.#state.settings.silenceMs, dueMs - nowMs);
    void this.#ports.alarm.setAlarm(nowMs + Math.max(delayMs, ALARM_GRAIN_MS));
  }
}

function linkAnswer(answer: RelayAnswer): LinkAnswer {
  assert(answer.type === "DONE" || answer.type === "REFUSED", "only polls bring something");
  return answer;
}

/** The local front door uses `name` to report that the caller has gone. */
function answered(answer: CallAnswer & { readonly type: "ANSWERED" }, name: string): Response {
  const { status, contentType, messageContentType, body } = answer;
  const headers = new Headers({
    "Content-Encoding": "identity",
    "Cache-Control": "no-transform",
    [CALL_NAME_HEADER]: name,
  });
  // An answer with nothing in it has no type.
  if (contentType !== "") headers.set("Content-Type", contentType);
  if (messageContentType !== undefined) headers.set("Message-Content-Type", messageContentType);
  return new Response(body, { status, headers });
}

/** The platform marks the errors of an overloaded object. */
function failureOf(error: unknown): BatchFailure {
  const isOverloaded = error instanceof Error && "overloaded" in error && error.overloaded === true;
  return isOverloaded ? "OVERLOADED" : "UNREACHED";
}
