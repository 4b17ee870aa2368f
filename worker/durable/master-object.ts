/**
 * The cluster's single writer: a Durable Object around the core master.
 *
 * 1. One input at a time: stamp, step, one transaction, then the effects. 2. Nothing leaves before
 * its rows are durable: answers are held back by the platform, everything else goes through the
 * outbox. 3. When a turn throws, its input is logged as a reproduction, the memory is dropped and
 * read again from SQLite: the streams of that life are closed, and nothing that was acknowledged is
 * lost.
 *
 * Every name here that is not `#private` can be called over RPC.
 */
import { DurableObject } from "cloudflare:workers";
import { agentCalls } from "../api/agent-calls.ts";
import { masterCalls, rimrockCalls } from "../api/master-calls.ts";
import type { CallError } from "../api/master-errors.ts";
import { describeConfigErrors, readConfig } from "../config.ts";
import { nextDueMs } from "../core/master.ts";
import { snapshotFor } from "../core/operator/events.ts";
import { refusalAtDoor } from "../core/operator/sight.ts";
import type { RelayBatch, RelayBatchAnswer } from "../core/relay/exchange.ts";
import type { Reply } from "../core/state/effect.ts";
import type { Input, Principal } from "../core/state/input.ts";
import type { MasterSettings } from "../core/state/settings.ts";
import { Unfinished } from "../core/what-if.ts";
import type { Env } from "../env.ts";
import {
  NO_STREAM_HEADER,
  type ObjectRequest,
  type OwnCallsServed,
  relayStub,
  type StreamedMethod,
  WHOLE_HEADER,
} from "../objects.ts";
import type { Applied, EdgeInput, MasterPort, OwnAnswer, RefusedRead, Served } from "../ports.ts";
import type { AgentId, RelayId, StreamId } from "../protocol/ids.ts";
import { ANSWER_JSON } from "../protocol/limits.ts";
import type * as own from "../protocol/rimrock/operator.ts";
import type * as agent from "../protocol/v1/agent.ts";
import type * as master from "../protocol/v1/master.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { decodeJsonWithin } from "../protocol/wire/json.ts";
import { assert, defined, unreachable } from "../std/assert.ts";
import { err, ok, type Result } from "../std/result.ts";
import { beginLife, type Life, type TakenTurn, takeTurn } from "./life.ts";
import { LongReads } from "./long-reads.ts";
import { type Delivery, Outbox } from "./outbox.ts";
import {
  askOwn,
  documentPermission,
  type Reading,
  readCall,
  readLong,
  readLongDocument,
} from "./reads.ts";
import { RelayCalls } from "./relay-calls.ts";
import { formatReproduction } from "./reproduction.ts";
import { Slices } from "./slices.ts";
import { Store } from "./store/store.ts";
import { Streams } from "./streams.ts";
import { Timers } from "./timers.ts";
import { turnLines, Verbosity } from "./verbosity.ts";

/** Test only, and out of reach of RPC: until the promise resolves, nothing counts as durable. */
export const delayDurability = Symbol("delayDurability");
/** Test and bench only: rows written since the object woke up. */
export const rowsWritten = Symbol("rowsWritten");
/** Test only: the next turn's transaction fails. */
export const failNextSave = Symbol("failNextSave");

/** What the object does on its own behalf. */
const self: Principal = {};

export class MasterObject
  extends DurableObject<Env>
  implements Served<Omit<MasterPort, StreamedMethod> & OwnCallsServed>
{
  readonly #settings: MasterSettings;
  readonly #store: Store;
  readonly #slices = new Slices();
  readonly #longReads: LongReads;
  readonly #streams: Streams;
  readonly #outbox: Outbox;
  readonly #timers: Timers;
  #life: Life | undefined;
  #relays: RelayCalls | undefined;
  readonly #verbosity = new Verbosity();
  #durabilityGate: Promise<void> = Promise.resolve();

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const config = readConfig(env);
    // The edge refuses every request of a deployment with a bad configuration before it gets here.
    assert(config.ok, config.ok ? "" : describeConfigErrors(config.error));
    this.#settings = config.value.master;
    this.#store = new Store(ctx.storage);
    this.#longReads = new LongReads(this.#slices);
    this.#streams = new Streams({
      slices: this.#slices,
      onEnd: (streamId, cause) => this.#apply(self, { type: "STREAM_CLOSED", streamId, cause }),
      onRead: (streamId) => this.#apply(self, { type: "STREAM_READ", streamId }),
    });
    this.#outbox = new Outbox({
      sync: () => this.#sync(),
      deliver: (delivery, turn) => this.#deliver(delivery, turn),
      fail: (error) => this.#abort(`effects could not be performed: ${describe(error)}`),
    });
    this.#timers = new Timers({
      storage: ctx.storage,
      onDue: () => this.#apply(self, { type: "TIMER_DUE" }),
    });
    ctx.blockConcurrencyWhile(async () => {
      const began = performance.now();
      await this.#store.migrate();
      await this.#timers.load();
      this.#begin();
      this.#current().vitals.fetched(performance.now() - began);
    });
  }

  apply(principal: Principal, input: EdgeInput): Applied {
    const applied = this.#apply(principal, input);
    if (!applied.ok) return { type: "FAILED" };
    return { type: "REPLIED", reply: defined(applied.value, `${input.type} is answered`) };
  }

  relayBatch(batch: RelayBatch): RelayBatchAnswer | undefined {
    const { relayId } = batch;
    const applied = this.#apply(self, { type: "RELAY_BATCH", ...batch });
    if (!applied.ok) return undefined;
    const reply = applied.value;
    assert(reply?.type === "RELAY_REPLY", "a relay's batch is answered with its replies");
    const life = this.#relayCalls().lifeFor(relayId);
    return { life, turn: this.#current().turn, replies: reply.replies };
  }

  hungUp(streamId: StreamId): void {
    this.#streams.hungUp(streamId);
  }

  /** Edges of older releases do not say who asks, and for what. */
  relayOf(
    agentId: AgentId,
    principal: Principal = self,
    type: agent.CallType = "UNKNOWN",
  ): RelayId | RefusedRead | undefined {
    const refused = refusalAtDoor(principal, agentCalls[type].permission);
    if (refused !== undefined) return { refused };
    return this.#current().state.tables.agent.get(agentId)?.relayId;
  }

  read(principal: Principal, call: master.Call): master.Response | RefusedRead | undefined {
    return readCall(this.#reading(principal), call);
  }

  async ask(principal: Principal, call: own.Call): Promise<OwnAnswer> {
    try {
      return await askOwn(this.#longReads, () => this.#reading(principal), call);
    } catch (error) {
      if (!(error instanceof Unfinished)) throw error;
      console.error(`${call.type} failed: ${describe(error.cause)}`);
      this.#beginAgain();
      return { type: "FAILED" };
    }
  }

  serves(type: own.CallType): boolean {
    // It may be a newer edge that asks.
    return Object.hasOwn(rimrockCalls, type) && rimrockCalls[type].kind !== "NOT_SERVED";
  }

  setLoggingLevel(
    principal: Principal,
    setting: { level: number; durationMs: number },
  ): CallError | undefined {
    const refused = refusalAtDoor(principal, masterCalls.SET_LOGGING_LEVEL.permission);
    if (refused !== undefined) return refused;
    this.#verbosity.set(setting, Date.now());
    return undefined;
  }

  /**
   * What is answered with a stream. RPC could return one too, but only by `fetch` is the object
   * told that its client has gone.
   */
  override async fetch(request: Request): Promise<Response> {
    // Nobody but the edge's port for this object makes requests to it.
    const asked = await request.json<ObjectRequest>();
    switch (asked.type) {
      case "SUBSCRIBE":
        return this.#subscribe(asked);
      case "OPERATOR_SUBSCRIBE":
        return this.#subscribeOperator(asked);
      case "READ":
        return this.#readLong(asked);
      case "DOCUMENT":
        return this.#readDocument(asked);
      default:
        return unreachable(asked);
    }
  }

  #subscribe({ principal, call: text, encoding }: AskedOf<"SUBSCRIBE">): Response {
    // In JSON it may be longer than what the client had sent.
    const call = decodeJsonWithin("mesos.v1.scheduler.Call", text, ANSWER_JSON);
    assert(call.ok, "the edge has validated the call");
    const streamId = crypto.randomUUID() as StreamId;
    const body = this.#streams.open(streamId, encoding);
    const applied = this.#apply(principal, { type: "SUBSCRIBE", streamId, call: call.value });
    const streamHeader = { "Mesos-Stream-Id": streamId };
    return this.#streamAnswer(applied, streamId, body, {
      ...streamHeaders(encoding),
      ...streamHeader,
    });
  }

  /** The state that it begins with is read like any other: who comes when many read waits. */
  async #subscribeOperator({
    principal,
    encoding,
  }: AskedOf<"OPERATOR_SUBSCRIBE">): Promise<Response> {
    if (!(await this.#longReads.enter())) return readAnswer(undefined, {});
    const streamId = crypto.randomUUID() as StreamId;
    const onBegun = (): void => this.#longReads.leave();
    const body = this.#streams.openForOperator(streamId, encoding, onBegun);
    const applied = this.#apply(principal, { type: "OPERATOR_SUBSCRIBE", streamId });
    return this.#streamAnswer(applied, streamId, body, streamHeaders(encoding));
  }

  #streamAnswer(
    applied: Result<Reply | undefined, "TURN_FAILED">,
    streamId: StreamId,
    body: ReadableStream<Uint8Array>,
    headers: Readonly<Record<string, string>>,
  ): Response {
    if (applied.ok && applied.value?.type === "STREAMING") return new Response(body, { headers });
    this.#streams.close(streamId);
    return Response.json(noStream(applied), { headers: { [NO_STREAM_HEADER]: "true" } });
  }

  async #readDocument({ principal, path, query }: AskedOf<"DOCUMENT">): Promise<Response> {
    const refused = refusalAtDoor(principal, documentPermission(path));
    if (refused !== undefined) return refusedAnswer(refused);
    const body = await this.#longReads.body(() =>
      readLongDocument(this.#reading(principal), path, query),
    );
    const headers = { "Content-Type": "application/json" };
    const isWhole = body instanceof Uint8Array;
    return readAnswer(body, isWhole ? { ...headers, [WHOLE_HEADER]: "true" } : headers);
  }

  async #readLong({ principal, call: text, encoding }: AskedOf<"READ">): Promise<Response> {
    const call = decodeJsonWithin("mesos.v1.master.Call", text, ANSWER_JSON);
    assert(call.ok, "the edge has decoded the call");
    const { permission } = masterCalls[call.value.type ?? "UNKNOWN"];
    const refused = refusalAtDoor(principal, permission);
    if (refused !== undefined) return refusedAnswer(refused);
    const body = await this.#longReads.body(() =>
      readLong(this.#reading(principal), call.value, encoding),
    );
    return readAnswer(body, { "Content-Type": encoding });
  }

  override async alarm(): Promise<void> {
    this.#timers.alarmFired();
    // Never throws: the platform would run it again and again, and give up after six times.
    this.#apply(self, { type: "TIMER_DUE" });
  }

  [delayDurability](gate: Promise<void>): void {
    this.#durabilityGate = gate;
  }

  [rowsWritten](): number {
    return this.#store.rowsWritten;
  }

  [failNextSave](): void {
    this.#store.failNext();
  }

  #begin(): void {
    this.#outbox.clear();
    this.#streams.closeAll();
    this.#longReads.closeAll();
    this.#relays?.close();
    const life = beginLife(this.#store, this.#settings);
    this.#life = life;
    const relays = new RelayCalls({
      life: life.name,
      call: (call) => relayStub(this.env, call.relayId).fromMaster(call),
    });
    this.#relays = relays;
    const first = takeTurn(life, this.#store, { principal: self, input: { type: "RESTARTED" } });
    if (!first.ok) {
      logFault(first.error);
      throw first.error.thrown;
    }
    this.#perform(life, first.value);
    for (const relay of life.state.tables.relay.values()) relays.announce(relay.id);
  }

  #apply(principal: Principal, input: Input): Result<Reply | undefined, "TURN_FAILED"> {
    const life = this.#current();
    const turn = takeTurn(life, this.#store, { principal, input });
    if (turn.ok) {
      const level = this.#verbosity.at(life.nowMs);
      for (const line of turnLines(level, turn.value)) console.log(line);
      return ok(this.#perform(life, turn.value));
    }
    logFault(turn.error);
    this.#beginAgain();
    return err("TURN_FAILED");
  }

  /** The memory is not what the rows say: it is dropped. */
  #beginAgain(): void {
    try {
      this.#begin();
    } catch (error) {
      this.#abort(`the rows could not be read again: ${describe(error)}`);
    }
  }

  /** The answer of the turn, when it has one; everything else waits in the outbox for its rows. */
  #perform(life: Life, { outcome }: TakenTurn): Reply | undefined {
    let reply: Reply | undefined;
    const deliveries: Delivery[] = [];
    for (const effect of outcome.effects) {
      if (effect.type === "REPLY") reply = effect.reply;
      else if (effect.type === "SEND_SNAPSHOT") {
        deliveries.push({ ...effect, snapshot: snapshotFor(life.state, effect.streamId) });
      } else deliveries.push(effect);
    }
    this.#outbox.push(life.turn, deliveries);
    this.#timers.set(nextDueMs(life.state));
    return reply;
  }

  #deliver(delivery: Delivery, turn: number): void {
    switch (delivery.type) {
      case "SEND_EVENT":
        this.#streams.send(delivery.streamId, delivery.event);
        return;
      case "AWAIT_READER":
        this.#streams.awaitReader(delivery.streamId);
        return;
      case "SEND_SNAPSHOT": {
        const { streamId, snapshot } = delivery;
        this.#streams.begin(streamId, snapshot);
        return;
      }
      case "PUBLISH":
        this.#streams.publish(delivery.event, delivery.hiddenFrom);
        return;
      case "SEND_OPERATOR_EVENT":
        this.#streams.sendToOperator(delivery.streamId, delivery.event);
        return;
      case "CLOSE_STREAM":
        this.#streams.close(delivery.streamId);
        return;
      case "SEND_COMMANDS":
      case "ADD_TO_RELAY":
      case "REMOVE_FROM_RELAY":
      case "WAKE_RELAY":
        this.#relayCalls().push(delivery.relayId, turn, delivery);
        return;
      default:
        unreachable(delivery);
    }
  }

  async #sync(): Promise<void> {
    const { vitals } = this.#current();
    const began = performance.now();
    await this.ctx.storage.sync();
    await this.#durabilityGate;
    vitals.stored(performance.now() - began, Date.now());
  }

  /** As the caller is to see it: with the address where it reached the master. */
  #reading(principal: Principal): Reading {
    const { address } = principal;
    const { state: live, counters, vitals, nowMs: lastMs } = this.#current();
    const state =
      address === undefined ? live : { ...live, settings: { ...live.settings, address } };
    const nowMs = Math.max(lastMs, Date.now());
    const { effects, turns } = this.#outbox.waiting;
    const shell = {
      ...vitals.metrics(nowMs),
      ...this.#slices.metrics(),
      "master/event_queue_dispatches": effects,
      "registrar/queued_operations": turns,
      "registrar/registry_size_bytes": this.ctx.storage.sql.databaseSize,
      // What this cluster costs.
      "rimrock/store/rows_written": this.#store.rowsWritten,
    };
    return { principal, state, counters, nowMs, shell, loggingLevel: this.#verbosity.at(nowMs) };
  }

  #current(): Life {
    return defined(this.#life, "the first life begins before any call is let in");
  }

  #relayCalls(): RelayCalls {
    return defined(this.#relays, "the first life begins before any call is let in");
  }

  /** The object starts afresh from its rows at the next call; everything that is open breaks. */
  #abort(reason: string): void {
    console.error(`the master object gives up: ${reason}`);
    this.ctx.abort(reason);
  }
}

type AskedOf<T extends ObjectRequest["type"]> = Extract<ObjectRequest, { readonly type: T }>;

function streamHeaders(encoding: MessageEncoding): Readonly<Record<string, string>> {
  return {
    "Content-Type": encoding,
    // Without it the dev server gzips the stream, and holds everything back until a block is full.
    "Content-Encoding": "identity",
    "Cache-Control": "no-transform",
  };
}

/** `body` undefined: too many reads wait. */
function readAnswer(body: ReadBody, headers: Readonly<Record<string, string>>): Response {
  return body === undefined ? new Response(null, { status: 503 }) : new Response(body, { headers });
}

function refusedAnswer(refused: CallError): Response {
  const answer: RefusedRead = { refused };
  return Response.json(answer, { status: 403 });
}

type ReadBody = Awaited<ReturnType<LongReads["body"]>>;

function noStream(applied: Result<Reply | undefined, "TURN_FAILED">): Applied {
  if (!applied.ok || applied.value === undefined) return { type: "FAILED" };
  return { type: "REPLIED", reply: applied.value };
}

/** One line that can be stepped again: `parseReproduction` reads it. */
function logFault(fault: {
  readonly stamped: Parameters<typeof formatReproduction>[0];
  readonly thrown: unknown;
}): void {
  console.error(`a turn failed and was undone: ${describe(fault.thrown)}`);
  console.error(formatReproduction(fault.stamped));
}

function describe(thrown: unknown): string {
  return thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
}
