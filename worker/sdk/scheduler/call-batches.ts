/**
 * Sends the calls of one stream to a master that takes batches. A call leaves at once unless
 * several requests are in flight. In a batch it keeps its own answer, time limit and signal.
 */
import {
  BATCH_HEADER,
  BATCH_TYPE,
  batchBody,
  batchBounds,
  type CallAnswer,
  pairAnswers,
} from "../../protocol/call-batch.ts";
import { REQUEST_ID_HEADER } from "../../protocol/trace.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { Batcher } from "../../std/batcher.ts";
import { SchedulerError } from "../error.ts";
import type { CallOptions, MasterClient, PostOptions } from "../master-client.ts";

/** With more than one, a single task's calls never wait, and a lost request stops nothing. */
const REQUESTS_IN_FLIGHT = 3;

const utf8 = new TextEncoder();

type Post = PostOptions<"mesos.v1.scheduler.Call">;

interface WaitingCall {
  readonly post: Post;
  readonly body: Uint8Array;
  readonly signal: AbortSignal;
  resolve(refusal?: Response): void;
  reject(error: unknown): void;
}

/** Undefined unless this answer to SUBSCRIBE announces batches. */
export function batchesFor(client: MasterClient, { headers }: Response): CallBatches | undefined {
  const callsMax = Number.parseInt(headers.get(BATCH_HEADER) ?? "", 10);
  return callsMax > 1 ? new CallBatches(client, callsMax) : undefined;
}

export class CallBatches {
  readonly #client: MasterClient;
  readonly #batcher: Batcher<WaitingCall>;
  /** An edge of an older release, or a proxy, has refused a batch as such. */
  #isRefused = false;

  constructor(client: MasterClient, callsMax: number) {
    this.#client = client;
    this.#batcher = new Batcher<WaitingCall>({
      ...batchBounds,
      itemsMax: callsMax,
      inFlightMax: REQUESTS_IN_FLIGHT,
      send: (calls, done) =>
        void this.#send(calls.filter(({ signal }) => !signal.aborted)).then(done),
    });
  }

  /** As `MasterClient.post`. All calls must have the same path and headers. */
  post(post: Post, options: CallOptions): Promise<void> {
    if (this.#isRefused) return this.#client.post(post, options);
    const body = utf8.encode(encodeJson(post.name, post.message));
    const attempt = (signal: AbortSignal): Promise<Response | undefined> =>
      new Promise((resolve, reject) =>
        this.#batcher.add([{ post, body, signal, resolve, reject }]),
      );
    return this.#client.postBy(post.path, attempt, options);
  }

  async #send(calls: readonly WaitingCall[]): Promise<void> {
    const [, second] = calls;
    if (second === undefined || this.#isRefused) {
      for (const { post, signal, resolve, reject } of calls)
        await this.#client.post(post, { signal }).then(() => resolve(), reject);
      return;
    }
    try {
      await this.#sendBatch(second.post, calls);
    } catch (error) {
      if (SchedulerError.is(error) && (error.status === 413 || error.status === 415)) {
        this.#isRefused = true;
        await this.#send(calls);
      } else for (const { reject } of calls) reject(error);
    }
  }

  #sendBatch({ path, headers }: Post, calls: readonly WaitingCall[]): Promise<void> {
    const types = { "Content-Type": BATCH_TYPE, "Message-Content-Type": "application/json" };
    // Compressing the short answer would take longer than sending it.
    const all = { ...headers, ...types, "Accept-Encoding": "identity" };
    const init = { method: "POST", headers: all, body: batchBody(calls) };
    const use = async (response: Response): Promise<void> => {
      const answered = pairAnswers(calls, await response.text());
      if (answered === undefined) {
        const message =
          `the batch response from ${this.#client.url}${path} does not have a result for every ` +
          "call";
        throw new SchedulerError("PROTOCOL", message);
      }
      for (const [call, answer] of answered) call.resolve(refusalIn(answer, response));
    };
    const signals = calls.map(({ signal }) => signal);
    return this.#client.exchange(path, init, use, signals);
  }
}

function refusalIn({ status, headers, body }: CallAnswer, batch: Response): Response | undefined {
  if (status < 300) return undefined;
  const id = batch.headers.get(REQUEST_ID_HEADER);
  return new Response(body, {
    status,
    headers: { ...headers, ...(id && { [REQUEST_ID_HEADER]: id }) },
  });
}
