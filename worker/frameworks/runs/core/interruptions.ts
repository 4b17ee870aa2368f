/** Signaling and requeueing the instances that are running. Whoever may kill a run may do both. */

import { SIGNAL_MESSAGE, type TaskSignal } from "../../../protocol/tasks/signals.ts";
import { encodeUtf8 } from "../../../protocol/wire/utf8.ts";
import { err, ok } from "../../../std/result.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import { mayChange } from "../../core/rights.ts";
import { killLaunch } from "./endings.ts";
import type { Interruption, RunsKinds, RunsTurn } from "./kinds.ts";
import { isStopping } from "./outlook.ts";
import type { InstanceRow, RunRow } from "./rows.ts";
import { findRun } from "./selectors.ts";
import type { State } from "./state.ts";

export function interrupt(
  turn: RunsTurn,
  caller: Caller,
  command: Interruption,
): RunsKinds["reply"] {
  const { state } = turn;
  const found = findRun(state, caller, command.id);
  if (!found.ok) return found;
  const run = found.value;
  const verb = command.type === "SIGNAL" ? "signal" : "requeue";
  if (!mayChange(caller, run))
    return err({ status: 403, message: `Not authorized to ${verb} the run '${run.id}'.` });
  const conflict = (why: string) =>
    err({ status: 409 as const, message: `Cannot ${verb} run '${run.id}': ${why}.` });
  const { number } = command;
  const instances = runningInstances(state, run, number);
  if (instances.length === 0)
    return conflict(number ? `instance ${number} is not running` : "no instance is running");
  if (command.type === "REQUEUE") {
    if (run.requeue === false) return conflict("it has 'requeue: false'");
    for (const { launch, ...instance } of instances) {
      if (launch === undefined) continue;
      killLaunch(
        state,
        state.instances.put({ ...instance, launch: { ...launch, isRequeued: true } }),
      );
    }
  } else {
    if (state.session.frameworkId === undefined)
      return conflict("the control plane is restarting; try again");
    for (const instance of instances) sendSignal(turn, instance, command.signal);
  }
  const field = number ? `instance ${number}` : "state";
  const after = command.type === "SIGNAL" ? `sent SIG${command.signal}` : "requeued";
  audit(turn, caller, "KILL_RUN", [{ subject: `run ${run.id}`, field, after }]);
  return ok(run);
}

/** Those with a task that has started and can be reached. */
export function runningInstances(
  state: State,
  run: RunRow,
  number: number | undefined,
): readonly InstanceRow[] {
  return state
    .instancesOf(run)
    .filter((it) => it.number === (number ?? it.number) && !isStopping(run, it))
    .filter(({ launch }) => launch?.tasks.some((it) => it.state === "TASK_RUNNING" && !it.sidecar));
}

/** A message is not stored or repeated, so that no task gets a signal twice. */
function sendSignal({ effects }: RunsTurn, { launch }: InstanceRow, signal: TaskSignal): void {
  for (const { id, state, sidecar } of launch?.tasks ?? []) {
    if (launch === undefined || state !== "TASK_RUNNING" || sidecar) continue;
    const data = encodeUtf8(`${SIGNAL_MESSAGE}${signal} ${id}`);
    const message = { agent_id: { value: launch.site.agentId }, executor_id: { value: id }, data };
    effects.push({ type: "CALL", call: { type: "MESSAGE", message } });
  }
}
