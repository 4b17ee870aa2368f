/** Waits for a drain. The master runs the drain, so it goes on when the wait has ended. */

import { shortId } from "../../protocol/ids.ts";
import { batchWorkOf } from "../../protocol/runs/run-tasks.ts";
import { formatCount, lastOf } from "../../std/readable.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { type Context, fail } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { stuckDrainAdvice } from "../views/agent.ts";

const POLL_MS = 500;
export const TASKS_LISTED = 1_000;

interface AwaitedDrain {
  readonly id: string;
  /** Such as "agent node1 (S1)". */
  readonly label: string;
  /** The drain ends by removing the agent. */
  readonly marksGone: boolean;
  readonly untilMs: number;
}

/** False if the signal or `untilMs` came first. Fails if the drain can no longer finish. */
export async function awaitDrained(context: Context, drain: AwaitedDrain): Promise<boolean> {
  const { operator, signal } = context;
  const { clock } = operator;
  for (
    let said = "";
    ;
    await sleep(clock, Math.min(POLL_MS, drain.untilMs - clock.now()), signal)
  ) {
    const line = await progressOf(operator, drain);
    if (line === undefined) return true;
    if (line !== said) context.onProgress?.(line);
    said = line;
    if (signal?.aborted || clock.now() >= drain.untilMs) break;
  }
  context.onWarning?.(
    `stopped waiting, but the drain continues; see: rimrock agent show ${shortId(drain.id)}`,
  );
  return false;
}

/** Undefined once the agent is drained. */
async function progressOf(
  operator: Operator,
  { id, label, marksGone }: AwaitedDrain,
): Promise<string | undefined> {
  const fields = ["hostname", "state", "service", "drain", "tasks"] as const;
  const page = await operator.records.search("agents", { id, fields }).catch((error: unknown) => {
    if (SchedulerError.is(error) && error.retryable) return undefined;
    throw error;
  });
  if (page === undefined) return "The cluster is not responding; retrying.";
  const [agent] = page.agents;
  if (agent?.service === "DRAINED" || (agent?.state === "GONE" && marksGone)) return undefined;
  if (agent === undefined || agent.state === "GONE" || agent.state === "REMOVED")
    fail(
      `${label} was removed during the wait; to see which services wait for it or its data, run: rimrock status`,
    );
  const { hostname, state, service, drain, tasks } = agent;
  if (service !== "DRAINING") fail(`the drain of ${label} was canceled`);
  // The master waits a while before it reports this, so a short disconnection does not get here.
  if (state === "UNREACHABLE") fail(stuckDrainAdvice({ id, hostname }));
  const batch = drain?.moving_until && (await batchWorkOn(operator, id));
  const waiting = batch ? `waiting until ${drain?.moving_until} for ${batch}` : "moving services";
  const phase = drain?.moving_until ? waiting : "stopping tasks";
  return `${hostname}: ${phase}, ${formatCount(tasks, "task")} left`;
}

/** The jobs and runs that a drain waits for, such as "run a-1f, job b". Empty if none is known. */
export async function batchWorkOn(operator: Operator, agent: string): Promise<string> {
  const search = {
    agent,
    state: ["live"],
    fields: ["id", "name", "framework"],
    limit: TASKS_LISTED,
  } as const;
  const { tasks } = await operator.records.search("tasks", search).catch((error: unknown) => {
    // The drain is under way, and does not depend on this detail.
    if (SchedulerError.is(error)) return { tasks: [] };
    throw error;
  });
  return lastOf([...new Set(tasks.flatMap((task) => batchWorkOf(task) ?? []))], 5);
}
