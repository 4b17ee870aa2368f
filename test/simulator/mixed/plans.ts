/** The judges of plans. A plan holds until something happens that it could not know. */
import { Moment, type Placed } from "./moment.ts";
import type { Moments } from "./progress.ts";
import {
  type Action,
  type History,
  isCrashing,
  isService,
  type Task,
  teamOf,
  type Work,
} from "./scenario.ts";

/** For the wait before stopping first, a proof, a drain of requests and a kill. */
const ROUND_SECONDS = 75;
/** For an earlier action to take effect, or for a kill. */
const SETTLE_SECONDS = 15;

/** What happened to a service from an action until anything else intervened. */
export function aftermathOf(history: History, action: Action, work: Work) {
  const { at, machine, deadline = Infinity } = action;
  const before = new Moment(history, at - 0.001);
  const last = new Moment(history, history.end);
  const isPlanned = ({ name }) => name === work.name || action.plan?.services[name];
  const others = history.tasks
    .filter((it) => it.machine !== machine && !isPlanned(it))
    .map(last.placed);
  const killed = others.filter((it) => it.state === "killed" && it.end >= at);
  // A victim's queue takes back the room that the service leaves.
  const isRefill = (task: Placed) =>
    killed.some((it) => it.name === task.name && it.end <= task.start);
  // The end of its own team's task on a drained machine frees quota, and lowers the team's share.
  const finished = history.tasks
    .filter((it) => it.machine === machine && it.state === "finished")
    .map(last.placed)
    .filter((it) => teamOf(it) === teamOf(work));
  const events = [
    ...finished.map((it) => it.end),
    ...history.actions.filter((it) => it !== action).map((it) => it.at),
    ...others.filter((it) => !isRefill(it)).map((it) => it.start),
    ...others.filter((it) => it.state !== "killed" || isService(it)).map((it) => it.end),
  ];
  const until = Math.min(
    history.end,
    at + deadline - 1,
    ...events.filter((it) => it > at - SETTLE_SECONDS),
  );
  if (until <= at || !before.isCalm() || history.fleets.length > 0 || before.notice(work)) return;
  const end = new Moment(history, until - 0.1);
  const started = end.started(work).filter((it) => it.start >= at);
  const victims = killed.filter(
    (task) => !task.spare && task.end < until && started.some((it) => follows(it, task)),
  );
  return { before, end, started, victims, killed: killed.filter((it) => it.end < until) };
}

function follows({ machine, start }: Task, victim: Task): boolean {
  return machine === victim.machine && Math.abs(start - victim.end) < 2;
}

/** An update or a drain finishes, waits, stops instances first and preempts as its plan says. */
export function* judgePlans([{ history }]: Moments) {
  for (const action of history.actions.filter((it) => it.plan && it.type !== "scale"))
    for (const work of new Moment(history, action.at).works) {
      const text = action.plan.services[work.name];
      if (!text || work.kind !== "service" || work.volume || work.waitsFor || isCrashing(work))
        continue;
      for (const fact of surprisesOf(history, action, work))
        yield `"${text}", but ${work.name} ${fact}`;
    }
}

function* surprisesOf(history: History, action: Action, work: Work) {
  const { before, end, started, victims, killed } = aftermathOf(history, action, work) ?? {};
  if (!end || before.lacking(work) !== 0 || before.tasksOf(work).length !== before.wanted(work))
    return;
  const says = (pattern: RegExp) => pattern.exec(action.plan.services[work.name]);
  if (says(/after its current update|waits until its deadline/)) return;
  const texts = Object.values(action.plan.services);
  // Offers decide which of a drain's services gets the last free room.
  if (texts.some((it) => /may not get that room/.test(it))) return;
  const count = before.wanted(work);
  const old = before.tasksOf(work).filter((it) => !action.machine || it.machine === action.machine);
  const stops = old.filter((it) => it.end < end.at);
  const fewest = Math.min(
    count,
    ...stops.map((it) => new Moment(history, it.end).tasksOf(work).length),
  );
  const isDone = old.length > 0 && stops.length === old.length && end.lacking(work) === 0;
  const waits = says(/would stall|To make room|no room|quota limit|stopped at the drain deadline/);
  const [, amount = 0, unit] = says(/delayed by up to ([\d.]+) (s|min)/) ?? [];
  const delay = says(/preempts/) ? end.longestNotice() + amount * (unit === "min" ? 60 : 1) : 0;
  const round = ROUND_SECONDS + (work.warmUp ?? 0) + delay;
  const isDue =
    old.length > 0 && end.at > action.at + (old.length + (work.migrates ? 1 : 0)) * round;
  const kept = says(/Replacements start/) ? count : Number(says(/keeping at least (\d+)/)?.[1]);
  const when = `before ${end.at.toFixed()} s`;
  if (fewest < kept) yield `had ${fewest} instances ${when}`;
  // The services of a drain compete, so its warning is true if any of them stays.
  const stays = (it: Placed) =>
    it.machine === action.machine && it.kind !== "daemon" && isService(it);
  if (waits && isDone && !says(/may yet win room/) && !end.running.some(stays))
    yield `finished ${when}`;
  if (waits) return;
  if (isDue && !isDone) yield `did not finish, with ${started.length} new tasks ${when}`;
  if (isDone && says(/before (its|their) successor/) && fewest === count)
    yield `stopped nothing first ${when}`;
  // Its victims may be instances of the drain's other services.
  const isEvicted = (it: Task) =>
    it.state === "killed" && it.name !== work.name && started.some((own) => follows(own, it));
  if (isDone && says(/preempts/) && killed.length === 0 && !history.tasks.some(isEvicted))
    yield `preempted nothing ${when}`;
  // The services of one drain share the room of their victims.
  const isAnnounced = texts.some((it) => /preempts|may preempt/.test(it));
  // Another service's update may have given the notice before the action.
  const isOthers = before.waiting.some(isService);
  if (!isAnnounced && !isOthers && victims.length > 0) yield `preempted ${victims[0].name} ${when}`;
}

/** A retirement names the batch work that it stops, stops it at its deadline, and ends. */
export function* judgeRetirements([{ history }]: Moments) {
  for (const action of history.actions.filter((it) => it.retires)) {
    const { at, machine, deadline, lasts, plan } = action;
    const [before, end] = [at - 0.001, at + lasts].map((it) => new Moment(history, it));
    const isFault = (it: Action) => it !== action && it.at >= at && "lasts" in it;
    if (!before.isCalm() || end.at > history.end) continue;
    const text = `the retirement of ${machine} before ${end.at} s`;
    if (!plan.steps.includes(`up to ${deadline} s`) || !plan.steps.includes("logs"))
      yield `${text} did not name its deadline and the logs`;
    const named = /^Stop the remaining.*/m.exec(plan.steps)?.[0].split(/\W+/) ?? [];
    const batch = before.running.filter(
      (it) =>
        it.machine === machine && it.start < at - 1 && ["run", "gang", "job"].includes(it.kind),
    );
    const stopped = batch.filter(
      (it) => it.state === "killed" && end.all("cancel", it).length === 0,
    );
    for (const { name } of stopped) if (!named.includes(name)) yield `${text} did not name ${name}`;
    if (end.actions.some(isFault)) continue;
    for (const task of stopped.filter((it) => !it.spare && !end.notice(it) && it.kind !== "gang"))
      if (Math.abs(task.end - at - deadline) > SETTLE_SECONDS)
        yield `${text} stopped ${task.name} after ${task.end - at} s`;
    // It checks the room again just before it drains.
    if (!/^retired|cannot move/.test(plan.outcome)) yield `${text} ended with: ${plan.outcome}`;
    if (end.running.some((it) => it.machine === machine) && plan.outcome === "retired")
      yield `${text} left tasks running`;
  }
}
