/** Where a run would start, and why it waits. Asks the master, so it is current after any sleep. */

import type { WhyAnswer, WhyGroup } from "../protocol/rimrock/operator.ts";
import type { RunFit } from "../protocol/runs.ts";
import { SchedulerError } from "../sdk/error.ts";
import type { Operator } from "../sdk/operator.ts";
import { capacityFor } from "../sdk/placement/capacity.ts";
import { type Needs, totalScalars } from "../sdk/placement/needs.ts";
import { formatCount } from "../std/readable.ts";
import type { Session } from "./core/session.ts";
import { emptied, minus, quotaProblem, type Survey, surveyMachines, withRoom } from "./machines.ts";

/** Most runs fit on the emptiest few agents, so the others are rarely read. */
const AGENTS_READ = { first: 100, all: 10_000 };
const AGENTS_NAMED = 10;

interface Asker {
  readonly operator: Operator;
  state(): { readonly session: Session };
}

export async function fitOf(visit: Asker, needs: Needs, instances: number): Promise<RunFit> {
  const wish = { needs, instances, homeRegion: visit.state().session.homeRegion };
  const read = (limit: number) => surveyMachines(visit.operator, { limit, wantsDetails: false });
  const survey = await read(AGENTS_READ.first);
  const overQuota = (count: number) => {
    const amounts = Array.from(totalScalars(needs), ([name, it]) => [
      name,
      Math.round(it * count * 1_000) / 1_000,
    ]);
    return quotaProblem(needs.role, Object.fromEntries(amounts), survey);
  };
  const never = overQuota(1);
  if (never !== undefined) return { starts: "NEVER", sentence: never, agents: [] };
  let fit = fitOn(survey, wish);
  if (fit.starts !== "NOW" && !survey.isComplete) fit = fitOn(await read(AGENTS_READ.all), wish);
  if (fit.starts !== "NOW") return fit;
  // Other frameworks' offers pass in a moment, so only quota counts here.
  const quota = (await mastersReasons(visit, needs)).find(({ reason }) =>
    reason.startsWith("QUOTA"),
  );
  const sentence = overQuota(instances) ?? quota?.text;
  return sentence === undefined ? fit : { starts: "LATER", sentence, agents: [] };
}

/** Returns a function that says why needs could never be met. Undefined: there are no agents. */
export async function fitChecker(visit: Asker) {
  const { homeRegion } = visit.state().session;
  const read = (limit: number) => surveyMachines(visit.operator, { limit, wantsDetails: false });
  let survey = await read(AGENTS_READ.first);
  if (survey.machines.length === 0) return undefined;
  return async (needs: Needs): Promise<string | undefined> => {
    const wish = { needs, instances: 1, homeRegion };
    if (!survey.isComplete && whyNever(survey, wish)) survey = await read(AGENTS_READ.all);
    return (
      quotaProblem(needs.role, Object.fromEntries(totalScalars(needs)), survey) ??
      whyNever(survey, wish)
    );
  };
}

export async function whyWaiting(
  visit: Asker,
  { needs, obstacle }: { readonly needs: Needs; readonly obstacle?: string | undefined },
): Promise<string> {
  if (visit.state().session.frameworkId === undefined)
    return "The framework is connecting to the master.";
  try {
    const { starts, sentence } = await fitOf(visit, needs, 1);
    if (starts !== "NOW") return sentence;
    return (
      obstacle ??
      (await mastersReasons(visit, needs))[0]?.text ??
      "There is room, and it waits for the master's offer."
    );
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    return `It waits for an offer, and the master does not say why: ${error.message}`;
  }
}

type Wish = Parameters<typeof capacityFor>[1];

function whyNever({ machines }: Survey, wish: Wish): string | undefined {
  // Instances may run one after the other, so room for one is enough.
  return capacityFor(machines.map(emptied), { ...wish, instances: 1 }).sentence;
}

function fitOn(survey: Survey, wish: Wish): RunFit {
  const never = whyNever(survey, wish);
  if (never !== undefined) return { starts: "NEVER", sentence: never, agents: [] };
  const free = survey.machines
    .filter(({ state }) => state === "ACTIVE")
    .map((it) => withRoom(it, minus(it.total, it.allocated)));
  if (free.length === 0)
    return { starts: "LATER", sentence: "No agent takes tasks now.", agents: [] };
  const { sites, sentence } = capacityFor(free, wish);
  const used = [...new Set(sites)];
  const agents = used.slice(0, AGENTS_NAMED).map(({ agentId: id, hostname }) => ({ id, hostname }));
  return sentence === undefined
    ? {
        starts: "NOW",
        sentence: `It can start now, on ${formatCount(used.length, "agent")}.`,
        agents,
      }
    : { starts: "LATER", sentence: `Too little is free now. ${sentence}`, agents };
}

/** Why the master would not offer the role the room now. None if it would. */
async function mastersReasons({ operator }: Asker, needs: Needs): Promise<readonly WhyGroup[]> {
  const resources = Array.from(totalScalars(needs), (pair) => pair.join(":")).join(";");
  const { groups = [] } = await operator.records.get<WhyAnswer>("/why", {
    role: needs.role,
    resources,
  });
  return groups.some(({ reason }) => reason === "AVAILABLE") ? [] : groups;
}
