/** Requests without the SDK, whose retries and headers would hide what a check looks for. */
import { USER_AGENT } from "../../../worker/protocol/user-agent.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";
import type { Scene } from "./check.ts";

interface Sent {
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Makes the request a POST. It is JSON unless the headers say otherwise. */
  readonly body?: string | ReadableStream<Uint8Array>;
}

export function send(
  { url, transport, signal }: Pick<Scene, "url" | "transport" | "signal">,
  { path, headers, body }: Sent,
): Promise<Response> {
  const request = new Request(url + path, {
    method: body === undefined ? "GET" : "POST",
    headers: {
      "User-Agent": USER_AGENT,
      ...(body !== undefined && { "Content-Type": "application/json" }),
      ...headers,
    },
    body,
    duplex: "half",
    redirect: "manual",
  });
  return transport.send(request, signal);
}

export interface Subscription {
  readonly frameworkId: string;
  /** Reads the rest of the stream, and reports each event. Resolves when it ends or breaks. */
  follow(onEvent: () => void): Promise<void>;
  hangUp(): void;
}

const EVENT_BYTES_MAX = 1024 * 1024;

/** Subscribes a framework that wants no offers. Resolves at its first event. */
export async function subscribe(scene: Scene): Promise<Subscription> {
  const leave = new AbortController();
  const signal = AbortSignal.any([scene.signal, leave.signal]);
  const body = encodeJson("mesos.v1.scheduler.Call", {
    type: "SUBSCRIBE",
    subscribe: {
      framework_info: {
        name: "rimrock-check",
        user: "nobody",
        roles: ["*"],
        capabilities: [{ type: "MULTI_ROLE" }],
      },
      suppressed_roles: ["*"],
    },
  });
  const headers = { Accept: "application/json" };
  const response = await send({ ...scene, signal }, { path: "/api/v1/scheduler", headers, body });
  const events = recordsIn(response);
  const first = response.ok ? (await events.next()).value : undefined;
  const event = first && decodeJson("mesos.v1.scheduler.Event", new TextDecoder().decode(first));
  const frameworkId = event?.ok ? event.value.subscribed?.framework_id.value : undefined;
  if (frameworkId === undefined) {
    leave.abort();
    throw new Error(`SUBSCRIBE got HTTP ${response.status} without a SUBSCRIBED event`);
  }
  return {
    frameworkId,
    hangUp: () => leave.abort(),
    async follow(onEvent) {
      try {
        for await (const _ of events) onEvent();
      } catch {
        // A broken stream has ended too.
      }
    },
  };
}

async function* recordsIn({ body }: Response): AsyncGenerator<Uint8Array, undefined> {
  const decoder = new RecordDecoder(EVENT_BYTES_MAX);
  for await (const piece of body ?? []) {
    const { records, error } = decoder.push(piece);
    yield* records;
    if (error !== undefined) return;
  }
}
