/** A user of one built-in framework. Its requests take the way that the edge gives them. */
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { BUILT_IN_CHANGE } from "../../../worker/api/master-endpoints.ts";
import type { Cluster } from "../../../worker/ports.ts";
import { withParameters } from "../../../worker/sdk/parameters.ts";
import { Violation, type World } from "../world.ts";

/** Users race with each other and with faults. A 500 that no fault explains fails by its log. */
const EXPECTED = [404, 409, 500, 503];

/** An answer is undefined if the request was refused, or its outcome is unknown. */
export class Client {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #name: BuiltInName;

  constructor(world: World, cluster: Cluster, name: BuiltInName) {
    this.#world = world;
    this.#cluster = cluster;
    this.#name = name;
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
    if (body !== undefined) this.#world.trace("user", () => `POST ${path} ${body}`);
    const { status, text } = await this.#send(path, body).catch((evicted) => ({
      status: 503,
      text: String(evicted),
    }));
    if (status < 300) return JSON.parse(text);
    const refusal = `${path} gets ${status}: ${text}`;
    if (!EXPECTED.includes(status)) throw new Violation(refusal);
    this.#world.trace("user", () => refusal);
    return undefined;
  }

  async #send(path: string, body: string | undefined) {
    const caller = await this.#cluster.master.admit({}, "VISIT", BUILT_IN_CHANGE.permission);
    if (!caller.ok) return { status: 503, text: JSON.stringify(caller.error) };
    const response = await this.#cluster.framework(this.#name).request(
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
    return { status: response.status, text: await response.text() };
  }
}
