/**
 * Invariant 7 for the allocator: what it has kept up to date equals what it would build from the
 * same rows. Turn counts and the agent queue do not follow from rows, and are not compared.
 */
import { NO_RANGES } from "../../worker/core/allocator/agent-table.ts";
import { Allocation, allocationOf } from "../../worker/core/allocator/allocation.ts";
import { COLUMNS_MAX, hasBit } from "../../worker/core/allocator/arrays.ts";
import type { Engine } from "../../worker/core/allocator/engine/engine.ts";
import type { MasterState } from "../../worker/core/state/state.ts";
import { tableNames } from "../../worker/core/state/tables.ts";
import { prng } from "../../worker/std/prng.ts";

/** The differences, as sentences. */
export function auditAllocation(state: MasterState): readonly string[] {
  const { tables, filters, settings } = state;
  const kept = allocationOf(state);
  const fresh = new Allocation(tables, filters, settings);
  for (const table of tableNames) {
    for (const after of tables[table].values()) {
      fresh.follow({ table, key: "", before: undefined, after });
    }
  }
  fresh.engine().sorter.restore(kept.engine().sorter.marks());
  const [mine, wanted] = [factsOf(kept), factsOf(fresh)];
  return [
    ...[...mine].filter((fact) => !wanted.has(fact)).map((fact) => `stale: ${fact}`),
    ...[...wanted].filter((fact) => !mine.has(fact)).map((fact) => `missing: ${fact}`),
    ...filterDifferences(state, kept.engine()),
  ];
}

function factsOf(allocation: Allocation): ReadonlySet<string> {
  const engine = allocation.engine();
  engine.agents.settleAll();
  return new Set([...agentFacts(engine), ...clientFacts(engine), ...quotaFacts(allocation)]);
}

function* agentFacts({ agents }: Engine): Generator<string> {
  const { kinds, free, mode, mismatches, ranges } = agents;
  for (const slot of agents.slots()) {
    const { id } = agents.rowAt(slot);
    yield `${id} has mode ${mode[slot]} and mismatches ${mismatches[slot]}`;
    yield `${id} has ${agents.spare[slot]} spare CPUs`;
    if (ranges[slot] !== NO_RANGES) yield `${id} has free ranges`;
    for (const [kind, n] of free.entries(slot)) yield `${id} has ${n} ${kinds.nameOf(kind)} free`;
  }
  for (let kind = 0; kind < kinds.size; kind++) {
    const total = agents.totalFree(kind);
    if (total !== 0) yield `${total} ${kinds.nameOf(kind)} are free`;
  }
}

function* clientFacts({ sorter, clients }: Engine): Generator<string> {
  yield `the order is ${JSON.stringify([...sorter.order({ random: prng(1) })])}`;
  for (const { key, client, share, allocated } of sorter.nodes()) {
    yield `${key} has share ${share} with ${[...allocated].sort().join(" ")}`;
    if (client === undefined) continue;
    const slot = sorter.slotOf(client);
    const masks = [clients.needingRules, ...clients.eligible];
    yield `${key} is in masks ${masks.map((mask) => Number(hasBit(mask ?? EMPTY, 0, slot)))}`;
  }
}

const EMPTY = new Int32Array(0);

function* quotaFacts(allocation: Allocation): Generator<string> {
  const quota = allocation.quota();
  if (quota === undefined) return;
  const { sorter, clients } = allocation.engine();
  const { kinds } = quota;
  for (const role of quota.names()) yield `${role} has room ${quota.bitsOf(role).REST}`;
  for (let kind = 0; kind < kinds.size; kind++) {
    const name = kinds.nameOf(kind);
    if (quota.headroomOf(kind) !== 0) yield `the headroom is ${quota.headroomOf(kind)} ${name}`;
    for (const role of quota.names()) {
      const consumed = quota.consumedBy(role, kind);
      if (consumed !== 0) yield `${role} consumes ${consumed} ${name}`;
      const bit = Math.min(kind, COLUMNS_MAX);
      if ((quota.bitsOf(role).GUARANTEED >> bit) & 1) yield `${role} lacks ${name}`;
    }
  }
  for (const { key, client } of sorter.nodes()) {
    const slot = client && sorter.activeSlotOf(client);
    if (slot === undefined) continue;
    for (const [kind, mask] of clients.byQuota.GUARANTEED.entries()) {
      if (hasBit(mask, 0, slot)) yield `${key} lacks ${kinds.nameOf(kind)}`;
    }
    for (const [bit, mask] of clients.byQuota.REST.entries()) {
      if (hasBit(mask, 0, slot)) yield `${key} has room by bit ${bit}`;
    }
  }
}

/** A stale bit would withhold an agent from a client for ever. */
function* filterDifferences(
  { allocation, filters }: MasterState,
  engine: Engine,
): Generator<string> {
  const { agents, sorter } = engine;
  for (const { key, client } of sorter.nodes()) {
    const slot = client && sorter.activeSlotOf(client);
    if (client === undefined || slot === undefined) continue;
    for (const agent of agents.slots()) {
      const row = agents.rowAt(agent);
      const at = engine.filters.at(agent);
      const isCovered = at >= 0 && hasBit(engine.filters.covered, at, slot);
      const isMasked = isCovered || engine.filters.isUnchecked(agent, slot);
      if (isMasked !== filters.of(client, agent).length > 0) {
        yield `the masks of ${row.id} disagree with the filters of ${key}`;
      }
      const free = isCovered && allocation.free(row);
      if (free && !filters.matching(client, agent, free)) {
        yield `the filters of ${key} do not cover what is free on ${row.id}`;
      }
    }
  }
}
