/** Instances that stay exited, because `rimrock.restart` does not start them again. */

import { KNOWN } from "../../../../protocol/known-messages.ts";
import { commandExitCode, explainsExit } from "../../../../protocol/tasks/exit-code.ts";
import { defined } from "../../../../std/assert.ts";
import { mayExit } from "../../model/lifecycle.ts";
import { removeInstance } from "../lifecycle/instances.ts";
import type { Definition, Exit, InstanceRow, TargetRow, Task } from "../rows.ts";
import { definitionAt, definitionOf, instancesOfService } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";

/** What changes in an instance whose task has ended without being stopped. */
export function afterExit(
  state: State,
  instance: InstanceRow,
  { id: taskId, state: end, message = "", restart: offline, changedMs, startedMs }: Task,
): Pick<InstanceRow, "exit" | "restarts"> {
  const { spec } = definitionOf(state, instance);
  if (!mayExit(spec)) return {};
  const { restart, maxRestarts } = spec.rimrock;
  if (restart === "on-failure" && message.includes(KNOWN.takenBack)) return {};
  const restarts = (instance.restarts ?? 0) + (offline?.count ?? 0);
  if (restart === "on-failure" && end !== "TASK_FINISHED" && restarts < (maxRestarts ?? Infinity))
    return maxRestarts === undefined ? {} : { restarts: restarts + 1 };
  const { hostname } = defined(instance.site, "a launch has a site");
  const ranMs = changedMs - (startedMs ?? changedMs);
  return { exit: { taskId, state: end, message, hostname, ranMs } };
}

/** Each new version starts the exited instances again. Returns the target's next `provedExit`. */
export function clearExits(turn: Turn, target: TargetRow): Exit | undefined {
  const { id, version, provedVersion = version, provedExit } = target;
  const mayHaveExits = mayExit(definitionAt(turn.state, id, version).spec);
  const instances = mayHaveExits ? instancesOfService(turn.state, id) : [];
  for (const instance of instances) if (instance.exit) removeInstance(turn, instance);
  if (version !== provedVersion || (mayHaveExits && instances.length === 0)) return provedExit;
  const exit = instances.every((it) => it.exit) ? instances[0]?.exit : undefined;
  // A target may be aimed twice before it is stored.
  if (exit !== provedExit) turn.state.targets.put({ ...target, provedExit: exit });
  return exit;
}

export function exitsOf(state: State, { id, spec }: Definition): readonly Exit[] {
  return mayExit(spec) ? instancesOfService(state, id).flatMap(({ exit }) => exit ?? []) : [];
}

export function isFailure({ state }: Exit): boolean {
  return state !== "TASK_FINISHED";
}

export function exitCodeOf(exit: Exit): number | undefined {
  return isFailure(exit) ? commandExitCode(exit.message) : 0;
}

export function exitText(id: string, exit: Exit): string {
  const { hostname, message, state } = exit;
  const code = exitCodeOf(exit);
  const cause = code === undefined || explainsExit(message) ? message || state : "";
  const text = `Exited${code === undefined ? "" : ` with code ${code}`} on ${hostname}`;
  const advice = isFailure(exit) ? ` See: rimrock service logs ${id}` : "";
  return `${text}${cause && `: ${cause.replace(/\.$/, "")}`}.${advice}`;
}
