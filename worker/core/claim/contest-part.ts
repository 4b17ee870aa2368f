/**
 * Limits what one client wins in a contest. If it took all the room that a large task has left, the
 * task's successor would pass it at once, and collect that much from clients that got nothing. With
 * reclaiming, a sibling that got nothing would preempt the winner's new tasks.
 */

import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { mostOf, unitOf } from "../facts/claim.ts";
import { holdsResources } from "../facts/task.ts";
import { reclaimingRelatives } from "../share/take-back.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { AgentRow, Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { hasSomeRoom } from "./catch-up.ts";
import { orderFor } from "./gpus.ts";
import { Fitter } from "./openings.ts";
import { areRelated, ORDER_WORK, timesOf } from "./precedence.ts";
import { recentShifts } from "./recent-use.ts";

const KINDS = ["cpus", "mem"];
/** Each claim that is examined costs a check of its constraints. */
const EXAMINED_MAX = 4;

/**
 * The client's part of the room, if the policy divided it task by task, or else all of it.
 * `asked` has the keys of the clients that have had their offer in this contest.
 */
export function partFor(
  state: MasterState,
  client: Client,
  claim: ClaimRow,
  { agent, room, asked }: { agent: AgentRow; room: Resources; asked: readonly string[] },
): Resources {
  const { claims, tables } = state;
  const answer = claims.contestAnswers.get(clientKey(client))?.type;
  const isSuccessor = claims.recentUse.get(clientKey(claim))?.successor === keyOf.claim(claim);
  const endsAtClaim = isSuccessor && answer === "USED";
  // A client that has declined may be waiting for a larger gap.
  const mayBeCut = !endsAtClaim && (answer ?? "USED") === "USED" && !areRelated(claim, client);
  const relatives = mayBeCut ? reclaimingRelatives(state, client) : [];
  if (!endsAtClaim && relatives.length === 0) return room;
  const size = onlySizeOf(state, client);
  if (size === undefined) return room;
  // Reserved and spare parts are not interchangeable with the rest.
  const isSingle = (kind: string): boolean => room.filter(({ name }) => name === kind).length === 1;
  if (!KINDS.every((kind) => isSingle(kind) && quantityOf(size, kind) > 0)) return room;
  const all = quantitiesOf(room);
  const fits = (count: number): boolean => containsQuantities(all, scaleQuantities(size, count));
  if (!fits(2)) return room;
  const [order, recent] = [orderFor(state, claim), recentShifts(state)];
  // A team reaches the claim's share as a whole, so its first winner would leave the others none.
  const mayShare = (it: Client): boolean =>
    areRelated(it, client) &&
    !areRelated(claim, client) &&
    !asked.includes(clientKey(it)) &&
    order.wantsOffers(it);
  const isAsSmall = (it: ClaimRow): boolean => containsQuantities(size, timesOf(it, unitOf(it)));
  const others = endsAtClaim
    ? wantingTasksOf(state, size, mayShare).map((it) => ({ client: it, most: Infinity }))
    : demandsOn(
        state,
        agent,
        relatives.filter((it) => isAsSmall(it) && mayShare(it)),
      );
  if (!endsAtClaim && others.length === 0) return room;
  const own = { client, count: 0, most: Infinity };
  const gains = [own, ...others.map((it) => ({ ...it, count: 0 }))];
  const byClient = new Map(gains.map((it) => [clientKey(it.client), it]));
  const nextToGain = (): typeof own | undefined => {
    claims.work -= ORDER_WORK * tables.framework.size;
    const shifts = recent.concat(
      gains.map((it) => ({ client: it.client, thousandths: scaleQuantities(size, it.count) })),
    );
    const keys = order.read({ random: prng(0), tied: [claim], ties: "LOST", shifts }, (clients) =>
      Array.from(clients, clientKey),
    );
    const isNext = (key: string): boolean =>
      (byClient.get(key)?.count ?? 0) < (byClient.get(key)?.most ?? 0) ||
      (endsAtClaim && key === clientKey(claim));
    return byClient.get(keys.find(isNext) ?? "");
  };
  if (nextToGain() === undefined) return room;
  own.count = 1;
  for (let total = 1; fits(total + 1);) {
    const [next, step] = [nextToGain(), Math.ceil(total / 4)];
    if (next === undefined) break;
    next.count += step;
    total += step;
  }
  return fits(own.count + 1) ? cutTo(room, scaleQuantities(size, own.count)) : room;
}

/**
 * The clients that wait for tasks of at most this size. A queue that moves has no claim between its
 * launches, so a client also counts if its tasks have no more CPUs, and it used its last offer.
 */
function wantingTasksOf(
  state: MasterState,
  size: Quantities,
  isMeant: (client: Client) => boolean,
): readonly Client[] {
  const { claims, tables } = state;
  claims.work -= (claims.ranks.size >> 2) + ORDER_WORK * tables.framework.size;
  const claiming = [...claims.ranks.keys()]
    .flatMap((key) => tables.claim.get(key) ?? [])
    .filter((it) => isMeant(it) && containsQuantities(size, timesOf(it, unitOf(it))));
  const isMoving = (it: Client): boolean => {
    if (!isMeant(it) || claims.contestAnswers.get(clientKey(it))?.type !== "USED") return false;
    if (tables.framework.get(it.frameworkId)?.connection.state !== "CONNECTED") return false;
    const theirs = onlySizeOf(state, it);
    return theirs !== undefined && quantityOf(theirs, "cpus") <= quantityOf(size, "cpus");
  };
  const moving = allocationOf(state)
    .useOrder()
    .read({ random: prng(0), tied: [], ties: "LOST" }, (clients) => [...clients]);
  return [...claiming, ...moving.filter(isMoving)];
}

function cutTo(room: Resources, amounts: Quantities): Resources {
  return room.map((it) =>
    it.kind === "SCALAR" && KINDS.includes(it.name)
      ? { ...it, thousandths: quantityOf(amounts, it.name) }
      : it,
  );
}

/** How many instances each client asks for, in its first claims that could use the agent. */
function demandsOn(
  state: MasterState,
  agent: AgentRow,
  claims: readonly ClaimRow[],
): { client: Client; most: number }[] {
  return groupsOf(claims, clientKey).flatMap((own) => {
    const usable = own
      .filter((it) => couldUseRoom(state, it))
      .slice(0, EXAMINED_MAX)
      .filter((it) => new Fitter(state, it).accepts(agent));
    const most = usable.reduce((sum, it) => sum + mostOf(it), 0);
    return usable[0] ? { client: usable[0], most } : [];
  });
}

/** A part that a sibling cannot use would go to the other team. */
function couldUseRoom(state: MasterState, claim: ClaimRow): boolean {
  const { obstacle } = state.tables.plan.get(keyOf.claim(claim)) ?? {};
  return (
    (obstacle === undefined || obstacle.type === "NO_ROOM" || hasSomeRoom(obstacle)) &&
    state.tables.framework.get(claim.frameworkId)?.connection.state === "CONNECTED"
  );
}

/**
 * Undefined unless the client runs tasks of one size, and claims nothing larger. A gang counts as
 * one task, if its members may share an agent.
 */
function onlySizeOf({ claims, index }: MasterState, client: Client): Quantities | undefined {
  const isOwn = ({ role }: Client): boolean => role === client.role;
  const tasks = index.tasksOfFramework(client.frameworkId).filter(isOwn).filter(holdsResources);
  claims.work -= tasks.length >> 2;
  const units = groupsOf(tasks, ({ id, terms }) =>
    terms?.unit ? `unit ${terms.unit}` : `task ${id}`,
  );
  const [size, ...others] = units.map((members) =>
    members.map(({ resources }) => quantitiesOf(resources)).reduce(addQuantities),
  );
  if (size === undefined) return undefined;
  const claimed = index.claimsOfFramework(client.frameworkId).filter(isOwn);
  const isCovered = (it: ClaimRow): boolean =>
    containsQuantities(size, timesOf(it, unitOf(it))) && (it.perAgent ?? Infinity) >= unitOf(it);
  const isUniform =
    others.every((it) => containsQuantities(it, size) && containsQuantities(size, it)) &&
    claimed.every(isCovered);
  return isUniform ? size : undefined;
}
