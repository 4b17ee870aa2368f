/**
 * A peer that sends what a test tells it to, for what no `TestCluster` does: another release's
 * events and responses, or updates in a chosen order. It checks nothing, and accepts every call.
 */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type * as wire from "../../worker/protocol/v1/scheduler.ts";
import { decodeJson, encodeJson } from "../../worker/protocol/wire/json.ts";
import { encodeRecord } from "../../worker/protocol/wire/record-io.ts";
import { inProcessTransport, type RequestHandler } from "../../worker/sdk/transport.ts";

export const MASTER_URL = "http://master.test:5050";

export class ScriptedMaster {
  readonly calls: wire.Call[] = [];
  /** Set: nothing is reachable. */
  away = false;
  /** False: a subscription is answered with no event at all. */
  welcomes = true;
  /** Other requests than scheduler calls. */
  other: RequestHandler = (request) => new Response(`no ${request.url}`, { status: 404 });
  /** Called with every scheduler call after it was answered with 202. */
  onCall: (call: wire.Call) => void = () => {};
  #stream: ReadableStreamDefaultController<Uint8Array> | undefined;

  readonly transport = inProcessTransport(async (request) => {
    if (this.away) throw new TypeError("fetch failed", { cause: new Error("ECONNREFUSED") });
    const url = new URL(request.url);
    if (!url.pathname.endsWith("/api/v1/scheduler")) return this.other(request);
    const call = decodeJson("mesos.v1.scheduler.Call", await request.text());
    if (!call.ok) return new Response(JSON.stringify(call.error), { status: 400 });
    return this.#answer(call.value);
  });

  get connected(): boolean {
    return this.#stream !== undefined;
  }

  callsOf(type: wire.CallType): readonly wire.Call[] {
    return this.calls.filter((call) => call.type === type);
  }

  /** Polls `condition` in real time. */
  async until(condition: () => boolean): Promise<void> {
    const deadline = Date.now() + 5_000;
    while (!condition()) {
      if (Date.now() > deadline) throw new Error(`still not: ${condition}`);
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  }

  send(event: wire.Event): void {
    if (this.#stream === undefined) throw new Error("nobody is subscribed");
    const text = encodeJson("mesos.v1.scheduler.Event", event);
    this.#stream.enqueue(encodeRecord(new TextEncoder().encode(text)));
  }

  update(taskId: string, state: mesos.TaskState, more: Partial<mesos.TaskStatus> = {}): void {
    const status = { task_id: { value: taskId }, state, agent_id: { value: "A1" }, ...more };
    this.send({ type: "UPDATE", update: { status } });
  }

  offer(...offers: readonly mesos.Offer[]): void {
    this.send({ type: "OFFERS", offers: { offers } });
  }

  /** Ends the stream in an orderly way, as a closing proxy does. */
  cut(): void {
    this.#stream?.close();
    this.#stream = undefined;
  }

  #answer(call: wire.Call): Response {
    this.calls.push(call);
    if (call.type === "SUBSCRIBE" || call.type === "TEARDOWN") this.cut();
    if (call.type !== "SUBSCRIBE") {
      queueMicrotask(() => this.onCall(call));
      return new Response(null, { status: 202 });
    }
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        this.#stream = controller;
      },
      cancel: () => {
        this.#stream = undefined;
      },
    });
    const subscribed = { framework_id: { value: "F1" } };
    if (this.welcomes) this.send({ type: "SUBSCRIBED", subscribed });
    return new Response(body, { headers: { "Mesos-Stream-Id": "S1" } });
  }
}

export function anOffer(id: string, more: Partial<mesos.Offer> = {}): mesos.Offer {
  return {
    id: { value: id },
    framework_id: { value: "F1" },
    agent_id: { value: "A1" },
    hostname: "a1.test",
    resources: [
      { name: "cpus", type: "SCALAR", scalar: { value: 4 } },
      { name: "mem", type: "SCALAR", scalar: { value: 1024 } },
    ],
    ...more,
  };
}

/** Sixteen bytes that name an update. */
export function aUuid(seed: number): Uint8Array {
  return new Uint8Array(16).fill(seed);
}
