/** Creating and killing runs, and who may. */

import type { Author, Identity } from "../../../api/identity.ts";
import { RUN_DEFAULTS, type RunDefinition } from "../../../protocol/runs.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { containerInfo, tasksOf } from "../../../sdk/run-task.ts";
import { formatCount } from "../../../std/readable.ts";
import { err, ok } from "../../../std/result.ts";
import { uuid } from "../../../std/uuid.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import { authorOf, inTrace, mayChange, saveRefusal } from "../../core/rights.ts";
import { isolationRefusal, needsFor } from "../../core/tenants.ts";
import { idPart, needsOf, runName, secretsOf } from "../launch.ts";
import { announce, stopRun } from "./endings.ts";
import type { CreateRun, RunsKinds, RunsTurn } from "./kinds.ts";
import type { RunRow } from "./rows.ts";
import { findRun } from "./selectors.ts";
import { usageOf } from "./state.ts";

const SUFFIX_LENGTH = 8;

export function createRun(
  turn: RunsTurn,
  caller: Caller,
  { definition, request }: CreateRun,
): RunsKinds["reply"] {
  const { state } = turn;
  const forbidden = runRefusal(caller, definition);
  if (forbidden !== undefined) return err({ status: 403, message: forbidden });
  const earlier = request && state.runOfRequest(caller.value, request.key);
  if (earlier !== undefined) {
    if (earlier.request?.digest === request?.digest) return ok(earlier);
    return err({
      status: 409,
      message:
        "This idempotency key was already used for a run with a different definition; use a new key.",
    });
  }
  const author = inTrace(authorOf(caller), caller.traceparent);
  const run = { ...newRun(turn, author, definition), request };
  const full =
    state.live.refusal(run.owner, usageOf(run)) ?? state.liveRoles.refusal(run.owner, [run.role]);
  if (full !== undefined) return err({ status: 409, message: `${full}.` });
  state.session.revive(run.role);
  state.definitions.put(run.id, definition);
  state.runs.put(run);
  for (let number = 1; number <= run.instances; number++) {
    state.instances.put({
      seq: state.tables.newSeq(),
      runId: run.id,
      number,
      state: "WAITING",
      launches: 0,
    });
  }
  announce(turn, run, { type: "run.created", message: formatCount(run.instances, "instance") });
  const created = { subject: `run ${run.id}`, field: "instances", after: String(run.instances) };
  audit(turn, caller, "CREATE_RUN", [created]);
  return ok(run);
}

export function killRun(turn: RunsTurn, caller: Caller, id: string): RunsKinds["reply"] {
  const found = findRun(turn.state, caller, id);
  if (!found.ok) return found;
  const run = found.value;
  if (!mayChange(caller, run))
    return err({ status: 403, message: `Not authorized to kill the run '${id}'.` });
  if (run.stop || run.endedMs !== undefined) return found;
  stopRun(turn, run, { state: "KILLED", message: `Killed by ${caller.value ?? "an operator"}` });
  audit(turn, caller, "KILL_RUN", [{ subject: `run ${id}`, field: "state", after: "killed" }]);
  return ok(turn.state.run(id));
}

/** A sentence, if the caller may not create this run. */
export function runRefusal(caller: Identity, definition: RunDefinition): string | undefined {
  const { role = RUN_DEFAULTS.role, user } = definition;
  const tasks = () =>
    tasksOf(definition).map((task) => ({ command: { user }, container: containerInfo(task) }));
  return (
    saveRefusal(caller, { role, users: [user], secrets: secretsOf(definition) }) ??
    isolationRefusal(caller, tasks, { isInGroup: "tasks" in definition })
  );
}

function newRun(
  { state, nowMs, random }: RunsTurn,
  author: Author,
  definition: RunDefinition,
): RunRow {
  const { instances = RUN_DEFAULTS.instances, user, timeoutSeconds } = definition;
  const name = runName(definition);
  const needs = needsFor(author, needsOf(definition));
  let id: string;
  do id = `${idPart(name)}-${uuid(random).slice(0, SUFFIX_LENGTH)}`;
  while (state.runs.has(id));
  return {
    seq: state.tables.newSeq(),
    id,
    name,
    role: needs.role,
    user,
    owner: author.value,
    author,
    needs,
    instances,
    tasks: instances * tasksOf(definition).length,
    bytes: utf8Length(JSON.stringify(definition)),
    createdMs: nowMs,
    deadlineMs: timeoutSeconds && nowMs + Math.ceil(timeoutSeconds * 1_000),
  };
}
