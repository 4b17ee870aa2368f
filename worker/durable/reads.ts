/** Reads the master's state between two turns, for operator calls and JSON documents. */

import type { Identity } from "../api/identity.ts";
import { masterCalls, rimrockCalls } from "../api/master-calls.ts";
import { masterEndpoints } from "../api/master-endpoints.ts";
import type { Permission } from "../api/permission.ts";
import { sees } from "../api/permission.ts";
import { type Measuring, measure, metricsResponse, metricsText } from "../core/metrics/snapshot.ts";
import { systemStats } from "../core/metrics/vitals.ts";
import { documents } from "../core/operator/documents/index.ts";
import type { LongText } from "../core/operator/documents/long-text.ts";
import { subscribedEvent } from "../core/operator/events.ts";
import { operatorCalls } from "../core/operator/index.ts";
import type { RimrockReading } from "../core/operator/rimrock/reads.ts";
import { stateSeenBy } from "../core/operator/sight.ts";
import { type Snapshot, takeSnapshot, withFairShares } from "../core/operator/snapshot.ts";
import { questions } from "../core/questions.ts";
import type { Counters } from "../core/state/counters.ts";
import type { MasterState } from "../core/state/state.ts";
import type { DocumentPath, RimrockAnswer } from "../ports/ports.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type * as master from "../protocol/v1/master.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import {
  jsonLength,
  jsonPieces,
  type LongMessage,
  protobufLengths,
  protobufPieces,
} from "../protocol/wire/long-message.ts";
import { encodeUtf8 } from "../protocol/wire/utf8.ts";
import { assert, unreachable } from "../std/assert.ts";
import { err } from "../std/result.ts";
import { encodeMessage } from "./encode-message.ts";
import type { LongRead, LongReads } from "./long-reads.ts";
import type { Piece } from "./slices.ts";

export interface Reading {
  /** Has passed the gate, which checks the call's permission. */
  readonly principal: Identity;
  readonly state: MasterState;
  readonly counters: Counters;
  readonly nowMs: number;
  /** The host's own metrics. */
  readonly shell: () => Readonly<Record<string, number>>;
  readonly loggingLevel: number;
}

export function readCall(reading: Reading, call: master.Call): master.Response | undefined {
  const type = call.type ?? "UNKNOWN";
  const { permission } = masterCalls[type];
  const served = operatorCalls[type];
  if (served.kind === "READ") return served.read(seen(reading, permission), reading.nowMs, call);
  if (call.type !== "GET_LOGGING_LEVEL") return undefined;
  return { type: call.type, get_logging_level: { level: reading.loggingLevel } };
}

function seen({ state, principal }: Reading, permission: Permission): MasterState {
  return stateSeenBy(state, principal, permission);
}

/** One of Rimrock's own calls, answered in slices: it may look at every agent. */
export async function askRimrock(
  reads: LongReads,
  reading: () => Reading,
  call: rimrock.Call,
): Promise<RimrockAnswer> {
  const done = await reads.work(() => readRimrock(reading(), call));
  if (done === undefined) return { type: "BUSY" };
  const { value: read } = done;
  if (!read.ok) return { type: "REFUSED", error: read.error };
  return { type: "ANSWERED", answer: read.value };
}

function* readRimrock(reading: Reading, call: rimrock.Call): RimrockReading {
  const { permission } = rimrockCalls[call.type];
  const question = questions[call.type];
  const { nowMs, principal } = reading;
  if (question) return yield* question(seen(reading, permission), nowMs, call, principal);
  return err({ code: "CALL_NOT_SERVED", callType: call.type });
}

export function documentPermission(path: DocumentPath): Permission {
  return masterEndpoints[`${path}/*`].permission;
}

export function readLongDocument(
  reading: Reading,
  path: DocumentPath,
  query: Readonly<Record<string, string>>,
): LongText {
  if (path === "/metrics/snapshot") return { pieces: snapshotPieces(reading), close: () => {} };
  if (path === "/system/stats.json") return atOnce(systemStats(reading.shell()));
  const state = seen(reading, documentPermission(path));
  const document = documents[path](state, query, reading.nowMs);
  return typeof document === "string" ? atOnce(document) : document;
}

/** The answer to a long call of the operator API. */
export function readLong(reading: Reading, call: master.Call, encoding: MessageEncoding): LongRead {
  if (call.type === "GET_METRICS") {
    return { pieces: metricsPieces(reading, encoding), close: () => {} };
  }
  const served = operatorCalls[call.type ?? "UNKNOWN"];
  assert(served.kind === "LONG_READ", `${call.type} is a long read`);
  const state = seen(reading, masterCalls[call.type ?? "UNKNOWN"].permission);
  const rows = takeSnapshot(state);
  const snapshot = call.type === "GET_ROLES" ? withFairShares(rows, state, reading.nowMs) : rows;
  const message = served.read(snapshot, call);
  return { pieces: messagePieces(message, encoding), close: () => snapshot.cold.close() };
}

/** The record that a stream of operator events begins with. */
export function readSubscribed(snapshot: Snapshot, encoding: MessageEncoding): LongRead {
  const message = subscribedEvent(snapshot);
  return { pieces: recordPieces(message, encoding), close: () => snapshot.cold.close() };
}

function atOnce(text: string): LongText {
  return { pieces: [text], close: () => {} };
}

function measureSeen(reading: Reading): Measuring {
  return measure({
    ...reading,
    shell: reading.shell(),
    seen: seen(reading, sees("VIEW_FRAMEWORK")),
  });
}

/** Starts to measure at once, before the first piece is requested. */
function snapshotPieces(reading: Reading): Iterable<string> {
  const measuring = measureSeen(reading);
  return (function* pieces(): Generator<string> {
    yield metricsText(yield* pausing(measuring));
  })();
}

function metricsPieces(reading: Reading, encoding: MessageEncoding): Iterable<Piece> {
  const measuring = measureSeen(reading);
  return (function* pieces(): Generator<Piece> {
    const response = metricsResponse(yield* pausing(measuring));
    yield encodeMessage("mesos.v1.master.Response", response, encoding);
  })();
}

function* messagePieces(message: LongMessage, encoding: MessageEncoding): Generator<Piece> {
  switch (encoding) {
    case "application/json":
      yield* jsonPieces(message);
      return;
    case "application/x-protobuf":
      yield* protobufPieces(message, yield* pausing(protobufLengths(message)));
      return;
    default:
      unreachable(encoding);
  }
}

/** A record starts with its length, which takes a pass of its own. */
function* recordPieces(message: LongMessage, encoding: MessageEncoding): Generator<Piece> {
  switch (encoding) {
    case "application/json":
      yield `${yield* pausing(jsonLength(message))}\n`;
      yield* jsonPieces(message);
      return;
    case "application/x-protobuf": {
      const lengths = yield* pausing(protobufLengths(message));
      yield encodeUtf8(`${lengths[0]}\n`);
      yield* protobufPieces(message, lengths);
      return;
    }
    default:
      unreachable(encoding);
  }
}

/** Turns each step of the work into an empty piece. */
function* pausing<T>(work: Generator<undefined, T>): Generator<"", T> {
  for (;;) {
    const { done, value } = work.next();
    if (done === true) return value;
    yield "";
  }
}
