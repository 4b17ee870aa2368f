/** Calls the JSON routes of a built-in framework. Options other than `signal` form the query. */

import { backOffMs } from "../std/back-off.ts";
import { pause } from "./back-off.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { withParameters } from "./parameters.ts";

const REPETITIONS = 3;
const BACK_OFF = { initialMs: 250, maxMs: 2_000 };

export interface KeyedOptions extends CallOptions {
  /** Requests with the same key create one run. Default: a random one. */
  readonly key?: string | undefined;
}

export class Routes {
  readonly #client: MasterClient;
  readonly #root: string;

  constructor(client: MasterClient, root: string) {
    this.#client = client;
    this.#root = root;
  }

  async get<Answer, P extends CallOptions>(path: string, { signal, ...query }: P): Promise<Answer> {
    const request = { path: withParameters(this.#root + path, query) };
    return JSON.parse(await this.#client.json(request, { signal }));
  }

  /** A string is sent as it is. */
  async post<Answer, P extends CallOptions>(
    path: string,
    { signal, ...query }: P,
    sent: object | string = {},
  ): Promise<Answer> {
    const body = typeof sent === "string" ? sent : JSON.stringify(sent);
    const request = { path: withParameters(this.#root + path, query), body };
    return JSON.parse(await this.#client.json({ ...request, method: "POST" }, { signal }));
  }

  /** Repeats the request a few times if it gets no answer. */
  async postKeyed<Answer, P extends KeyedOptions>(
    path: string,
    options: P,
    sent: object | string,
  ): Promise<Answer> {
    const { key = crypto.randomUUID(), signal = new AbortController().signal } = options;
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.post(path, { ...options, key }, sent);
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable || attempt === REPETITIONS) throw error;
        await pause(backOffMs(BACK_OFF, attempt, Math.random()), signal);
      }
    }
  }
}
