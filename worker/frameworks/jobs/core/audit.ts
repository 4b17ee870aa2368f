/** Adds the commands that callers give to the audit log, whichever API they came through. */

import type { AuditedChange } from "../../../protocol/records/records.ts";
import type { WorkloadCall } from "../../../protocol/records/workload-calls.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import { obey } from "./commands.ts";
import type { JobCommand, JobsKinds, JobsTurn, Save } from "./kinds.ts";
import type { JobRow } from "./rows.ts";

const ON_RUNS = {
  RUN: ["RUN_JOB", "started"],
  KILL: ["KILL_JOB_RUNS", "killed"],
  RESTART: ["RETRY_JOB_RUN", "retried"],
  MARK_SUCCESS: ["MARK_JOB_SUCCESS", "marked as a success"],
} as const satisfies Record<Exclude<JobCommand["type"], "DELETE" | "PAUSE">, unknown>;

export function obeyAudited(
  turn: JobsTurn,
  caller: Caller,
  command: JobsKinds["command"],
): JobsKinds["reply"] {
  // A task's reports about itself are not changes by a person.
  if ("taskId" in command) return obey(turn, caller, command);
  if (command.type === "SAVE") return saveAudited(turn, caller, [command]);
  if (command.type === "SAVE_ALL") return saveAudited(turn, caller, command.saves);
  const reply = obey(turn, caller, command);
  if (!reply.ok) return reply;
  const subject = `job ${command.name}`;
  const log = (call: WorkloadCall, after: string): void =>
    audit(turn, caller, call, [{ subject, field: "state", after }]);
  if (command.type === "DELETE") log("DELETE_JOB", "deleted");
  else if (command.type === "PAUSE" && command.paused) log("PAUSE_JOB", "paused");
  else if (command.type === "PAUSE") log("RESUME_JOB", "resumed");
  else {
    const [call, after] = ON_RUNS[command.type];
    const times = reply.value.runs.map(({ dueMs }) => new Date(dueMs).toISOString());
    const changes = times.map((time) => ({
      subject: `${subject} run ${time}`,
      field: "state",
      after,
    }));
    if (changes.length > 0) audit(turn, caller, call, changes);
    else log(call, after);
  }
  return reply;
}

function saveAudited(
  turn: JobsTurn,
  caller: Caller,
  saves: readonly Omit<Save, "type">[],
): JobsKinds["reply"] {
  const { state } = turn;
  const earlier = saves.map(({ job }) => state.jobs.get(job.name));
  const firstEffect = turn.effects.length;
  const reply = obey(turn, caller, { type: "SAVE_ALL", saves });
  if (!reply.ok) return reply;
  const saved = new Set(
    turn.effects
      .slice(firstEffect)
      .flatMap((it) =>
        it.type === "ANNOUNCE" && it.announcement.type === "job.saved" ? it.announcement.id : [],
      ),
  );
  const changes = saves.flatMap(({ job: { name } }, at) =>
    differences(earlier[at], state.job(name), { isSaved: saved.has(name) }),
  );
  if (changes.length > 0) audit(turn, caller, "SAVE_JOB", changes);
  return reply;
}

function differences(
  before: JobRow | undefined,
  after: JobRow,
  { isSaved }: { readonly isSaved: boolean },
): readonly AuditedChange[] {
  const actions = [
    isSaved && (before ? "changed" : "created"),
    !before?.paused !== !after.paused && (after.paused ? "paused" : "resumed"),
  ];
  const subject = `job ${after.name}`;
  return actions.flatMap((action) => (action ? { subject, field: "state", after: action } : []));
}
