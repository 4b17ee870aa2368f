/**
 * Notices a rollout that neither offers nor loans give enough room. Some old instances then stop
 * before their successors start. If none may, the rollout's claim reclaims its team's fair share.
 */

import { type PreemptionNotice, serviceOfClaim } from "../../../../protocol/claim-limits.ts";
import { ONE_OFF_WAIT_MS } from "../../../../protocol/services/one-off.ts";
import { decodeUtf8 } from "../../../../protocol/wire/utf8.ts";
import { defined } from "../../../../std/assert.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import {
  fitsRoomOf,
  quarterOf,
  STOP_FIRST_AFTER_MS,
  stopFirstCount,
  whenFullOf,
} from "../../model/when-full.ts";
import { retire } from "../lifecycle/instances.ts";
import { placeableOf, type Replicas } from "../lifecycle/replicas.ts";
import { healthOf, isRunning, isServing, isWaiting } from "../rows/instance-facts.ts";
import type { RoomSearch, Stall } from "../rows/room.ts";
import type { InstanceRow, Rollout } from "../rows.ts";
import { definitionAt, isInformed } from "../selectors.ts";
import { CONTACT_KEY, type State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { borrowMsOf, isMigration, loansOf, makesRoom, returnMsOf } from "./loans.ts";

/** From the end of a notice until the launch, and between two looks at a silent master. */
const SLACK_MS = 2_000;

/** A stage of `converge`. */
export function reviewStall(turn: Turn, replicas: Replicas): void {
  const { state } = turn;
  const { target } = replicas;
  if (!target.rollout || !makesRoom(state, replicas)) return;
  const stall = stallOf(state, replicas);
  // While the master is silent, nothing shows that the cluster is full.
  const heardMs = state.contact.get(CONTACT_KEY)?.heardMs ?? 0;
  const isDue = stall?.state === "WAITING" && heardMs >= stall.sinceMs + STOP_FIRST_AFTER_MS;
  const rollout = {
    ...target.rollout,
    stall,
    ...(isDue && makeRoom(turn, replicas, target.rollout)),
  };
  if (isSameJson(rollout, target.rollout)) return;
  state.targets.put({ ...target, rollout });
  turn.dirty.add(target.id);
}

function stallOf(state: State, replicas: Replicas): Stall | undefined {
  const { target, definition, all, nowMs } = replicas;
  const known = target.rollout?.stall;
  if (known?.state === "PREEMPTING" && nowMs < known.untilMs) return known;
  const waits = placeableOf(replicas, nowMs).some((it) => it.revision === definition.revision);
  if (!waits || !isInformed(state) || underWay(replicas) >= quarterOf(target.count))
    return undefined;
  const isDown = !all.some(isServing);
  const isSame = known?.state === "WAITING" && known.isDown === isDown;
  return isSame ? known : { state: "WAITING", sinceMs: nowMs, isDown };
}

/** Whether pending instances only wait for their turn, since the update goes a few at a time. */
export function isAdvancing(state: State, replicas: Replicas): boolean {
  return makesRoom(state, replicas) && replicas.all.some(isServing) && underWay(replicas) > 0;
}

/** How many replacements have room: their new instance is starting, or their old one stopping. */
export function underWay({ definition, pending, leaving }: Replicas): number {
  const starting = pending.filter((it) => it.launch && it.revision === definition.revision);
  return starting.length + leaving.length;
}

function makeRoom(turn: Turn, replicas: Replicas, { startedMs, stopsFirst }: Rollout): RoomSearch {
  const { state } = turn;
  const { target, definition, all, active, old } = replicas;
  const { spec } = definition;
  if (whenFullOf(spec) === "stop-first" && mayStopOld(state, replicas)) {
    const broken = old.find((it) => isBroken(it, startedMs));
    if (broken && !all.some(isServing)) {
      retire(turn, broken);
      return { stall: undefined };
    }
    const count = stopFirstCount(spec, target.count) - underWay(replicas);
    if (count > 0 && !stopsFirst) return { stall: undefined, stopsFirst: count };
  }
  // Further instances are a scale-up, which waits like any new work.
  const hasAll = active.filter(({ incarnation }) => incarnation > 0).length >= target.count;
  const isReplacing = (old.length > 0 && hasAll) || isMigration(state, definition);
  return isReplacing && underWay(replicas) === 0 ? { reclaims: true } : {};
}

/** Excludes instances that may soon serve: unreachable, still starting, or back from a crash. */
function isBroken(instance: InstanceRow, updatedMs: number): boolean {
  const { isProved, stagedMs = Infinity } = instance.launch ?? {};
  return isRunning(instance) && stagedMs < updatedMs && (isProved || healthOf(instance) === false);
}

/** Whether the new version is not failing, and gets the room of any old instance that stops. */
function mayStopOld(
  state: State,
  { target, definition, old, fresh, pending, displaced }: Replicas,
): boolean {
  const failuresOf = ({ failures }: InstanceRow): number =>
    failures?.revision === definition.revision ? failures.count : 0;
  // A rollback keeps instances whose crashes may be months old.
  const { startedMs = 0 } = target.rollout ?? {};
  const started = fresh.filter(({ launch }) => launch && launch.stagedMs >= startedMs);
  // One crash may be an accident, so the update goes on once that instance is ready again.
  const isFailing =
    pending.some(failuresOf) || started.reduce((sum, it) => sum + failuresOf(it), 0) > 1;
  if (isFailing || displaced.size > 0) return false;
  return [...new Set(old.map(({ version }) => version))].every((version) =>
    fitsRoomOf(definition.spec, definitionAt(state, target.id, version).spec),
  );
}

/** By how many instances the update may fall below the service's count now. */
export function stoppedFirst(state: State, replicas: Replicas): number {
  const { target, definition } = replicas;
  const count = target.rollout?.stopsFirst;
  if (!count || !mayStopOld(state, replicas)) return 0;
  // A pool may have shrunk since.
  return Math.min(count, stopFirstCount(definition.spec, target.count));
}

/** A one-off task waits for its victims. So does a rollout, for up to half its remaining time. */
export function hearPreemption({ state, dirty, nowMs }: Turn, data: Uint8Array): void {
  const text = defined(decodeUtf8(data), "the master sends UTF-8");
  const { claimId, endsMs }: PreemptionNotice = JSON.parse(text);
  const target = state.targets.get(serviceOfClaim(claimId));
  const preemptsUntilMs = Math.max(endsMs + ONE_OFF_WAIT_MS, target?.preemptsUntilMs ?? 0);
  if (target && definitionAt(state, target.id, target.version).oneOffOf)
    state.targets.put({ ...target, preemptsUntilMs });
  if (!target?.rollout?.deadlineMs || endsMs > (nowMs + target.rollout.deadlineMs) / 2) return;
  const stall = { state: "PREEMPTING", untilMs: endsMs + SLACK_MS } as const;
  state.targets.put({ ...target, rollout: { ...target.rollout, stall } });
  dirty.add(target.id);
}

/** When the rollout's search for room next changes. Some are past, or infinite. */
export function roomTimesOf(state: State, replicas: Replicas): readonly number[] {
  const { target, all, pending, nowMs } = replicas;
  if (target.rollout === undefined) return [target.preemptsUntilMs ?? Infinity];
  const waiting = pending.filter(isWaiting);
  const times = waiting.flatMap((it) => [returnMsOf(it), it.keepsRoomMs ?? Infinity]);
  if (!makesRoom(state, replicas)) return times;
  const { stall } = target.rollout;
  if (stall?.state === "PREEMPTING") times.push(stall.untilMs);
  else if (stall) {
    const dueMs = stall.sinceMs + STOP_FIRST_AFTER_MS;
    const { heardMs = 0 } = state.contact.get(CONTACT_KEY) ?? {};
    if (heardMs < dueMs)
      times.push(Math.max(dueMs, nowMs + Math.max(SLACK_MS, (nowMs - dueMs) >> 2)));
  }
  return times
    .concat(waiting.map((it) => borrowMsOf(replicas, it)))
    .concat(loansOf(state, all).map(({ endsMs }) => endsMs));
}
