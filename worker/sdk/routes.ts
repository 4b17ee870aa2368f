/** Calls the routes of the contract. Every method rejects with a `SchedulerError` on failure. */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import {
  type ArgumentsOf,
  type BodyOf,
  type JsonRoute,
  type ParametersOf,
  type ResponseOf,
  type RouteName,
  splitRoute,
} from "../protocol/http/contract.ts";
import { routeMessages } from "../protocol/http/messages.ts";
import type { Keyed } from "../protocol/http/workloads.ts";
import { cursorIn, cursorText } from "../protocol/records/events.ts";
import { encodeJson } from "../protocol/wire/json.ts";
import { backOffMs } from "../std/back-off.ts";
import { sleep, type Timing } from "./clock.ts";
import { SchedulerError } from "./error.ts";
import type { ReadRoute } from "./get.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { fillPath } from "./paths.ts";

const REPETITIONS = 3;
const BACK_OFF = { initialMs: 250, maxMs: 2_000 };

/** The SDK makes up a `key` that is not given. */
export interface KeyedOptions extends CallOptions, Keyed {}

/** Mesos' operator API has methods of its own, which can also speak to agents. */
export type CalledRoute = Exclude<JsonRoute, "POST /api/v1">;

/** A body may also be JSON text, which is sent as it is. */
type Sent<R extends RouteName> = BodyOf<R> extends undefined ? undefined : BodyOf<R> | string;
export type CallArguments<R extends RouteName> = ArgumentsOf<R, CallOptions, Sent<R>>;

/** `readAt` is the cursor after which `events` reports every change to the answer. */
export type Read<Answer> = Answer & { readonly readAt?: string | undefined };

interface Codec {
  readonly body?: MessageName;
  readonly response?: MessageName;
  readonly isOptional?: boolean;
}

const codecs: { readonly [R in RouteName]?: Codec } = routeMessages;

export class Routes {
  readonly timing: Timing;
  readonly #client: MasterClient;

  constructor(client: MasterClient) {
    this.timing = client.timing;
    this.#client = client;
  }

  call<R extends CalledRoute>(route: R, ...args: CallArguments<R>): Promise<ResponseOf<R>> {
    return this.#send(route, args, (response, path) => this.#decoded(route, path, response));
  }

  /** As `call`, and adds the response's place among the events. */
  read<R extends ReadRoute>(
    route: R,
    parameters: ParametersOf<R>,
    { signal }: CallOptions,
  ): Promise<Read<ResponseOf<R>>> {
    return this.#send(route, [{ ...parameters, signal }], async (response, path) =>
      withReadAt(await this.#decoded(route, path, response), response),
    );
  }

  /** As `call`, and repeats the request a few times if it gets no response. */
  async callKeyed<R extends "POST /runs" | "POST /jobs/run">(
    route: R,
    parameters: ParametersOf<R> & KeyedOptions,
    body: Sent<R>,
  ): Promise<ResponseOf<R>> {
    const { clock, random, uuid } = this.timing;
    const { key = uuid(), signal = new AbortController().signal } = parameters;
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#send(route, [{ ...parameters, key }, body], (response, path) =>
          this.#decoded(route, path, response),
        );
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable || attempt === REPETITIONS) throw error;
        await sleep(clock, backOffMs(BACK_OFF, attempt, random()), signal);
      }
    }
  }

  /** Reads a whole response, with its headers, within the time limit. */
  bytes<R extends RouteName>(route: R, ...args: CallArguments<R>): Promise<Download> {
    return this.#send(route, args, download);
  }

  /** Leaves the body unread. The caller bounds the wait. */
  open<R extends RouteName>(
    route: R,
    ...[{ signal, ...parameters }, body]: [ParametersOf<R> & Required<CallOptions>, BodyOf<R>?]
  ): Promise<Response> {
    return this.#client.follow(fillPath(route, parameters), requestOf(route, body), signal);
  }

  async #send<T>(
    route: RouteName,
    [{ signal, ...parameters } = {}, body]: readonly [CallOptions?, unknown?],
    use: (response: Response, path: string) => Promise<T>,
  ): Promise<T> {
    const path = fillPath(route, parameters);
    return await this.#client.exchange(path, { ...requestOf(route, body), signal }, (response) =>
      use(response, path),
    );
  }

  /** Plain JSON is taken on trust: a test holds the server's responses to the contract. */
  async #decoded(route: RouteName, path: string, response: Response) {
    const text = await response.text();
    const { response: answer, isOptional } = codecs[route] ?? {};
    const mayBeEmpty = answer === undefined ? !route.startsWith("GET") : isOptional;
    if (text === "" && mayBeEmpty) return undefined;
    return answer === undefined ? JSON.parse(text) : this.#client.decoded({ path, answer }, text);
  }
}

/** The base of `operator.tokens` and its like. */
export class RouteGroup {
  protected readonly routes: Routes;

  constructor(routes: Routes) {
    this.routes = routes;
  }
}

export interface Download {
  headers: Headers;
  data: Uint8Array;
}

export async function download(response: Response): Promise<Download> {
  return { headers: response.headers, data: new Uint8Array(await response.arrayBuffer()) };
}

export function withReadAt<Answer>(answer: Answer, { headers }: Response): Read<Answer> {
  const cursor = cursorIn(headers);
  // Not enumerable, so that the answer prints as the master sent it.
  return Object.defineProperty(Object(answer), "readAt", { value: cursor && cursorText(cursor) });
}

function requestOf(route: RouteName, sent: unknown = {}): RequestInit {
  const { method } = splitRoute(route);
  if (method === "GET" || method === "DELETE") return { method };
  if (sent instanceof Uint8Array)
    return {
      method,
      headers: {
        "Content-Type": "application/octet-stream",
        "Content-Length": String(sent.length),
      },
      body: new Uint8Array(sent),
    };
  const name = codecs[route]?.body;
  // The contract pairs the route's body with this message.
  const encoded = () =>
    name ? encodeJson(name, sent as Messages[MessageName]) : JSON.stringify(sent);
  const body = typeof sent === "string" ? sent : encoded();
  return { method, headers: { "Content-Type": "application/json" }, body };
}
