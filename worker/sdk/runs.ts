/** Commands that the cluster runs once, with nobody attached. Use it as `operator.runs`. */

import type {
  ListedRun,
  Run,
  RunDefinition,
  RunFilter,
  RunFit,
  RunPage,
} from "../protocol/runs.ts";
import { backOffMs } from "../std/back-off.ts";
import { pause } from "./back-off.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions, MasterClient } from "./master-client.ts";
import { withParameters } from "./parameters.ts";

const REPETITIONS = 3;
const BACK_OFF = { initialMs: 250, maxMs: 2_000 };

export interface CreateRunOptions extends CallOptions {
  /** Requests with the same key create one run. Default: a random one. */
  readonly key?: string | undefined;
}

/** Every method rejects with a `SchedulerError` on failure. A definition may be JSON text. */
export class Runs {
  readonly #client: MasterClient;

  constructor(client: MasterClient) {
    this.#client = client;
  }

  /** Repeats the request a few times if it gets no answer. */
  async create(
    definition: RunDefinition | string,
    options: CreateRunOptions = {},
  ): Promise<ListedRun> {
    const { key = crypto.randomUUID(), signal = new AbortController().signal } = options;
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#post(withParameters("/runs", { key }), definition, { signal });
      } catch (error) {
        if (!SchedulerError.is(error) || !error.retryable || attempt === REPETITIONS) throw error;
        await pause(backOffMs(BACK_OFF, attempt, Math.random()), signal);
      }
    }
  }

  /** Checks a definition and says where it would run. Creates nothing. */
  plan(definition: RunDefinition | string, options: CallOptions = {}): Promise<RunFit> {
    return this.#post("/runs/plan", definition, options);
  }

  async list({ signal, ...filter }: RunFilter & CallOptions = {}): Promise<RunPage> {
    return JSON.parse(
      await this.#client.json({ path: withParameters("/runs", filter) }, { signal }),
    );
  }

  async get(id: string, options: CallOptions = {}): Promise<Run> {
    return JSON.parse(await this.#client.json({ path: pathOf(id) }, options));
  }

  /** Cancels the instances that wait, and kills the others. */
  kill(id: string, options: CallOptions = {}): Promise<ListedRun> {
    return this.#post(`${pathOf(id)}/kill`, {}, options);
  }

  async #post<Answer>(path: string, sent: object | string, options: CallOptions): Promise<Answer> {
    const body = typeof sent === "string" ? sent : JSON.stringify(sent);
    return JSON.parse(await this.#client.json({ path, method: "POST", body }, options));
  }
}

function pathOf(id: string): string {
  return `/runs/${encodeURIComponent(id)}`;
}
