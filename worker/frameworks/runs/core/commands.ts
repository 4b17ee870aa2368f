/** Creating and killing runs, and who may. */

import type { Author, Identity } from "../../../api/identity.ts";
import { RUN_DEFAULTS, type RunDefinition } from "../../../protocol/runs.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { tasksOf } from "../../../sdk/run-task.ts";
import { formatBytes, formatCount } from "../../../std/readable.ts";
import { err, ok } from "../../../std/result.ts";
import { uuid } from "../../../std/uuid.ts";
import type { Caller } from "../../core/contract.ts";
import { authorOf, inTrace, mayChange, saveRefusal } from "../../core/rights.ts";
import { idPart, needsOf, runName, secretsOf } from "../launch.ts";
import { announce, stopRun } from "./endings.ts";
import type { CreateRun, RunsKinds, RunsTurn } from "./kinds.ts";
import type { RunRow } from "./rows.ts";
import { findRun } from "./selectors.ts";
import type { State } from "./state.ts";

/** What may wait or run at one time. */
export const LIVE_MAX = { runs: 2_000, tasks: 20_000, bytes: 256 * 1024 ** 2, roles: 100 };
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
      message: "This key has created a run with another definition; use a new key.",
    });
  }
  const author = inTrace(authorOf(caller), caller.traceparent);
  const run = { ...newRun(turn, author, definition), request };
  const limit = exceededLimit(state, run);
  if (limit !== undefined) {
    const message = `A cluster's live runs are limited to ${limit}; wait for some to end, or kill them.`;
    return err({ status: 409, message });
  }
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
  return ok(run);
}

export function killRun(turn: RunsTurn, caller: Identity, id: string): RunsKinds["reply"] {
  const found = findRun(turn.state, caller, id);
  if (!found.ok) return found;
  const run = found.value;
  if (!mayChange(caller, run))
    return err({ status: 403, message: `Not authorized to kill the run '${id}'.` });
  if (run.stop || run.endedMs !== undefined) return found;
  stopRun(turn, run, { state: "KILLED", message: `Killed by ${caller.value ?? "an operator"}` });
  return ok(turn.state.run(id));
}

/** A sentence, if the caller may not create this run. */
export function runRefusal(caller: Identity, definition: RunDefinition): string | undefined {
  const { role = RUN_DEFAULTS.role, user } = definition;
  return saveRefusal(caller, { role, users: [user], secrets: secretsOf(definition) });
}

function newRun(
  { state, nowMs, random }: RunsTurn,
  author: Author,
  definition: RunDefinition,
): RunRow {
  const { instances = RUN_DEFAULTS.instances, user, timeoutSeconds } = definition;
  const name = runName(definition);
  const needs = needsOf(definition);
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

function exceededLimit({ live, roles }: State, run: RunRow): string | undefined {
  if (live.runs >= LIVE_MAX.runs) return formatCount(LIVE_MAX.runs, "run");
  if (live.tasks + run.tasks > LIVE_MAX.tasks) return formatCount(LIVE_MAX.tasks, "task");
  if (live.bytes + run.bytes > LIVE_MAX.bytes) return formatBytes(LIVE_MAX.bytes);
  if (roles.size >= LIVE_MAX.roles && !roles.has(run.role)) return `${LIVE_MAX.roles} roles`;
  return undefined;
}
