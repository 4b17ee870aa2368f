/** What holds between any two steps. Tests and the simulator check it. */

import { assert } from "../../../std/assert.ts";
import { isDeferred, isOver, type RunRow } from "./rows.ts";
import type { State } from "./state.ts";

export function checkInvariants(state: State): void {
  let instanceCount = 0;
  let lastNumber = 0;
  for (const run of state.runs.values()) {
    const instances = state.instancesOf(run);
    instanceCount += instances.length;
    const counts = state.countsOf(run);
    const waits = counts.WAITING > 0;
    const sum = Object.values(counts).reduce((a, b) => a + b);
    assert(sum === run.instances, `each instance of run ${run.id} is counted once`);
    const places = (run.parallel ?? Infinity) + (run.surplus ?? 0);
    assert(counts.RUNNING <= places, `run ${run.id} keeps to 'parallel'`);
    if (state.arrays.has(run.id)) {
      const areLive = instances.every((it) => it.state === "WAITING" || it.state === "RUNNING");
      assert(areLive, `the array ${run.id} has no rows of ended instances`);
    }
    if (run.gang) checkGang(state, run);
    for (const { launch, awaited } of instances)
      assert(!(launch && awaited), `no instance of run ${run.id} starts before its dependencies`);
    const alive = instances
      .flatMap(({ launch }) => launch?.tasks ?? [])
      .filter((it) => !isOver(it));
    const isQueued = state.roles.get(run.role)?.waiting.has(run.id) ?? false;
    const isLive = waits || alive.length > 0;
    assert(state.wantedCount(run) > 0 === isQueued, `run ${run.id} is queued while it may launch`);
    assert(!(waits && run.stop), `the stopped run ${run.id} launches nothing`);
    assert(!(isQueued && isDeferred(run)), `the held or deferred run ${run.id} takes no offers`);
    assert(
      state.delayed.get(run.id).size <= Math.min(counts.WAITING, places - counts.RUNNING),
      `the retries of run ${run.id} keep their places`,
    );
    assert((run.number ?? Infinity) > lastNumber, `run ${run.id} shares no number with another`);
    lastNumber = run.lastNumber ?? run.number ?? lastNumber;
    assert(
      !(state.overdue.has(run.id) && (run.stop ?? run.gangEnd)),
      `the stopped run ${run.id} replaces nothing`,
    );
    assert(isLive === (run.endedMs === undefined), `run ${run.id} ends with its last task`);
    for (const { id } of alive) assert(state.session.ledger.has(id), `the ledger has task ${id}`);
  }
  assert(instanceCount === state.instances.size, "every instance belongs to a run");
}

/** An attempt launches all members or none, and no member of an earlier one is left to run. */
function checkGang(state: State, run: RunRow): void {
  const members = state.instancesOf(run);
  const { WAITING, RUNNING } = state.countsOf(run);
  assert(members.length === run.instances, `gang ${run.id} has all its members`);
  assert(WAITING === 0 || WAITING === run.instances, `gang ${run.id} waits as a whole`);
  const attempts = new Set(members.map(({ launches, launch }) => `${launches} ${!launch}`));
  assert(attempts.size === 1, `the members of gang ${run.id} are in the same attempt`);
  const isIntact = members.every(({ state }) => state === "RUNNING" || state === "FINISHED");
  const isEnding = run.stop !== undefined || run.gangEnd !== undefined;
  assert(RUNNING === 0 || isIntact || isEnding, `gang ${run.id} ends with its first failure`);
  const earlier = members.flatMap((member) => state.archive.attemptsOf(member));
  for (const task of earlier.flatMap(({ tasks }) => tasks))
    assert(isOver(task), `task ${task.id} ended, or was given up, before the next attempt`);
}
