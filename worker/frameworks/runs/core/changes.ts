/** Holding, releasing and changing a run that has not ended. */

import type { RunDefinition, RunUpdate } from "../../../protocol/runs/runs.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { err, ok } from "../../../std/result.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import { mayChange } from "../../core/rights.ts";
import { runProblems } from "../definition.ts";
import { runRefusal } from "./commands.ts";
import type { RunsKinds, RunsTurn, UpdateRun } from "./kinds.ts";
import { holderOf, startAtMsOf } from "./rows.ts";
import { findRun } from "./selectors.ts";

export function updateRun(
  turn: RunsTurn,
  caller: Caller,
  { id, changes }: UpdateRun,
): RunsKinds["reply"] {
  const { state, nowMs } = turn;
  const found = findRun(state, caller, id);
  if (!found.ok) return found;
  const before = found.value;
  const stored = state.definitionOf(before);
  const given = Object.entries(withoutUndefined({ ...changes }));
  // Whoever may kill a run may hold it. Anything else needs the right to create it.
  const isHold = given.length === 1 && changes.hold === true;
  const forbidden = mayChange(caller, before)
    ? !isHold && runRefusal(caller, stored)
    : `Not authorized to change the run '${before.id}'.`;
  if (forbidden) return err({ status: 403, message: forbidden });
  const refuse = (status: 400 | 409, why: string) =>
    err({ status, message: `Cannot change run '${before.id}': ${why}.` });
  if (given.length === 0) return refuse(400, "the update has no fields");
  if (before.stop || before.endedMs !== undefined)
    return refuse(409, "it has ended or is stopping");
  const { WAITING, RUNNING } = state.countsOf(before);
  if (changes.timeLimitSeconds !== undefined && RUNNING > 0)
    return refuse(409, "the time limit cannot change while an instance is running");
  if (changes.startAt !== undefined && WAITING === 0)
    return refuse(409, "it has no waiting instance, so it is too late for a start time");
  const definition = changed(stored, changes);
  for (const [path, problem] of runProblems(definition))
    return refuse(400, `${path.slice(1)} ${problem}`.trim());
  const bytes = utf8Length(JSON.stringify(definition));
  const full =
    !isHold &&
    bytes > before.bytes &&
    state.live.refusal(holderOf(before), { runBytes: bytes - before.bytes });
  if (full) return refuse(409, full);
  const { name = before.name, hold, priority, parallel, timeLimitSeconds, labels } = definition;
  const taken = RUNNING + state.delayed.get(before.id).size;
  const run = state.runs.put({
    ...before,
    ...{ name, hold, priority, parallel, timeLimitSeconds, labels, bytes },
    startAtMs: startAtMsOf(definition, nowMs),
    surplus: parallel !== undefined && taken > parallel ? taken - parallel : undefined,
  });
  state.definitions.put(run.id, definition);
  state.session.revive(run.role);
  const entries = given.map(([field, value]) => ({
    subject: `run ${run.id}`,
    field,
    after: field === "labels" ? "changed" : String(value ?? "none"),
  }));
  audit(turn, caller, "UPDATE_RUN", entries);
  return ok(run);
}

function changed(definition: RunDefinition, changes: RunUpdate): RunDefinition {
  const pick = <Value>(given: Value | null | undefined, old: Value | undefined) =>
    given === undefined ? old : (given ?? undefined);
  const labels = Object.entries({ ...definition.labels, ...changes.labels }).filter(
    ([name]) => changes.labels?.[name] !== "",
  );
  return withoutUndefined({
    ...definition,
    name: pick(changes.name, definition.name),
    hold: pick(changes.hold, definition.hold) || undefined,
    startAt: pick(changes.startAt, definition.startAt),
    priority: pick(changes.priority, definition.priority),
    parallel: pick(changes.parallel, definition.parallel),
    timeLimitSeconds: pick(changes.timeLimitSeconds, definition.timeLimitSeconds),
    labels: labels.length > 0 ? Object.fromEntries(labels) : undefined,
  });
}

/** Lets the runs whose start time has come ask for offers. */
export function endDeferrals({ state, nowMs }: RunsTurn): void {
  for (;;) {
    const run = state.runs.get(state.startTimes.takeDue(nowMs) ?? "");
    if (run === undefined) return;
    state.runs.put({ ...run, startAtMs: undefined });
    state.session.revive(run.role);
  }
}
