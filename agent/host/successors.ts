/** Asks whether crashed services still wait for their next launch (`core/stand-ins.ts`). */

import { SUCCESSOR_PATH } from "../../worker/protocol/link/peers.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import type { Input } from "../core/input.ts";
import { awaitingSuccessors } from "../core/stand-ins.ts";
import type { AgentState } from "../core/state.ts";
import type { Posted, Poster } from "./link/poster.ts";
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
export function successorQuestions(parts: Parts): () => Promise<void> {
  const { state, poster, endpoints, submit } = parts;
  let rounds = new Map<ContainerId, number>();
  let hideDeparted: (() => void) | undefined;
  const ask = async (taskId: string) =>
    answerIn(
      await poster.post(SUCCESSOR_PATH, JSON.stringify({ taskId }), { timeoutMs: TIMEOUT_MS }),
    );
  return async () => {
    const runs = awaitingSuccessors(state);
    rounds = new Map(runs.map(({ containerId: id }) => [id, (rounds.get(id) ?? 0) + 1]));
    const questions = runs.map(async ({ containerId, taskId, isStandIn }) => {
      const round = rounds.get(containerId) ?? 0;
      if (!isStandIn && round > QUICK_ROUNDS && round % ROUNDS_PER_QUESTION !== 0) return false;
      // One lost request is not an outage.
      const successor = (await ask(taskId)) ?? (await ask(taskId)) ?? "UNKNOWN";
      // After a rollback, an earlier release would let a stand-in run beside its successor.
      if (successor === "PENDING" || (successor === "UNKNOWN" && isOnTrial())) return false;
      submit({ type: "SUCCESSOR", containerId, successor });
      return successor === "UNKNOWN";
    });
    // The link may take another half minute to notice the outage.
    const isOutage = (await Promise.all(questions)).includes(true);
    const hideEarlier = hideDeparted;
    hideDeparted = isOutage ? endpoints.showDeparted() : undefined;
    hideEarlier?.();
  };
}

/** Undefined if it did not come from the control plane. An agent without a key may not ask. */
function answerIn(posted: Posted): "PENDING" | "NOT_PENDING" | undefined {
  if (posted.ok && posted.value === "pending") return "PENDING";
  const isOver = posted.ok
    ? posted.value === "not pending"
    : posted.error.code === "STATUS" && [401, 403, 404].includes(posted.error.status);
  return isOver ? "NOT_PENDING" : undefined;
}
