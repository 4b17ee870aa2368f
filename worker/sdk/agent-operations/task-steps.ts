/** What the plan of a retirement says about the agent's tasks and their output. */

import { DRAIN_DEADLINE_SECONDS } from "../../protocol/limits.ts";
import { batchWorkOf } from "../../protocol/runs/run-tasks.ts";
import { HOUR_MS, MINUTE_MS } from "../../std/periods.ts";
import { lastOf } from "../../std/readable.ts";
import type { Operator } from "../operator.ts";
import { TASKS_LISTED } from "./drain.ts";
import type { FoundAgent } from "./find.ts";

const RUNNING_NAMED = 50;
const FINISHED_NAMED = 5;

export async function taskStepsOf(
  { records }: Operator,
  { id: agent, drain }: FoundAgent,
  deadlineMs: number | undefined,
): Promise<readonly string[]> {
  const search = { agent, fields: ["id", "name", "framework"], sort: "-since" } as const;
  const namesOf = async (state: "live" | "ended", count: number): Promise<string> => {
    const page = await records.search("tasks", { ...search, state: [state], limit: TASKS_LISTED });
    const newestFirst = new Set(page.tasks.flatMap((task) => batchWorkOf(task) ?? []));
    return lastOf([...newestFirst].reverse(), count);
  };
  const running = await namesOf("live", RUNNING_NAMED);
  const finished = await namesOf("ended", FINISHED_NAMED);
  return [
    waitStepOf(drain, deadlineMs),
    running
      ? `Stop the remaining tasks, including these if they still run: ${running}. They start again from the beginning, unless they have "requeue: false".`
      : "Stop the remaining tasks.",
    `Give up the logs and sandbox files of all tasks that ran here${finished && `, including ${finished}`}. ` +
      'Save what you need first, with "rimrock logs" and "rimrock runs get". ' +
      (running && "To save the results of work that still runs, drain the agent first. ") +
      "An output bucket, if the cluster has one, keeps only the end of each log.",
  ];
}

function waitStepOf(drain: FoundAgent["drain"], deadlineMs: number | undefined): string {
  if (drain && !drain.moving_until) return "Finish the drain, which no longer waits for any task.";
  const limit =
    drain && deadlineMs === undefined
      ? `until ${drain.moving_until} (the deadline of the current drain)`
      : `up to ${exactSpan(deadlineMs ?? DRAIN_DEADLINE_SECONDS * 1_000)} (the deadline)`;
  return `Wait ${limit} for jobs and runs to finish, and for services to move.`;
}

/** `formatSpan` rounds, and would promise 3 h for 150 min. */
function exactSpan(ms: number): string {
  if (ms === 0 || ms % MINUTE_MS !== 0) return `${ms / 1_000} s`;
  return ms % HOUR_MS === 0 ? `${ms / HOUR_MS} h` : `${ms / MINUTE_MS} min`;
}
