/** Who may define backups, and checks of the tasks that callers ask for. */

import { isAuthorized } from "../../../../api/authorizer.ts";
import { type Identity, isTenant } from "../../../../api/identity.ts";
import { serviceOfSeries } from "../../../../protocol/services/backups.ts";
import { instancesOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { forbidden, hostPathProblem } from "../../../../protocol/tasks/isolation.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import { mayChange, saveRefusal } from "../../../core/rights.ts";
import { nextAuthor } from "../../../core/tenants.ts";
import { backupSecretsOf } from "../../model/backup.ts";
import type { Reply } from "../commands.ts";
import { type BackupWork, isActive } from "../rows/backups.ts";
import type { Definition } from "../rows.ts";
import { findService, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { hasNewRepository } from "./schedule.ts";
import { membersOf, readySourceOf, sourceOf } from "./source.ts";
import { activeBackup, addTask, backupTasksOf } from "./tasks.ts";

const ACTIVE_TASKS_MAX = 8;

/** A message, if the definition's backup would do more than the caller may. */
export function backupRefusal(state: State, caller: Identity, spec: RunSpec): string | undefined {
  const { backup } = spec.rimrock;
  const before = state.services.get(spec.id);
  const isStopped = instancesOf(spec) === 0 && isSameJson(backup, before?.spec.rimrock.backup);
  return isStopped ? undefined : accessRefusal(state, caller, spec);
}

function accessRefusal(state: State, caller: Identity, spec: RunSpec): string | undefined {
  const { backup } = spec.rimrock;
  if (backup === undefined) return undefined;
  const before = state.services.get(spec.id);
  const { repository: path, command } = backup;
  const { owner, user = "" } = ownedOf({ spec, owner: before ? before.owner : caller.value });
  if (!isAuthorized(caller, { type: "ACCESS_SANDBOX", owner, user }))
    return `Not authorized to back up ${spec.id}; that needs the same permission as 'rimrock volume download'.`;
  if (command && !isAuthorized(caller, { type: "LAUNCH_NESTED_CONTAINER_SESSION", owner, user }))
    return `Not authorized to run the backup command of ${spec.id}; it needs the same permission as 'rimrock exec'.`;
  if (path.startsWith("/")) {
    const strict = isTenant(nextAuthor(caller, before?.author)) && caller.strict;
    const problem = strict && hostPathProblem(strict, { path, readOnly: false, isDocker: false });
    if (problem) return `${spec.id}: ${forbidden(problem)}.`;
    if (!strict && !isAuthorized(caller, { type: "RUN_TASK", user: "" }))
      return `Not authorized to back up ${spec.id} to a path, which the agent's own user writes; use S3.`;
  }
  return saveRefusal(caller, { role: spec.role, users: [], secrets: backupSecretsOf(spec) });
}

/**
 * The service whose repository and secrets lead to the series `from`: the one that writes the
 * series if it still does, or else `service`. The caller must be allowed to define those backups.
 */
function readerOf(
  state: State,
  caller: Identity,
  service: Definition,
  from: string,
): Result<Definition, string> {
  const id = serviceOfSeries(from);
  const origin = state.services.get(id);
  if (origin && !(findService(state, caller, id) && mayChange(caller, ownedOf(origin))))
    return err(`Not authorized to use the backups of '${id}'.`);
  const reader = origin?.spec.rimrock.backup ? origin : service;
  const refusal = accessRefusal(state, caller, reader.spec);
  return refusal ? err(refusal) : ok(reader);
}

/** The API has checked the volumes of a restore. */
export function requestBackupTask(turn: Turn, caller: Identity, work: BackupWork): Reply {
  const { state } = turn;
  const { serviceId: id, action, member } = work;
  const conflict = (reason: string): Reply => err({ code: "VOLUME_CONFLICT", reason });
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  if (!mayChange(caller, ownedOf(service)))
    return err({ code: "FORBIDDEN", reason: `Not authorized to use the backups of '${id}'.` });
  const reader = work.from ? readerOf(state, caller, service, work.from) : ok(service);
  if (!reader.ok) return err({ code: "FORBIDDEN", reason: reader.error });
  if (!reader.value.spec.rimrock.backup)
    return conflict(`Service '${id}' has no backups. Add rimrock.backup to its definition.`);
  const members = membersOf(service);
  if (!members.includes(member))
    return conflict(
      members.includes(undefined)
        ? `Service '${id}' has no members with volumes of their own. Omit --member.`
        : `Service '${id}' is a set of ${members.length}. Specify --member N, counting from 0.`,
    );
  const tasks = backupTasksOf(state, id).filter(isActive);
  if (tasks.length >= members.length + ACTIVE_TASKS_MAX)
    return conflict(`Service '${id}' already has ${tasks.length} backup tasks. Try again later.`);
  const source = (action === "backup" ? readySourceOf : sourceOf)(state, service.spec, member);
  if (action === "backup" && !source.ok)
    return conflict(`Cannot back up '${id}': ${source.error}.`);
  const mayCreate = action === "backup" && (work.mayCreate || hasNewRepository(state, service));
  // It could prune the chosen backup, or hang on the broken service while the restore waits.
  const running = activeBackup(
    tasks.filter((it) => it.state === "running"),
    member,
  );
  if (action === "restore" && running) state.session.ledger.kill(running.id);
  // One that has begun may lack the caller's latest data.
  const pending = tasks.filter(
    (it) =>
      it.action === action &&
      it.mayCreate === mayCreate &&
      it.acceptsShrink === work.acceptsShrink &&
      it.state === "pending",
  );
  const agentId = work.agentId ?? (source.ok ? source.value.agentId : undefined);
  const optionsOf = work.from && reader.value.id;
  return ok({
    backupTask:
      activeBackup(pending, member) ??
      addTask(turn, service, { ...work, agentId, mayCreate, optionsOf }),
  });
}
