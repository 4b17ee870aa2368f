/** A user of one built-in framework. */
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { BUILT_IN_CHANGE } from "../../../worker/api/master-endpoints.ts";
import type { Cluster } from "../../../worker/ports/ports.ts";
import { withParameters } from "../../../worker/sdk/paths.ts";
import { Violation, type World } from "../world.ts";

/** Users race with each other and with faults. A 500 that no fault explains fails by its log. */
const EXPECTED = [404, 409, 500, 502, 503];

/** With a body it is a POST. */
export type Send = (path: string, body: string | undefined) => Promise<Response>;

/** An answer is undefined if the request was refused, or its outcome is unknown. */
export class Client {
  readonly #send: Send;
  readonly #world: World | undefined;

  constructor(send: Send, world?: World) {
    this.#send = send;
    this.#world = world;
  }

  get<Answer>(path: string, parameters: object = {}): Promise<Answer | undefined> {
    return this.#ask(withParameters(path, parameters));
  }

  post<Answer>(
    path: string,
    parameters: object = {},
    body: unknown = {},
  ): Promise<Answer | undefined> {
    return this.#ask(withParameters(path, parameters), JSON.stringify(body));
  }

  async #ask<Answer>(path: string, body?: string): Promise<Answer | undefined> {
    if (body !== undefined) this.#world?.trace("user", () => `POST ${path} ${body}`);
    const { status, text } = await this.#send(path, body)
      .then(async (answer) => ({ status: answer.status, text: await answer.text() }))
      .catch((evicted) => ({
        status: 503,
        text: String(evicted),
      }));
    if (status < 300) return JSON.parse(text);
    const refusal = `${path} gets ${status}: ${text}`;
    if (!EXPECTED.includes(status)) throw new Violation(refusal);
    this.#world?.trace("user", () => refusal);
    return undefined;
  }
}

/** Requests take the way that the edge gives them. */
export function visits(cluster: Cluster, name: BuiltInName): Send {
  return async (path, body) => {
    const caller = await cluster.master.admit({}, "VISIT", BUILT_IN_CHANGE.permission);
    if (!caller.ok) return Response.json(caller.error, { status: 503 });
    return await cluster.framework(name).request(
      {
        type: "VISIT",
        caller: caller.value,
        clusterUrl: "http://simulator.invalid",
        method: body === undefined ? "GET" : "POST",
        path,
        headers: { "content-type": "application/json" },
      },
      new TextEncoder().encode(body),
    );
  };
}
