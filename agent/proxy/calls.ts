/**
 * Merges concurrent scheduler calls into batches, because a request costs workerd more than the
 * call in it. Their heads may differ only in the stream, so they share address and credentials.
 * Each gets the answer that it would have got alone, with the request id of its batch.
 */
import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import {
  BATCH_TYPE,
  batchBody,
  batchBounds,
  pairAnswers,
} from "../../worker/protocol/call-batch.ts";
import { MERGED_HEADER } from "../../worker/protocol/front-door.ts";
import { REQUEST_ID_HEADER } from "../../worker/protocol/trace.ts";
import { Batcher, distanceMs } from "../../worker/std/batcher.ts";
import type { Refusal } from "./errors.ts";
import { endToEnd, withoutHeader } from "./head.ts";
import type { UpstreamOptions } from "./upstream.ts";

/** A waiting call is held in memory, one for each connection. */
const CALL_BYTES = 16 * 1024;
const RETRY_MS = 25;
const SCHEDULER_PATH = /^(?:\/c\/[a-z0-9-]+)?(?:\/master)?\/api\/v1\/scheduler$/;
/** Any other would make the batch's list of streams too long or ambiguous. */
const STREAM_ID = /^[\w-]{1,36}$/;

export interface HeldCall {
  readonly streamId: string;
  readonly body: Buffer;
  answer(status: number, headers: string[], body: string | Buffer): void;
  refuse(refusal: Refusal): void;
}

interface WholeAnswer {
  readonly incoming: IncomingMessage;
  readonly body: Buffer;
}

type Outcome = WholeAnswer | "CONTROL_PLANE_AWAY" | "CONTROL_PLANE_LOST";

interface CallHead {
  readonly path: string;
  readonly headers: readonly string[];
  readonly type: string;
}

export function isForScheduler({ method, url = "" }: IncomingMessage): boolean {
  return method === "POST" && SCHEDULER_PATH.test(url);
}

export function streamIdOf({ headers }: IncomingMessage): string {
  return String(headers["mesos-stream-id"] ?? "");
}

export function isShortCall(request: IncomingMessage): boolean {
  const { headers } = request;
  const type = headers["content-type"];
  return (
    STREAM_ID.test(streamIdOf(request)) &&
    (type === "application/json" || type === "application/x-protobuf") &&
    headers["message-content-type"] === undefined &&
    Number(headers["content-length"]) <= CALL_BYTES &&
    isForScheduler(request)
  );
}

export class CallMerger {
  readonly #options: UpstreamOptions;
  readonly #batchers = new Map<string, Batcher<HeldCall>>();
  /** Each with those who wait for its answer. */
  readonly #unanswered = new Map<HeldCall, (() => void)[]>();

  constructor(options: UpstreamOptions) {
    this.#options = options;
  }

  add(head: CallHead, call: HeldCall): void {
    const headers = withoutHeader(head.headers, "content-length", "mesos-stream-id");
    const key = `${head.path}\n${headers.join("\n")}`;
    this.#unanswered.set(call, []);
    (this.#batchers.get(key) ?? this.#open(key, { ...head, headers })).add([call]);
  }

  /** Resolves when the calls that the stream has made so far are answered. */
  async answered(streamId: string): Promise<void> {
    const own = [...this.#unanswered].filter(([call]) => call.streamId === streamId);
    await Promise.all(own.map(([, waiting]) => new Promise<void>((done) => waiting.push(done))));
  }

  #open(key: string, head: CallHead): Batcher<HeldCall> {
    const batcher = new Batcher<HeldCall>({
      ...batchBounds,
      // workerd has one thread, so a second request would only wait there.
      inFlightMax: 1,
      send: async (calls, done) => {
        const waitMs = distanceMs(new Set(calls.map(({ streamId }) => streamId)).size);
        const distance = waitMs > 0 ? sleep(waitMs) : undefined;
        answerEach(calls, await this.#sendPatiently(head, calls));
        for (const call of calls) {
          for (const wake of this.#unanswered.get(call) ?? []) wake();
          this.#unanswered.delete(call);
        }
        await distance;
        done();
      },
      onIdle: () => this.#batchers.delete(key),
    });
    this.#batchers.set(key, batcher);
    return batcher;
  }

  async #sendPatiently(head: CallHead, calls: readonly HeldCall[]): Promise<Outcome> {
    let deadlineMs: number | undefined;
    for (;;) {
      const outcome = await this.#send(head, calls, { isRetry: deadlineMs !== undefined });
      if (outcome !== "CONTROL_PLANE_AWAY") return outcome;
      deadlineMs ??= performance.now() + this.#options.unavailableWaitMs;
      if (performance.now() + RETRY_MS > deadlineMs) return outcome;
      await sleep(RETRY_MS);
    }
  }

  #send(
    { path, headers, type }: CallHead,
    calls: readonly HeldCall[],
    { isRetry }: { readonly isRetry: boolean },
  ): Outcome | Promise<Outcome> {
    const alone = calls.length === 1 ? calls[0] : undefined;
    const body = alone?.body ?? batchBody(calls);
    const types = ["Content-Type", BATCH_TYPE, "Message-Content-Type", type, MERGED_HEADER, "yes"];
    const typed = alone ? headers : withoutHeader(headers, "content-type").concat(types);
    const ids = calls.map(({ streamId }) => streamId);
    const streams = (new Set(ids).size > 1 ? ids : ids.slice(0, 1)).join();
    const rawHeaders = [...typed, "Mesos-Stream-Id", streams, "Content-Length", `${body.length}`];
    const attempt = this.#options.upstream.open({ method: "POST", path, rawHeaders, isRetry });
    if (attempt === undefined) return "CONTROL_PLANE_AWAY";
    const { outgoing, wasUnseen } = attempt;
    return new Promise((resolve) => {
      let isAnswered = false;
      outgoing.on("error", async (error) => {
        const hadNoEffect = !isAnswered && (wasNotRead(error) || (await wasUnseen()));
        resolve(hadNoEffect ? "CONTROL_PLANE_AWAY" : "CONTROL_PLANE_LOST");
      });
      outgoing.on("response", (incoming) => {
        isAnswered = true;
        const pieces: Buffer[] = [];
        incoming.on("data", (piece: Buffer) => pieces.push(piece));
        incoming.on("end", () => resolve({ incoming, body: Buffer.concat(pieces) }));
        incoming.on("error", () => resolve("CONTROL_PLANE_LOST"));
      });
      outgoing.end(body);
    });
  }
}

/**
 * The kernel resets a connection that is closed with unread bytes, and the Worker reads a call
 * whole before it acts. Node reports an orderly close as ECONNRESET too, but without a system call.
 */
function wasNotRead({ syscall, code }: NodeJS.ErrnoException): boolean {
  return (
    syscall === "connect" || syscall === "write" || (syscall === "read" && code === "ECONNRESET")
  );
}

function answerEach(calls: readonly HeldCall[], outcome: Outcome): void {
  if (typeof outcome === "string") {
    for (const call of calls) call.refuse(outcome);
    return;
  }
  const { statusCode = 502, rawHeaders } = outcome.incoming;
  if (calls.length === 1 || statusCode !== 200) {
    for (const call of calls) call.answer(statusCode, endToEnd(rawHeaders), outcome.body);
    return;
  }
  const answered = pairAnswers(calls, outcome.body.toString());
  if (answered === undefined) answerEach(calls, "CONTROL_PLANE_LOST");
  const id = String(outcome.incoming.headers[REQUEST_ID_HEADER.toLowerCase()]);
  for (const [call, { status, headers, body = "" }] of answered ?? []) {
    const all = ["Content-Length", String(Buffer.byteLength(body)), REQUEST_ID_HEADER, id];
    call.answer(status, headers ? all.concat(...Object.entries(headers)) : all, body);
  }
}
