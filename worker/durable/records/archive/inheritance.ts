/**
 * After an upgrade or an import, the frameworks' rings hold completed tasks that no event has
 * reported. The archive takes them over as events of a life "before" the present one. It skips
 * those that it has already, so after a crash it can simply begin again.
 */

import { frameworkRef } from "../../../core/records/framework.ts";
import { completedTaskRecord, type StoredTask } from "../../../core/records/task.ts";
import type { ColdReader } from "../../../core/state/cold.ts";
import { COMPLETED_TASKS_PER_FRAMEWORK_MAX as RING_SIZE } from "../../../core/state/constants.ts";
import { increment } from "../../../core/state/counters.ts";
import { clusterId, type MasterState } from "../../../core/state/state.ts";
import { storedTaskJson } from "../../../core/state/stored.ts";
import { completedText, ringOf, storedCount } from "../../../core/task/complete.ts";
import { type FrameworkRef, type TaskRecord, timeOf } from "../../../protocol/records/records.ts";
import { type Pack, shelves } from "./shelves.ts";

export interface Inheritance {
  readonly rings: readonly Ring[];
  /** The last event of the earlier lives, which must be shelved first. */
  readonly after: number;
  readonly atMs: number;
}

interface Ring {
  readonly framework: FrameworkRef;
  readonly ring: number;
  /** Later tasks have events. */
  readonly count: number;
}

interface Sources {
  readonly state: MasterState;
  /** The store itself, which does not show the current turn. */
  readonly cold: ColdReader;
  /** The shelf of tasks. */
  readonly packs: readonly Pack[];
}

interface RingTask {
  readonly of: Ring;
  readonly index: number;
  readonly endMs: number;
}

const TASKS_PER_TURN = 200;

export function filledRings({ tables }: MasterState, cold: ColdReader): readonly Ring[] {
  return [...tables.completedFramework.rows(), ...tables.framework.rows()].flatMap((row) => {
    const ring = ringOf("frameworkSeq" in row ? row.frameworkSeq : row.seq);
    const count = storedCount(cold, ring);
    return count === 0 ? [] : [{ framework: frameworkRef(row), ring, count }];
  });
}

/** Yields once a turn: the lines to shelve, oldest first. */
export function* inheritedEvents(
  inheritance: Inheritance,
  { state, cold, packs }: Sources,
): Generator<readonly string[], void> {
  const known = new Map<string, number>();
  for (const pack of packs) {
    for (const line of pack.lines()) increment(known, identityOf(JSON.parse(line).task));
    yield [];
  }
  // What the shelf has dropped must not return and displace newer tasks.
  const fromMs = packs[0]?.first ? packs[0].oldestMs : 0;
  const tasks = (yield* latestOf(inheritance, cold)).filter(({ endMs }) => endMs >= fromMs);
  const life = `before-${clusterId(state)}`;
  const linesOf = ({ of, index, endMs }: RingTask): readonly string[] => {
    const text = completedText(cold, of.ring, index);
    if (text === undefined) return [];
    const task = completedTaskRecord(state, of.framework, storedTaskJson(text));
    const copies = known.get(identityOf(task));
    if (copies) known.set(identityOf(task), copies - 1);
    const number = of.ring + (index % RING_SIZE);
    return copies
      ? []
      : [JSON.stringify({ type: "task.completed", number, life, time: timeOf(endMs), task })];
  };
  for (let at = 0; at < tasks.length; at += TASKS_PER_TURN)
    yield tasks.slice(at, at + TASKS_PER_TURN).flatMap(linesOf);
}

/** As many as the shelf keeps, oldest first. */
function* latestOf(
  { rings, atMs }: Inheritance,
  cold: ColdReader,
): Generator<[], readonly RingTask[]> {
  const { kept } = shelves.tasks;
  const latest = (all: RingTask[]) => all.sort((a, b) => a.endMs - b.endMs).slice(-kept);
  let found: RingTask[] = [];
  for (const of of rings) {
    for (let index = Math.max(of.count - RING_SIZE, 0); index < of.count; index++) {
      const { statuses }: Partial<StoredTask> = storedTaskJson(
        completedText(cold, of.ring, index) ?? "{}",
      );
      // Executors write their own timestamps.
      const endMs = Math.round((statuses?.at(-1)?.timestamp ?? 0) * 1_000);
      found.push({ of, index, endMs: endMs > 0 && endMs < atMs ? endMs : atMs });
      if (found.length % TASKS_PER_TURN === 0) yield [];
    }
    if (found.length > 2 * kept) found = latest(found);
  }
  return latest(found);
}

/** A ring knows no run. Launches that agree in all this are told apart by counting. */
function identityOf({ framework, id, agent, state }: TaskRecord): string {
  return [framework.id, id, agent.id, state].join("/");
}
