/** Decides when a `TestCluster` has nothing left to do. */
import type { MasterState } from "../../worker/core/state/state.ts";
import type { Tasks } from "./tasks.ts";
import type { SimulatedAgent } from "./test-agent.ts";

/** Longer than a scheduler takes to notice a dead stream, subscribe again and reconcile. */
export const CALM_MS = 120_000;

interface Scene {
  readonly master: MasterState;
  readonly agents: Iterable<SimulatedAgent>;
  readonly tasks: Tasks;
  /** The offers from before the faults stopped. Their framework may never have seen them. */
  readonly oldOffers: readonly string[];
}

/** What is still under way, as a clause. A task that runs until it is killed is not. */
export function unfinished({ master, agents, tasks, oldOffers }: Scene): string | undefined {
  const { tables } = master;
  for (const { name, id = "", state, hasLeft, endDrain } of agents) {
    if (hasLeft) continue;
    if (endDrain !== undefined) return `agent ${name} has not been reactivated`;
    if (state === undefined || tables.agent.get(id)?.connection.state !== "CONNECTED")
      return `agent ${name} is not connected`;
    if (state.link.state === "UNREGISTERED") return `agent ${name} has not registered`;
    for (const { taskId, stage } of state.run.values()) {
      if (
        !["RUNNING", "ENDED"].includes(stage.state) &&
        !(stage.state === "ENTRUSTED" && !stage.kill)
      )
        return `task ${taskId} is starting or stopping`;
    }
    for (const { taskId, frameworkId } of state.update.values()) {
      if (tables.framework.get(frameworkId)?.connection.state === "CONNECTED")
        return `a status update of task ${taskId} has not been acknowledged`;
    }
  }
  for (const { record, plan } of tasks.running)
    if (plan.runMs !== undefined) return `task ${record.id} has not exited yet`;
  if (master.settings.offerTimeoutMs !== undefined && oldOffers.some((id) => tables.offer.get(id)))
    return "a framework has neither accepted nor declined an offer";
  return undefined;
}
