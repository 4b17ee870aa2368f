/** The judges of how much room an operation gets: all that it needs, and no more. */
import { amountOf, Moment } from "./moment.ts";
import { aftermathOf } from "./plans.ts";
import { isOvertaken, type Moments, mayReclaim, victimsFor, wouldStart } from "./progress.ts";
import { type Action, isService, SMALL_MEM, teamOf, type Work } from "./scenario.ts";

/** For a claim, a contest and a launch. */
const SLACK_SECONDS = 45;

/** A canary, a one-off task or a drain's first replacement reclaims room within one notice. */
export function* judgeNewRoom(moments: Moments) {
  const { history } = moments[0];
  for (const action of history.actions.filter((it) => it.of || it.deadline)) {
    const before = new Moment(history, action.at - 0.001);
    const end = new Moment(history, action.at + before.longestNotice() + SLACK_SECONDS);
    const work = end.works.find(({ name }) => name === action.name);
    const disturbs = (it: Action) => it !== action && it.at >= action.at && "lasts" in it;
    if (!work || end.at > history.end || !before.isCalm() || end.actions.some(disturbs)) continue;
    const during = moments.filter(({ at }) => action.at < at && at < end.at);
    const hasStarted = end.started(work).length > before.started(work).length;
    if (hasStarted || isOvertaken(end, work, end.at - action.at)) continue;
    for (const other of before.works.filter((it) => !isService(it) && !it.of))
      if (mayTakeFrom(other, { action, work, during, end }))
        yield `${work.name} has not preempted ${other.name} for its ${action.kind ?? "drain"} before ${end.at} s`;
  }
}

function mayTakeFrom(other: Work, { action, work, during, end }): boolean {
  const { history } = end;
  const { minRun = 0 } = end.setting("policy");
  const old = end
    .tasksOf(other)
    .filter((it) => it.start < action.at - minRun && it.machine !== action.machine);
  const victims = old.length > 0 && victimsFor(end, work, old);
  // The right must hold whether or not fair shares count the draining machine.
  const without = {
    ...history,
    machines: history.machines.filter(({ name }) => name !== action.machine),
    tasks: history.tasks.filter((it) => it.machine !== action.machine || it.name !== other.name),
  };
  const allows = (it: Moment) =>
    mayReclaim(it, work, victims) && wouldStart(it, work, victims, "reclaiming");
  return victims && during.every((it) => allows(it) && allows(new Moment(without, it.at)));
}

/** A drain or an update preempts nothing for a pending scale-up. */
export function* judgeGrowth([{ history }]: Moments) {
  for (const action of history.actions.filter((it) => it.type === "update" || it.deadline)) {
    const work = history.actions.find((it) => it.type === "submit" && it.name === action.name);
    const { before, end, victims, killed } = aftermathOf(history, action, work) ?? {};
    if (!end || work.kind !== "service") continue;
    const had = before.tasksOf(work).length;
    const hasRight =
      end.setting("policy").reclaimAfter || end.setting("quota", teamOf(work)).guarantee;
    // A scale-up may take what is left of a larger victim's room.
    const isExcuse = (it: Work) =>
      it.spare || it.mem || it.kind === "gang" || end.rank(work, it) > 0;
    if (had >= before.wanted(work) || hasRight || killed.some(isExcuse)) continue;
    const spill = Math.max(work.cpus, ...killed.map(({ cpus }) => cpus)) - work.cpus;
    const has = end
      .tasksOf(work)
      .filter((it) => it.machine !== action.machine && it.version === end.version(work)).length;
    const moved = before.running.filter((it) => isService(it) && it.machine === action.machine);
    if (
      victims.length > 0 &&
      has > had + Math.ceil(spill / work.cpus) * Math.max(had, moved.length)
    )
      yield `${work.name} grew from ${had} to ${has} instances by its ${action.type} before ${end.at.toFixed()} s`;
  }
}

/** A Slurm job gets all that daemons leave of the largest machine. `WAITS` and `LEFT` start it. */
export function* judgeWholeNodes([{ history }]: Moments) {
  for (const { name, at, slurm, cpus, mem } of history.actions.filter((it) => it.slurm)) {
    const { works, fixed } = new Moment(history, at);
    const daemons = works.filter(({ kind }) => kind === "daemon");
    const [largest] = fixed.toSorted((a, b) => b.cpus - a.cpus);
    // A fleet's machine that has no agent yet counts with 95% of its memory.
    const parts = history.fleets.length > 0 ? [1, 0.95] : [1];
    const mems = parts.map((it) => Math.floor(it * largest.mem) - daemons.length * SMALL_MEM);
    if (
      !mems.includes(mem) ||
      cpus !== (slurm === "--mem=0" ? 1 : largest.cpus - amountOf(daemons))
    )
      yield `${name} got ${cpus} CPUs and ${mem} MB with ${slurm} at ${at} s`;
  }
}
