/** A proxy for the scheduler API that records the calls, and loses those that a test chooses. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { BATCH_TYPE } from "../../../worker/protocol/call-batch.ts";
import type { MessageName } from "../../../worker/protocol/descriptors.ts";
import type { Call } from "../../../worker/protocol/v1/scheduler.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { decodeProtobuf } from "../../../worker/protocol/wire/protobuf.ts";
import { encodeRecord, RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";
import { atEnd } from "../../e2e/harness.ts";

/**
 * Two are for SUBSCRIBE. STALL passes on SUBSCRIBED, with a short heartbeat interval, and nothing
 * after it. REPEAT_UPDATES doubles every update of that stream.
 */
export type Fault =
  "LOSE_REQUEST" | "LOSE_RESPONSE" | "STALL" | "REPEAT_UPDATES" | "RATE_LIMIT" | "TOO_LARGE";

export interface FaultyProxy {
  readonly address: string;
  /** The calls of each request that was passed on. */
  readonly requests: Call[][];
  /** Each applies once, to the next call of its type. */
  readonly faults: Map<Call["type"], Fault>;
  /** Closes all connections. While `isDown`, every request gets 503. */
  cut(options?: { readonly isDown: boolean }): void;
  resume(): void;
}

export async function startFaultyProxy(
  origin: string,
  tls?: { readonly key: string; readonly cert: string },
): Promise<FaultyProxy> {
  const requests: Call[][] = [];
  const faults = new Map<Call["type"], Fault>();
  let isDown = false;
  const serve = async (asked: IncomingMessage, answer: ServerResponse): Promise<unknown> => {
    const body = await buffer(asked);
    if (isDown) return answer.writeHead(503).end();
    const calls = callsIn(body, asked);
    const type = calls.find((call) => faults.has(call.type))?.type;
    const fault = faults.get(type);
    faults.delete(type);
    if (fault === "LOSE_REQUEST") return answer.destroy();
    if (fault === "RATE_LIMIT") return answer.writeHead(429, { "Retry-After": "1" }).end();
    if (fault === "TOO_LARGE") return answer.writeHead(413).end("zu groß", "latin1");
    requests.push(calls);
    const options = { method: "POST", headers: asked.headers, agent: false };
    const sent = request(origin + asked.url, options).end(body);
    answer.on("close", () => sent.destroy());
    const [got] = (await once(sent, "response")) as [IncomingMessage];
    got.on("error", () => answer.destroy());
    if (fault === "LOSE_RESPONSE") return answer.destroy();
    answer.writeHead(got.statusCode ?? 502, got.headers);
    if (fault === "REPEAT_UPDATES") return repeatUpdates(got, answer);
    if (fault !== "STALL") return got.pipe(answer);
    return got.once("data", (first: Buffer) => answer.write(withShortHeartbeat(first)));
  };
  const server = (tls ? createTlsServer(tls) : createServer()).on("request", (asked, answer) =>
    serve(asked, answer).catch(() => answer.destroy()),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(async () => server.close().closeAllConnections());
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    faults,
    cut: (options) => {
      isDown = options?.isDown ?? false;
      server.closeAllConnections();
    },
    resume: () => {
      isDown = false;
    },
  };
}

function decode<N extends MessageName>(name: N, record: Uint8Array, { headers }: IncomingMessage) {
  const isJson = (headers["message-content-type"] ?? headers["content-type"])?.includes("json");
  return isJson ? decodeJson(name, Buffer.from(record).toString()) : decodeProtobuf(name, record);
}

async function repeatUpdates(stream: IncomingMessage, answer: ServerResponse): Promise<void> {
  const decoder = new RecordDecoder(2 ** 24);
  for await (const chunk of stream) {
    for (const record of decoder.push(chunk).records) {
      const event = decode("mesos.v1.scheduler.Event", record, stream);
      if (!event.ok) throw new Error("the master sent an invalid event");
      answer.write(encodeRecord(record));
      if (event.value.update?.status.uuid) answer.write(encodeRecord(record));
    }
  }
  answer.end();
}

function callsIn(body: Uint8Array, asked: IncomingMessage): Call[] {
  const isBatch = asked.headers["content-type"] === BATCH_TYPE;
  const records = isBatch ? new RecordDecoder(body.length).push(body).records : [body];
  return records.flatMap((record) => {
    const call = decode("mesos.v1.scheduler.Call", record, asked);
    return call.ok ? [call.value] : [];
  });
}

/** Returns the first record, with 0.1 s in place of 15 s. */
function withShortHeartbeat(bytes: Buffer): Buffer {
  const usual = Buffer.alloc(8);
  usual.writeDoubleLE(15);
  bytes.writeDoubleLE(0.1, bytes.indexOf(usual));
  return bytes.subarray(0, bytes.indexOf("\n") + 1 + Number.parseInt(bytes.toString(), 10));
}
