/**
 * Replaces stateless instances before the master finds their agent unreachable (decision 41).
 *
 * 1. A *witness* is a connected peer that reports a machine as dead. The report is pushed to that
 *    machine's agent, which disputes it if it can.
 * 2. A machine is presumed lost if its agent stays silent, and no connected peer reaches it.
 * 3. Its instances then stop counting, but are not stopped: if the machine returns before the
 *    master gives it up, their replacements are the surplus.
 */

import { hasLink } from "../../../../protocol/link/peers.ts";
import { type RunSpec, schedulingOf } from "../../../../protocol/services/run-spec.ts";
import { isTied } from "../facts/home.ts";
import { mustNotRunTwice } from "../facts/offline-mode.ts";
import { putInstance } from "../lifecycle/instances.ts";
import { runsOnce, staysInPlace } from "../rows/bounds.ts";
import type { PeerRow } from "../rows.ts";
import { definitionOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";

/** By then, the relay has also noticed the missing poll, so the machine is no longer offered. */
const RESPONSE_MS = 7_000;
/** A timer this late shows an outage, after which agents need longer to reconnect. */
const LATE_MS = 3_000;
const RECONNECT_MS = 30_000;
/** In this time, at most one machine in ten is presumed lost. */
const WINDOW_MS = 10_000;

/** Call it when a peer's report has changed, or its timer is due. */
export function reviewWitnesses(turn: Turn): void {
  const { state, nowMs } = turn;
  const all = state.peers.rows();
  const connected = all.filter(({ isLost }) => !isLost);
  const doubted = new Set(connected.filter((it) => connected.some((by) => isWitness(by, it))));
  const recent = all.flatMap(({ presumedLostMs: ms = 0 }) => (nowMs - ms < WINDOW_MS ? ms : []));
  for (const peer of connected) {
    const { dueMs, isUndisputed } = peer;
    const update = (change: Partial<PeerRow>) => state.peers.put({ ...peer, ...change });
    if (!doubted.has(peer)) {
      if (dueMs !== undefined || isUndisputed)
        update({ dueMs: undefined, isUndisputed: undefined });
    } else if (dueMs === undefined && !isUndisputed) update({ dueMs: nowMs + RESPONSE_MS });
    else if (dueMs !== undefined && nowMs < dueMs) continue;
    else if (dueMs !== undefined && nowMs > dueMs + LATE_MS)
      update({ dueMs: nowMs + RECONNECT_MS });
    // The last report of a machine that has vanished together with this one proves nothing.
    else if (connected.some((it) => !doubted.has(it) && reaches(it, peer)))
      update({ dueMs: undefined, isUndisputed: true });
    else if (recent.length >= Math.ceil(all.length / 10))
      update({ dueMs: Math.min(...recent) + WINDOW_MS });
    else {
      update({ dueMs: undefined, isUndisputed: undefined, isLost: true, presumedLostMs: nowMs });
      recent.push(nowMs);
      presumeLost(turn, peer.agentId);
    }
  }
}

function isWitness(witness: PeerRow, peer: PeerRow): boolean {
  const { subnet, links, doubtedBy } = peer;
  if (witness.links?.[subnet] !== "DEAD") return false;
  // An agent disputes only the reports of its own links, and none if it is of an earlier release.
  if (links === undefined || !hasLink(witness, peer)) return false;
  return links[witness.subnet] !== "DEAD" && !doubtedBy?.includes(witness.subnet);
}

function reaches({ links }: PeerRow, { subnet }: PeerRow): boolean {
  return links?.[subnet] === "UP" || links?.[subnet] === "RELAYED";
}

function presumeLost(turn: Turn, agentId: string): void {
  const { state } = turn;
  for (const instance of rowsOf(state.instances, state.index.instancesOfAgent.get(agentId))) {
    const { launch, serviceId } = instance;
    const specs = [definitionOf(state, instance).spec, state.services.get(serviceId)?.spec];
    if (launch && !launch.stop && specs.every((it) => it && isReplacedEarly(state, it)))
      putInstance(turn, { ...instance, launch: { ...launch, isPresumedLost: true } });
  }
}

function isReplacedEarly(state: State, spec: RunSpec): boolean {
  const { unreachableStrategy: strategy } = schedulingOf(spec);
  if (strategy === "disabled" || strategy.inactiveAfterSeconds + strategy.expungeAfterSeconds > 0)
    return false;
  return !(staysInPlace(spec) || mustNotRunTwice(spec) || isTied(state, spec) || runsOnce(spec));
}

/** For a machine that has returned without a reboot. After one, each task gets a status update. */
export function resumeInstances(turn: Turn, agentId: string): void {
  const { state } = turn;
  for (const instance of rowsOf(state.instances, state.index.instancesOfAgent.get(agentId))) {
    const { launch } = instance;
    if (launch?.isPresumedLost)
      putInstance(turn, { ...instance, launch: { ...launch, isPresumedLost: undefined } });
  }
}
