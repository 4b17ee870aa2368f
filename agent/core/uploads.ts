/**
 * Reports that a drained agent's output is in the bucket, so that its fleet may stop the machine.
 * The request is stored, because the master does not repeat a DRAIN that was acknowledged.
 */
import { isAbandoned } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";

/** At the end of each step, after `endDrain`. */
export function settleUploads(state: AgentState, context: StepContext): void {
  const agent = state.agent.get("agent");
  const command = agent?.reportsUploadsAfter;
  if (agent === undefined || command === undefined || state.drain.size > 0) return;
  if ([...state.run.values()].some((run) => !isAbandoned(run))) {
    // A task after the drain means that the master has reactivated the agent.
    state.agent.put({ ...agent, reportsUploadsAfter: undefined });
  } else if (state.run.size === 0 && state.awaitedUploads !== command) {
    state.awaitedUploads = command;
    context.effects.push({ type: "FINISH_UPLOADS", command });
  }
}

/** Ignores the result for an earlier drain, since tasks may have run after it. */
export function uploadsFinished(state: AgentState, command: string): void {
  if (state.agent.get("agent")?.reportsUploadsAfter === command)
    state.uploadedAfter = BigInt(command);
}
