/** Creating, killing and retrying runs, and who may. */

import type { Author, Identity } from "../../../api/identity.ts";
import { interactiveCommand } from "../../../protocol/runs/interactive-run.ts";
import {
  RUN_DEFAULTS,
  type RunDefinition,
  SLURM_ARRAY_LABEL,
} from "../../../protocol/runs/runs.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { containerInfo, tasksOf } from "../../../sdk/run-task.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { formatCount } from "../../../std/readable.ts";
import { err, ok } from "../../../std/result.ts";
import { uuid } from "../../../std/uuid.ts";
import { audit } from "../../core/audit.ts";
import type { Caller } from "../../core/contract.ts";
import { authorOf, inTrace, mayChange, saveRefusal } from "../../core/rights.ts";
import { isolationRefusal, needsFor } from "../../core/tenants.ts";
import { hasFiles, idPart, needsOf, runName, secretsOf } from "../launch.ts";
import { withNetworks } from "../networks.ts";
import { hasIndexes } from "./array-indexes.ts";
import { dependenciesOf } from "./dependencies.ts";
import { announce, endIfDone, killLaunch, stopRun } from "./endings.ts";
import { createInstances, repeatUnsuccessful, saveInstance, skipUnstarted } from "./instances.ts";
import type { CreateRun, KillInstance, RunsKinds, RunsTurn } from "./kinds.ts";
import { instancesIn } from "./listing.ts";
import {
  countedInstances,
  holderOf,
  instanceKey,
  isDeferred,
  type RunRow,
  startAtMsOf,
} from "./rows.ts";
import { findRun } from "./selectors.ts";
import { type State, usageOf } from "./state.ts";

const SUFFIX_LENGTH = 8;

export function createRun(
  turn: RunsTurn,
  caller: Caller,
  { definition: given, request }: CreateRun,
): RunsKinds["reply"] {
  const { state } = turn;
  const { each, ...definition } = given;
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
  const isArray = hasIndexes({ instances: RUN_DEFAULTS.instances, ...definition });
  const waiting = dependenciesOf(state, caller, { after: definition.after, isArray });
  if (!waiting.ok) return waiting;
  const author = inTrace(authorOf(caller), caller.traceparent);
  const parameterBytes = each && utf8Length(each.join(""));
  const run = { ...newRun(turn, author, definition), ...waiting.value, request, parameterBytes };
  const full = totalsRefusal(state, run);
  if (full !== undefined) return err({ status: 409, message: `${full}.` });
  if (!isDeferred(run)) state.session.revive(run.role);
  state.definitions.put(run.id, definition);
  state.archive.putParameters(run.id, each ?? []);
  state.runs.put(run);
  createInstances(state, run);
  announce(turn, run, { type: "run.created", message: formatCount(run.instances, "instance") });
  const created = { subject: `run ${run.id}`, field: "instances", after: String(run.instances) };
  audit(turn, caller, "CREATE_RUN", [created]);
  return ok(run);
}

/** None for a gang, which states its claim before it takes offers, or a run that must wait. */
export function expectedRole(
  state: State,
  caller: Caller,
  command: RunsKinds["command"],
): string | undefined {
  if (command.type !== "CREATE") return undefined;
  const { definition, request } = command;
  const isRepeated = request && state.runOfRequest(caller.value, request.key);
  const mustWait = definition.after || definition.hold || definition.startAt;
  if (definition.gang || mustWait || isRepeated || runRefusal(caller, definition)) return undefined;
  return definition.role ?? RUN_DEFAULTS.role;
}

export function killRun(turn: RunsTurn, caller: Caller, id: string): RunsKinds["reply"] {
  const found = findRun(turn.state, caller, id);
  if (!found.ok) return found;
  const run = found.value;
  if (!mayChange(caller, run))
    return err({ status: 403, message: `Not authorized to kill the run '${id}'.` });
  if (run.stop || run.endedMs !== undefined) return found;
  stopRun(turn, run, { state: "KILLED", message: `Killed by ${caller.value ?? "an operator"}` });
  audit(turn, caller, "KILL_RUN", [{ subject: `run ${run.id}`, field: "state", after: "killed" }]);
  return ok(turn.state.run(run.id));
}

export function killInstance(
  turn: RunsTurn,
  caller: Caller,
  { id: given, number }: KillInstance,
): RunsKinds["reply"] {
  const { state } = turn;
  const found = findRun(state, caller, given);
  if (!found.ok) return found;
  const run = found.value;
  const { id } = run;
  if (!mayChange(caller, run))
    return err({ status: 403, message: `Not authorized to kill the run '${id}'.` });
  if (number < 1 || number > run.instances)
    return err({
      status: 404,
      message: `Run '${id}' has only the instances 1 to ${run.instances}.`,
    });
  const conflict = (why: string) =>
    err({
      status: 409 as const,
      message: `${why}. To stop the whole run: rimrock runs kill ${id}`,
    });
  if (run.gang) return conflict(`Run '${id}' is a gang, whose members stop together`);
  const [shown] = instancesIn(state, run, { after: number - 1, limit: 1 });
  if (shown?.state !== "WAITING" && shown?.state !== "RUNNING") return found;
  const row = state.instances.get(instanceKey(shown));
  if (row === undefined) {
    if (!skipUnstarted(state, run, number))
      return conflict(
        `Instance ${number} of this large array cannot be killed until it has started`,
      );
  } else if (row.launch)
    killLaunch(state, state.instances.put({ ...row, launch: { ...row.launch, isKilled: true } }));
  else saveInstance(state, { ...row, state: "KILLED", retryAtMs: undefined });
  // Another instance may take its place in `parallel`.
  state.session.revive(run.role);
  endIfDone(turn, run);
  audit(turn, caller, "KILL_RUN", [
    { subject: `run ${id}`, field: `instance ${number}`, after: "killed" },
  ]);
  return ok(state.run(id));
}

/** Opens an ended run again. Its instances keep their numbers, and get their retries anew. */
export function retryRun(turn: RunsTurn, caller: Caller, given: string): RunsKinds["reply"] {
  const { state, nowMs } = turn;
  const found = findRun(state, caller, given);
  if (!found.ok) return found;
  const { id } = found.value;
  const { endedMs, stop: _, keepsFiles, failedOn: __, obstacle: ___, ...before } = found.value;
  const definition = state.definitionOf(before);
  const forbidden = mayChange(caller, before)
    ? runRefusal(caller, definition)
    : `Not authorized to retry the run '${id}'.`;
  if (forbidden !== undefined) return err({ status: 403, message: forbidden });
  const conflict = (message: string) => err({ status: 409 as const, message });
  if (endedMs === undefined && before.imported === "HELD") {
    state.session.revive(before.role);
    audit(turn, caller, "CREATE_RUN", [{ subject: `run ${id}`, field: "held", after: "false" }]);
    return ok(state.runs.put({ ...found.value, imported: undefined }));
  }
  if (endedMs === undefined)
    return conflict(`Run '${id}' is still in progress. Wait for it with: rimrock runs wait ${id}`);
  const failed = before.instances - state.countsOf(found.value).FINISHED;
  const count = before.gang ? before.instances : failed;
  if (failed === 0)
    return conflict(`Run '${id}' has no failed instances, so there is nothing to retry.`);
  if (interactiveCommand(definition))
    return conflict(`Run '${id}' was interactive. Start a new one with: rimrock run -it`);
  if (hasFiles(definition) && !keepsFiles)
    return conflict(`The files of run '${id}' are no longer stored. Start a new run instead.`);
  const waiting = dependenciesOf(state, caller, { after: before.after, isArray: false });
  if (!waiting.ok) return waiting;
  const { after, unmet } = waiting.value;
  if (unmet !== undefined) return conflict(`${unmet}. Retry that run first.`);
  // The owner's earlier token may have expired. Anybody else retries with the owner's rights.
  const isOwner = caller.value === before.owner;
  const author = isOwner ? inTrace(authorOf(caller), caller.traceparent) : before.author;
  const needs = needsFor(author, needsOf(definition));
  const run = {
    ...before,
    gangEnd: undefined,
    imported: undefined,
    after,
    unmet,
    author,
    needs,
    deadlineMs: deadlineOf(definition, nowMs),
    retriedMs: definition.timeoutSeconds && nowMs,
  };
  const full = totalsRefusal(state, run);
  if (full !== undefined) return conflict(`${full}.`);
  state.runs.put(run);
  repeatUnsuccessful(state, run);
  state.session.revive(run.role);
  announce(turn, run, {
    type: "run.created",
    message: `Retry of ${formatCount(count, "instance")}`,
  });
  audit(turn, caller, "CREATE_RUN", [
    { subject: `run ${id}`, field: "retried", after: String(count) },
  ]);
  return ok(run);
}

function totalsRefusal({ live, liveRoles }: State, run: RunRow): string | undefined {
  return live.refusal(holderOf(run), usageOf(run)) ?? liveRoles.refusal(run.owner, [run.role]);
}

function deadlineOf({ timeoutSeconds }: RunDefinition, nowMs: number): number | undefined {
  return timeoutSeconds && nowMs + Math.ceil(timeoutSeconds * 1_000);
}

/** A sentence, if the caller may not create this run. */
export function runRefusal(caller: Identity, definition: RunDefinition): string | undefined {
  const { role = RUN_DEFAULTS.role, user } = definition;
  const tasks = () =>
    tasksOf(definition).map((task) => ({
      command: { user },
      container: withNetworks(containerInfo(task), definition),
    }));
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
  const { instances = RUN_DEFAULTS.instances, user } = definition;
  const { priority, parallel, retries, timeLimitSeconds, requeue, gang, placement } = definition;
  const { backoff, maxFailedInstances, unreachableSeconds, taskKillGracePeriodSeconds } =
    definition;
  const name = runName(definition);
  const needs = needsFor(author, needsOf(definition));
  let id: string;
  do id = `${idPart(name)}-${uuid(random).slice(0, SUFFIX_LENGTH)}`;
  while (state.runs.has(id));
  return {
    seq: state.tables.newSeq(),
    id,
    number: state.nextNumber,
    name,
    role: needs.role,
    user,
    owner: author.value,
    author,
    needs,
    instances,
    tasks: countedInstances(instances) * tasksOf(definition).length,
    bytes: utf8Length(JSON.stringify(definition)),
    createdMs: nowMs,
    deadlineMs: deadlineOf(definition, nowMs),
    priority,
    parallel,
    retries,
    timeLimitSeconds,
    requeue,
    gang,
    placement,
    ...withoutUndefined({
      backoff,
      maxFailedInstances,
      unreachableSeconds,
      taskKillGracePeriodSeconds,
      requeueExitCode: definition.requeueExitCode,
      labels: definition.labels,
      hold: definition.hold,
      hasSidecars: tasksOf(definition).some((it) => it.sidecar) || undefined,
      startAtMs: startAtMsOf(definition, nowMs),
      lastNumber: definition.labels?.[SLURM_ARRAY_LABEL]
        ? state.nextNumber + instances - 1
        : undefined,
    }),
  };
}
