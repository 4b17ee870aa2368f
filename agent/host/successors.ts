/** Asks whether crashed services still wait for their next launch (`core/stand-ins.ts`). */

import { SUCCESSOR_PATH } from "../../worker/protocol/link/peers.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import type { Input } from "../core/input.ts";
import { awaitingSuccessors } from "../core/stand-ins.ts";
import type { AgentState } from "../core/state.ts";
import type { Poster } from "./link/poster.ts";
import { isOnTrial } from "./on-trial.ts";
import type { EndpointFollower } from "./ports.ts";

const TIMEOUT_MS = 3_000;
/** A long backoff is asked about only in every sixth round after its first twelve. */
const QUICK_ROUNDS = 12;
const ROUNDS_PER_QUESTION = 6;

interface Parts {
  readonly state: AgentState;
  readonly poster: Poster;
  readonly endpoints: Pick<EndpointFollower, "showDeparted">;
  submit(input: Input): void;
}

/** Returns one round of questions, to call every few seconds. Usually there is nothing to ask. */
export function successorQuestions({
  state,
  poster,
  endpoints,
  submit,
}: Parts): () => Promise<void> {
  let rounds = new Map<ContainerId, number>();
  return async () => {
    const runs = awaitingSuccessors(state);
    rounds = new Map(runs.map(({ containerId: id }) => [id, (rounds.get(id) ?? 0) + 1]));
    const questions = runs.map(async ({ containerId, taskId, isStandIn }) => {
      const round = rounds.get(containerId) ?? 0;
      if (!isStandIn && round > QUICK_ROUNDS && round % ROUNDS_PER_QUESTION !== 0) return;
      const body = JSON.stringify({ taskId });
      const posted = await poster.post(SUCCESSOR_PATH, body, { timeoutMs: TIMEOUT_MS });
      if (posted.ok && posted.value === "pending") return;
      const isAnswered = posted.ok || (posted.error.code === "STATUS" && posted.error.status < 429);
      // After a rollback, an earlier release would let a stand-in run beside its successor.
      if (!isAnswered && isOnTrial()) return;
      submit({ type: "SUCCESSOR", containerId, successor: isAnswered ? "NOT_PENDING" : "UNKNOWN" });
      // The link may take another half minute to notice the outage.
      if (!isAnswered) endpoints.showDeparted();
    });
    await Promise.all(questions);
  };
}
