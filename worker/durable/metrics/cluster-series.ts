/** The series that count the cluster's rows. Rows that the caller may not see count too. */

import { type Exposition, gauge } from "../../api/metrics/exposition.ts";
import type { TaskTally } from "../../core/metrics/frameworks.ts";
import { agentStanding } from "../../core/records/agent.ts";
import { increment } from "../../core/state/counters.ts";
import { agentStates } from "../../protocol/records/records.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import type { Reading } from "../reads.ts";

const build = gauge("build_info", "The commit that the master was built from.");
const started = gauge("master_start_time_seconds", "When the master last loaded its state.");
const agents = gauge("agents", "Agents known to the master, by state.");
const frameworks = gauge("frameworks", "Frameworks that have not been removed.");
const tasks = gauge("tasks", "Active tasks, by state.");
const offers = gauge(
  "offers",
  "Resource offers that frameworks have not accepted or declined yet.",
);
const operations = gauge(
  "operations",
  "Reservation and volume operations that are unfinished or unacknowledged.",
);
const offerAge = gauge(
  "oldest_offer_age_seconds",
  "Age of the oldest outstanding resource offer, or 0 if there is none.",
);
const launchAge = gauge(
  "oldest_launch_age_seconds",
  "Age of the oldest task that is still staging or starting, or 0 if there is none.",
);

export const LIVE_STATES = [
  "TASK_STAGING",
  "TASK_STARTING",
  "TASK_RUNNING",
  "TASK_KILLING",
  "TASK_UNREACHABLE",
] as const;

/** TASK_RUNNING becomes `running`. */
export function stateLabel(state: mesos.TaskState): string {
  return state.replace("TASK_", "").toLowerCase();
}

/** Captures the rows before its first pause. Adds the tasks to `tally`. */
export function* addClusterSeries(
  into: Exposition,
  { state, nowMs }: Reading,
  tally: TaskTally,
): Generator<undefined, void> {
  const { agent, framework, task, offer, operation } = state.tables;
  const [agentRows, taskRows] = [agent.rows(), task.rows()];
  const [oldestOffer] = offer.values();
  const connected = framework.rows().filter((row) => row.connection.state === "CONNECTED").length;
  into.add(build, 1, { revision: state.settings.build?.gitSha ?? "unknown" });
  into.add(started, state.startedMs / 1_000);
  into.add(frameworks, connected, { state: "connected" });
  into.add(frameworks, framework.size - connected, { state: "disconnected" });
  into.add(offers, offer.size);
  into.add(offerAge, (nowMs - (oldestOffer?.createdMs ?? nowMs)) / 1_000);
  into.add(operations, operation.size);

  const byState = new Map<string, number>();
  let launchedMs = nowMs;
  yield* eachInSteps(agentRows, (row) => increment(byState, agentStanding(row).state));
  yield* eachInSteps(taskRows, (row) => {
    tally.add(row);
    increment(byState, row.state);
    if (row.state === "TASK_STAGING" || row.state === "TASK_STARTING")
      launchedMs = Math.min(launchedMs, row.launchedMs ?? nowMs);
  });
  for (const name of agentStates.filter((each) => each !== "GONE" && each !== "REMOVED"))
    into.add(agents, byState.get(name) ?? 0, { state: name.toLowerCase() });
  for (const name of LIVE_STATES)
    into.add(tasks, byState.get(name) ?? 0, { state: stateLabel(name) });
  into.add(launchAge, (nowMs - launchedMs) / 1_000);
}
