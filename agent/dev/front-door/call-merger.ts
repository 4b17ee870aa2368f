/**
 * Merges concurrent scheduler calls into one request. Locally the edge shares the master's thread,
 * and a request costs it more than the call inside. The calls' heads may differ only in the stream,
 * so they share address and credentials. Each gets the response that it would get alone, with the
 * request ID of its batch.
 */
import type { IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import {
  BATCH_TYPE,
  batchBody,
  batchBounds,
  pairAnswers,
} from "../../../worker/protocol/call-batch.ts";
import { MERGED_HEADER } from "../../../worker/protocol/front-door.ts";
import { REQUEST_ID_HEADER } from "../../../worker/protocol/trace.ts";
import { CallBatcher } from "../../../worker/runtime/call-batcher.ts";
import { SMALL_BYTES } from "../../../worker/runtime/reservation.ts";
import { distanceMs } from "../../../worker/std/batcher.ts";
import { endToEnd, withoutHeader } from "./head.ts";
import { streamIdOf, wasNotRead } from "./open-calls.ts";
import type { Upstream } from "./upstream.ts";

/** One commit of the master. */
const CALLS_PER_BATCH = 250;
/** Any other would make the batch's list of streams too long or ambiguous. */
const STREAM_ID = /^[\w-]{1,36}$/;

export interface HeldCall {
  readonly streamId: string;
  readonly body: Buffer;
  /** Sends it as an ordinary request. Resolves when it has its response. */
  sendAlone(): Promise<void>;
  respond(status: number, headers: string[], body: string): void;
  /** It may or may not have been executed. */
  lose(): void;
}

interface CallHead {
  readonly path: string;
  readonly headers: readonly string[];
  readonly type: string;
}

type Outcome = { readonly incoming: IncomingMessage; readonly body: string } | "UNSEEN" | "LOST";

/** The content type of a short scheduler call, if a batch can carry the call. */
export function mergeableType(request: IncomingMessage): string | undefined {
  const { "content-type": type, "message-content-type": inner } = request.headers;
  const isPlain = type === "application/json" || type === "application/x-protobuf";
  return isPlain && inner === undefined && STREAM_ID.test(streamIdOf(request)) ? type : undefined;
}

export class CallMerger {
  readonly #upstream: Upstream;
  readonly #batchers = new Map<string, CallBatcher<HeldCall>>();

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
  }

  add(head: CallHead, call: HeldCall): void {
    const headers = withoutHeader(head.headers, "content-length", "mesos-stream-id");
    const key = `${head.path}\n${headers.join("\n")}`;
    const batcher =
      this.#batchers.get(key) ??
      new CallBatcher<HeldCall>({
        // A longer batch would wait for memory behind large requests, which its calls never do.
        size: { ...batchBounds.size, max: SMALL_BYTES },
        itemsMax: CALLS_PER_BATCH,
        send: (calls) => this.#send({ ...head, headers }, calls),
        waitMs: ({ answered }) => distanceMs(answered),
        pause: sleep,
        onIdle: () => this.#batchers.delete(key),
      });
    this.#batchers.set(key, batcher);
    batcher.add(call);
  }

  async #send(head: CallHead, calls: readonly HeldCall[]): Promise<void> {
    const outcome = calls.length === 1 ? "UNSEEN" : await this.#post(head, calls);
    if (outcome === "LOST") for (const call of calls) call.lose();
    // Alone, a call waits for a workerd that is restarting, and may need no memory reserved.
    // A batch gets 429 only before any of its calls is executed.
    else if (outcome === "UNSEEN" || outcome.incoming.statusCode === 429)
      await Promise.all(calls.map((call) => call.sendAlone()));
    else respondToEach(calls, outcome.incoming, outcome.body);
  }

  async #post({ path, headers, type }: CallHead, calls: readonly HeldCall[]): Promise<Outcome> {
    const body = batchBody(calls);
    const rawHeaders = withoutHeader(headers, "content-type").concat(
      ["Content-Type", BATCH_TYPE, "Message-Content-Type", type, MERGED_HEADER, "yes"],
      ["Mesos-Stream-Id", calls.map(({ streamId }) => streamId).join()],
      ["Content-Length", `${body.length}`],
    );
    const attempt = this.#upstream.open({ method: "POST", path, rawHeaders, isRetry: false });
    if (attempt === undefined) return "UNSEEN";
    const incoming = await new Promise<IncomingMessage | NodeJS.ErrnoException>((resolve) => {
      attempt.outgoing.on("response", resolve).on("error", resolve).end(body);
    });
    if (incoming instanceof Error)
      return wasNotRead(incoming) || (await attempt.wasUnseen()) ? "UNSEEN" : "LOST";
    return await text(incoming).then(
      (whole) => ({ incoming, body: whole }),
      () => "LOST",
    );
  }
}

function respondToEach(calls: readonly HeldCall[], incoming: IncomingMessage, whole: string): void {
  const { statusCode = 502, rawHeaders } = incoming;
  if (statusCode !== 200) {
    for (const call of calls) call.respond(statusCode, endToEnd(rawHeaders), whole);
    return;
  }
  const answered = pairAnswers(calls, whole);
  if (answered === undefined) for (const call of calls) call.lose();
  const id = String(incoming.headers[REQUEST_ID_HEADER.toLowerCase()]);
  for (const [call, { status, headers = {}, body = "" }] of answered ?? []) {
    const own = ["Content-Length", `${Buffer.byteLength(body)}`, REQUEST_ID_HEADER, id];
    call.respond(status, own.concat(...Object.entries(headers)), body);
  }
}
