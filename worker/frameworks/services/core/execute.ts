/** Carries out commands. A refused command has changed nothing. */

import type { Identity } from "../../../api/identity.ts";
import { instancesOf } from "../../../protocol/services/run-spec.ts";
import { unreachable } from "../../../std/assert.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import type { Caller } from "../../core/contract.ts";
import { authorOf, mayChange, mayWrite, type Owned } from "../../core/rights.ts";
import { requestBackupTask } from "./backups/requests.ts";
import type { Command, Reply } from "./commands.ts";
import {
  deadlineOf,
  draftDeployment,
  endDeployment,
  startDeployment,
} from "./deploying/deployments.ts";
import { startOneOff } from "./deploying/one-offs.ts";
import { planChange } from "./deploying/plan.ts";
import { undoDeployment } from "./deploying/roll-back.ts";
import { reportSaved, savePlan } from "./deploying/save.ts";
import { transfer } from "./deploying/transfer.ts";
import type { CommandError } from "./errors.ts";
import { findOrphanedTask, findStandalone, ownedOfStray } from "./facts/copies.ts";
import { holdUntilMs } from "./facts/writers.ts";
import { decommission, retire, stopInstance } from "./lifecycle/instances.ts";
import type { Remark } from "./notices.ts";
import { reportPeer } from "./placing/peers.ts";
import type { DeploymentRow } from "./rows.ts";
import {
  definitionAt,
  definitionOf,
  findService,
  ownedOf,
  pendingTargets,
  rowsOf,
  seesScopes,
  targetOf,
} from "./selectors.ts";
import { reportTraffic } from "./traffic.ts";
import { notify, type Turn } from "./turn.ts";
import { killOrphanedTask } from "./volume-store/orphaned-tasks.ts";
import { destroyCopy, noteAbsent } from "./volume-store/transitions.ts";
import { isExternal } from "./volumes/last-use.ts";
import { detach } from "./volumes/own.ts";
import { startRename } from "./volumes/rename.ts";
import { replaceLostVolumes, volumesLeftBy } from "./volumes/shared.ts";
import { attachVolumes, createVolumes, IS_HELD } from "./volumes/volume-commands.ts";

const FORBIDDEN = err<CommandError>({
  code: "FORBIDDEN",
  reason: "Not authorized to change some of the services that this request affects.",
});

type Of<Type> = Extract<Command, { readonly type: Type }>;

export function execute(turn: Turn, caller: Caller, command: Command): Reply {
  switch (command.type) {
    case "CHANGE":
      return change(turn, caller, command);
    case "CANCEL":
      return cancel(turn, caller, command);
    case "PROMOTE":
      return promote(turn, caller, command.deploymentId);
    case "KILL":
      return kill(turn, caller, command);
    case "CREATE_VOLUMES":
      return createVolumes(turn, caller, command);
    case "ATTACH_VOLUMES":
      return attachVolumes(turn, caller, command);
    case "START_RENAME":
      return startRename(turn, caller, command);
    case "PUSH_DEMAND":
      return pushDemand(turn, caller, command);
    case "REPORT_PEER":
      return reportPeer(turn, command.agentId, command.report);
    case "REPORT_TRAFFIC":
      return reportTraffic(turn, command.agentId, command.report);
    case "START_BACKUP_TASK":
      return requestBackupTask(turn, caller, command.work);
    case "START_ONE_OFF":
      return startOneOff(turn, caller, command.serviceId, command.spec);
    case "TRANSFER":
      return transfer(turn, caller, command);
    case "RESET_DELAY":
      return resetDelay(turn, caller, command.serviceId);
    case "REMARK":
      passOn(turn, command.remark);
      return ok({});
    default:
      return unreachable(command);
  }
}

function change(turn: Turn, caller: Caller, command: Of<"CHANGE">): Reply {
  const { state } = turn;
  const { force, isRollBack = false, isSilent, remarks = [] } = command;
  const planned = planChange(state, caller, command);
  if (!planned.ok) return planned;
  const plan = planned.value;
  if (!force && plan.lockedBy.length > 0)
    return err({ code: "LOCKED", deploymentIds: plan.lockedBy });
  const { replaces = [] } = plan;
  const deployments = !force && replaces.length === 0 && plan.steps.length > 0 ? 1 : 0;
  const full = state.index.usage.holdings.refusal(caller.value, { deployments });
  if (full !== undefined) return err({ code: "OVER_SHARE", reason: full });
  const superseded = rowsOf(state.deployments, [...plan.lockedBy, ...replaces]);
  const left = command.destroysShared ? volumesLeftBy(state, command.change) : [];
  const destroyed = left.filter((it) => !isExternal(state, it));
  const scopes = superseded.flatMap((it) => it.scopes);
  if (!mayChangeAll(caller, [...scopes, ...destroyed.map((it) => ownedOfStray(state, it))]))
    return FORBIDDEN;
  const author = authorOf(caller);
  for (const volume of destroyed) destroyCopy(turn, volume, author);
  const version = savePlan(turn, plan, { author });
  for (const remark of remarks) passOn(turn, remark);
  if (isSilent && plan.steps.length === 0) return ok({});
  const { traceparent } = caller;
  const deployment = draftDeployment(turn, plan, { version, author, traceparent, isRollBack });
  for (const old of superseded) {
    const reason = replaces.includes(old.id)
      ? `This deployment was failing and was superseded by deployment ${deployment.id}.`
      : `Superseded by deployment ${deployment.id}, which was forced.`;
    endDeployment(turn, old, { outcome: "SUPERSEDED", reason }, deployment);
  }
  reportSaved(turn, plan, author);
  startDeployment(turn, deployment);
  retireNamed(turn, command);
  return ok({ deployment });
}

/** The count drops at once, or a service of a later step would replace them in the meantime. */
function retireNamed(turn: Turn, request: Of<"CHANGE">): void {
  const { state } = turn;
  const counts = new Map(request.change.specs.map((spec) => [spec.id, instancesOf(spec)]));
  for (const id of request.kill ?? []) {
    const instance = state.instances.get(id);
    const count = instance && counts.get(instance.serviceId);
    if (instance?.goal !== "RUNNING" || count === undefined) continue;
    state.targets.put({ ...targetOf(state, instance.serviceId), count });
    retire(turn, instance);
  }
}

function cancel(turn: Turn, caller: Caller, command: Of<"CANCEL">): Reply {
  const { deploymentId, rollBack, keepsVolumes } = command;
  const found = changeableDeployment(turn, caller, deploymentId);
  if (!found.ok) return found;
  const reason = `The deployment was canceled${caller.value ? ` by ${caller.value}` : ""}.`;
  const ending = { outcome: "CANCELLED", reason } as const;
  if (!rollBack) {
    endDeployment(turn, found.value, ending);
    return ok({});
  }
  const by = { author: authorOf(caller), traceparent: caller.traceparent, ending, keepsVolumes };
  const back = undoDeployment(turn, found.value, by);
  return back.ok
    ? ok({ deployment: back.value })
    : err({ code: "CANNOT_ROLL_BACK", reason: back.error });
}

function promote(turn: Turn, caller: Identity, deploymentId: string): Reply {
  const { state } = turn;
  const found = changeableDeployment(turn, caller, deploymentId);
  if (!found.ok) return found;
  let reply: Reply = err({ code: "NO_CANARIES", id: deploymentId });
  for (const target of pendingTargets(state, deploymentId)) {
    if (target.rollout?.canaries === undefined) continue;
    const deadlineMs = deadlineOf(turn, definitionAt(state, target.id, target.version));
    const rollout = { ...target.rollout, canaries: undefined, isPaused: undefined, deadlineMs };
    state.targets.put({ ...target, rollout });
    turn.dirty.add(target.id);
    reply = ok({ deployment: found.value });
  }
  return reply;
}

function kill(
  turn: Turn,
  caller: Identity,
  { instanceIds, wipe, keepsVolumes }: Of<"KILL">,
): Reply {
  const { state } = turn;
  const ids = [...new Set(instanceIds)];
  const killed = ids.flatMap((id) => state.instances.get(id) ?? []);
  const strays = ids.flatMap(
    (id) => findOrphanedTask(state, id) ?? findStandalone(state, id) ?? [],
  );
  const scopes = [
    ...killed.map((instance) => ownedOf(definitionOf(state, instance))),
    ...strays.map((stray) => ownedOfStray(state, stray)),
  ];
  if (!mayChangeAll(caller, scopes)) return FORBIDDEN;
  // A copy that is listed as detached may be about to turn out as the current one.
  const wipesVolumes = wipe && strays.some(({ kind }) => kind !== "TASK");
  if (wipesVolumes && holdUntilMs(state) !== undefined) return IS_HELD;
  const author = authorOf(caller);
  for (const instance of killed) {
    if (wipe && keepsVolumes) detach(turn, instance);
    else if (wipe) decommission(turn, instance, author);
    else stopInstance(turn, instance);
  }
  for (const it of wipe && keepsVolumes ? killed : []) {
    replaceLostVolumes(turn, caller, it);
    noteAbsent(turn, [it.id]);
  }
  const killedStrays = strays.filter(({ kind }) => wipe || kind === "TASK");
  for (const stray of killedStrays)
    if (stray.kind === "TASK") killOrphanedTask(turn, stray);
    else destroyCopy(turn, stray, author);
  return ok({ killed, killedStrays });
}

function resetDelay(turn: Turn, caller: Identity, id: string): Reply {
  const { state } = turn;
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  if (!mayChangeAll(caller, [ownedOf(service)])) return FORBIDDEN;
  const target = state.targets.get(id);
  if (target?.backoff !== undefined) state.targets.put({ ...target, backoff: undefined });
  turn.dirty.add(id);
  return ok({});
}

function pushDemand(turn: Turn, caller: Identity, command: Of<"PUSH_DEMAND">): Reply {
  const { state } = turn;
  const { serviceId: id, demand: pushed } = command;
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  if (!mayChangeAll(caller, [ownedOf(service)])) return FORBIDDEN;
  const { pool: options } = service.spec.rimrock;
  const target = state.targets.get(id);
  const refuse = (reason: string): Reply => err({ code: "DEMAND_NOT_TAKEN", id, reason });
  if (options === undefined)
    return refuse("it is not autoscaled. Add 'rimrock.pool', or use 'rimrock service scale'");
  if (options.demand)
    return refuse("it has a demand command. Remove 'rimrock.pool.demand' to push numbers instead");
  if (target?.pool === undefined)
    return refuse(`its deployment has not reached it yet. See: rimrock service wait ${id}`);
  if (target.pool.pushed === pushed) return ok({});
  state.targets.put({ ...target, pool: { ...target.pool, pushed } });
  turn.dirty.add(id);
  return ok({});
}

function passOn(turn: Turn, remark: Remark): void {
  const { state } = turn;
  const { serviceId: id = "" } = remark;
  const target = state.targets.get(id);
  const definition = state.services.get(id) ?? (target && definitionAt(state, id, target.version));
  notify(turn, definition ? [ownedOf(definition)] : [], { type: "REMARK", remark, definition });
}

function changeableDeployment(
  { state }: Turn,
  caller: Identity,
  id: string,
): Result<DeploymentRow, CommandError> {
  const deployment = state.deployments.get(id);
  if (!deployment || !seesScopes(caller, deployment))
    return err({ code: "DEPLOYMENT_NOT_FOUND", id });
  return mayChangeAll(caller, deployment.scopes) ? ok(deployment) : FORBIDDEN;
}

function mayChangeAll(caller: Identity, scopes: readonly Owned[]): boolean {
  return mayWrite(caller) && scopes.every((owned) => mayChange(caller, owned));
}
