/** Adds the commands that callers give to the audit log, whichever API they came through. */

import type { AuditedChange } from "../../../protocol/records/records.ts";
import type { WorkloadCall } from "../../../protocol/records/workload-calls.ts";
import { shownCountOf } from "../../../protocol/services/run-spec.ts";
import { unreachable } from "../../../std/assert.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import type { Accepted, ChangeRequest, Command, Reply } from "./commands.ts";
import { execute } from "./execute.ts";
import type { Definition } from "./rows.ts";
import { affectedIds } from "./selectors.ts";
import type { State } from "./state.ts";
import type { Turn } from "./turn.ts";

interface Sides {
  readonly id: string;
  readonly before: Definition | undefined;
  readonly after: Definition | undefined;
}

type Entry = readonly [call: WorkloadCall, changes: readonly AuditedChange[]];

export function executeAudited(turn: Turn, caller: Caller, command: Command): Reply {
  const { state } = turn;
  const earlier = touchedIds(state, command).map((id) => ({ id, before: state.services.get(id) }));
  const reply = execute(turn, caller, command);
  if (!reply.ok) return reply;
  const sides = earlier
    .map((each) => ({ ...each, after: state.services.get(each.id) }))
    .filter(({ before, after }) => before?.version !== after?.version);
  const entry = entryOf(command, reply.value, sides);
  if (entry !== undefined && entry[1].length > 0) audit(turn, caller, ...entry);
  return reply;
}

function touchedIds(state: State, command: Command): readonly string[] {
  if (command.type === "CHANGE")
    return [...command.change.removedSpecs, ...command.change.specs.map(({ id }) => id)];
  const deployment = command.type === "CANCEL" && state.deployments.get(command.deploymentId);
  return deployment ? affectedIds(deployment) : [];
}

function entryOf(command: Command, done: Accepted, sides: readonly Sides[]): Entry | undefined {
  const changes = sides.flatMap(differences);
  switch (command.type) {
    case "CHANGE": {
      const removed = new Set(command.change.removedGroups);
      const groups = (done.deployment?.groupIds ?? []).map((id) =>
        action(`group ${id}`, removed.has(id) ? "deleted" : "saved"),
      );
      return [callOf(command, sides), [...changes, ...groups]];
    }
    case "CANCEL": {
      const outcome = command.rollBack ? "rolled back" : "cancelled";
      const first = action(`deployment ${command.deploymentId}`, outcome);
      return ["CANCEL_DEPLOYMENT", [first, ...changes]];
    }
    case "START_BACKUP_TASK":
      return [command.type, [action(`service ${command.work.serviceId}`, command.work.action)]];
    case "START_ONE_OFF":
      return [command.type, [action(`service ${command.serviceId}`, `ran ${command.spec.id}`)]];
    case "PROMOTE":
      return ["PROMOTE_DEPLOYMENT", [action(`deployment ${command.deploymentId}`, "promoted")]];
    case "KILL": {
      const ids = [...(done.killed ?? []), ...(done.killedStrays ?? [])].map(({ id }) => id);
      const outcome = command.wipe ? (command.keepsVolumes ? "detached" : "wiped") : "killed";
      return ["KILL_INSTANCES", ids.map((id) => action(`instance ${id}`, outcome))];
    }
    case "CREATE_VOLUMES":
      return [
        "CREATE_SERVICE_VOLUMES",
        [action(`service ${command.serviceId}`, `volumes created on ${command.hostname}`)],
      ];
    case "START_RENAME": {
      const outcome = `created to rename ${command.source.id}`;
      const created = (done.volumeKeys ?? []).map((key) => action(`volumes ${key}`, outcome));
      return ["CREATE_SERVICE_VOLUMES", created];
    }
    case "ATTACH_VOLUMES":
      if (command.onlyPauses)
        return [
          "KILL_INSTANCES",
          (done.killed ?? []).map(({ id }) => action(`instance ${id}`, "paused")),
        ];
      return ["ATTACH_SERVICE_VOLUMES", [action(`volumes ${command.key}`, "attached")]];
    case "TRANSFER":
      return ["TRANSFER_SERVICES", [action(`services ${command.id}`, `given to ${command.owner}`)]];
    case "RESET_DELAY":
      return ["RESET_SERVICE_DELAY", [action(`service ${command.serviceId}`, "delay reset")]];
    // A demand is a measurement, which may arrive every second.
    case "PUSH_DEMAND":
    case "REPORT_PEER":
    case "REPORT_TRAFFIC":
    case "REMARK":
      return undefined;
    default:
      return unreachable(command);
  }
}

function callOf(
  { change, isRollBack, restart }: ChangeRequest,
  sides: readonly Sides[],
): WorkloadCall {
  if (isRollBack) return "ROLL_BACK_SERVICE";
  if (restart?.length) return "RESTART_SERVICE";
  const removes = change.removedSpecs.length + change.removedGroups.length > 0;
  if (removes && change.specs.length === 0) return "DELETE_SERVICE";
  const isScaled = ({ before, after }: Sides): boolean =>
    before?.lastConfigChangeAt === after?.lastConfigChangeAt;
  return sides.length > 0 && sides.every(isScaled) ? "SCALE_SERVICE" : "DEPLOY_SERVICE";
}

function differences({ id, before, after }: Sides): readonly AuditedChange[] {
  const subject = `service ${id}`;
  const [was, is] = [before, after].map((each) => each && String(shownCountOf(each.spec)));
  const version = { subject, field: "version", before: before?.version, after: after?.version };
  return was === is
    ? [version]
    : [version, { subject, field: "instances", before: was, after: is }];
}

function action(subject: string, after: string): AuditedChange {
  return { subject, field: "state", after };
}
