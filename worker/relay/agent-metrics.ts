/**
 * Asks many agents for their metrics at once, which the edge cannot do: a Worker's request may wait
 * for only six calls at a time. Scrapes share their calls, so an agent has at most one open.
 */

import { readBounded } from "../api/request.ts";
import type { AgentAnswers, RelayedCall } from "../ports/ports.ts";
import type { AgentId } from "../protocol/ids.ts";
import { type Runtime, within } from "../runtime/runtime.ts";
import type { CallAnswer } from "./callers.ts";

const GET_METRICS: RelayedCall = {
  call: { type: "GET_METRICS", get_metrics: {} },
  accept: "application/json",
};
/** An ordinary answer has about 4 kB. */
const ANSWER_BYTES_MAX = 16 * 1024;
/** Answers serve later scrapes for a while, so scraping in a loop makes 100 calls a second. */
const REUSE_MS_PER_AGENT = 10;

type CallAgent = (agentId: AgentId, call: RelayedCall) => Promise<CallAnswer>;

export class AgentMetrics {
  readonly #runtime: Runtime;
  readonly #call: CallAgent;
  readonly #shared = new Map<AgentId, Promise<string | undefined>>();

  constructor(runtime: Runtime, call: CallAgent) {
    this.#runtime = runtime;
    this.#call = call;
  }

  async collect(agentIds: readonly AgentId[], waitMs: number): Promise<AgentAnswers> {
    const reuseMs = agentIds.length * REUSE_MS_PER_AGENT;
    const answers = new Map<AgentId, string>();
    const asked = agentIds.map(async (agentId) => {
      const text = await (this.#shared.get(agentId) ?? this.#ask(agentId, reuseMs));
      if (text !== undefined) answers.set(agentId, text);
    });
    await within(this.#runtime, waitMs, Promise.all(asked));
    return [...answers];
  }

  #ask(agentId: AgentId, reuseMs: number): Promise<string | undefined> {
    const text = this.#call(agentId, GET_METRICS).then(textOf);
    this.#shared.set(agentId, text);
    return text.finally(() => this.#runtime.after(reuseMs, () => this.#shared.delete(agentId)));
  }
}

/** Undefined if the answer is an error, is too long, or breaks off. */
async function textOf(answer: CallAnswer): Promise<string | undefined> {
  if (answer.type === "FAILED") return undefined;
  const bytes = await readBounded(answer.body, ANSWER_BYTES_MAX).catch(() => undefined);
  return bytes && answer.status === 200 ? new TextDecoder().decode(bytes) : undefined;
}
