/** Says whether work can start now, later or never, and why. */

import type { WhyGroup } from "../../protocol/rimrock/operator.ts";
import type { RunFit } from "../../protocol/runs/runs.ts";
import { idleText, spareLoads } from "../../sdk/idle-services.ts";
import { type Needs, totalScalars } from "../../sdk/placement/needs.ts";
import { firstLine } from "../../std/first-line.ts";
import { formatAmounts, formatCount, formatNumber, formatResource } from "../../std/readable.ts";
import { FitCheck, type FitContext, withoutCpus } from "./check.ts";
import { FULL, type Line, mastersLine } from "./lines.ts";
import { askWhy } from "./survey.ts";

/** Most work fits on the emptiest few agents, so the others are rarely read. */
const AGENTS_NAMED = 10;

export interface Fit extends RunFit {
  /** For work that waits. A plan has only the sentence. */
  readonly line?: Line;
}

/** The reasons of agents whose free resources are in an offer. */
const OFFERED = /^OFFERED|_SHARE$|^HIGHER_PRIORITY$|^CAME_LATER$|^DRAWN$/;

/** When and where instances would start that may run one after the other. */
export async function fitOf(context: FitContext, needs: Needs, instances: number): Promise<Fit> {
  const check = await FitCheck.read(context, "first");
  const fit = await ordinaryFitOf(context, check, needs, instances);
  const isWaiting = fit.starts === "LATER" && fit.agents.length === 0;
  // Only gangs have a limit per agent, and even one of a single member cannot use spare CPUs.
  if (!isWaiting || needs.perAgent !== undefined) return fit;
  const hint = keptHint(check, needs) ?? (await spareHint(context, check, needs));
  if (hint === undefined) return fit;
  const line = needs.spare && fit.line?.cause === "FULL" ? spareLine(needs) : fit.line;
  return { ...fit, line, sentence: `${fit.sentence} ${hint}` };
}

function spareLine(needs: Needs): Line {
  const cpus = formatResource("cpus", totalScalars(needs).get("cpus"));
  const text = `No agent has ${cpus} free or spare; it starts when other work ends or goes idle.`;
  return { cause: "LACK", text };
}

/** The agent looks free, but its resources are kept for a service that restarts. */
function keptHint(check: FitCheck, needs: Needs): string | undefined {
  for (const machine of check.survey.machines) {
    const kept = machine.holds?.find((it) => it.kept);
    if (kept && check.matches(machine, needs))
      return `On ${machine.hostname}, ${formatAmounts(kept.held)} are kept for ${kept.claim?.name ?? "other work"}.`;
  }
  return undefined;
}

/** What spare CPUs could do for work that lacks nothing but CPUs. */
async function spareHint(
  { operator: { records } }: FitContext,
  check: FitCheck,
  needs: Needs,
): Promise<string | undefined> {
  const rest = withoutCpus(needs);
  if (!check.hasRoom(rest) || check.shortOfQuota(rest, 1)) return undefined;
  if (check.hasRoom(needs) && !check.shortOfQuota(needs, 1)) return undefined;
  if (needs.spare) return "It also starts if one agent has enough spare CPUs.";
  const tasks = await spareLoads((route, query) => records.read(route, query));
  const usable = tasks.filter(({ agentId }) => check.hasRoom(rest, agentId));
  const idle = idleText(usable, totalScalars(needs).get("cpus") ?? 0);
  return idle && `${idle} To run on them, use --spare ('spare: true').`;
}

/** Without spare CPUs, whose amounts only the master knows. */
async function ordinaryFitOf(
  context: FitContext,
  check: FitCheck,
  needs: Needs,
  instances: number,
): Promise<Fit> {
  const never = check.overQuota(needs, 1);
  if (never !== undefined) return { starts: "NEVER", sentence: never, agents: [] };
  let fit = fitOn(check, needs, instances);
  if (fit.starts !== "NOW" && check.isPartial)
    fit = fitOn(await FitCheck.read(context, "all"), needs, instances);
  if (fit.starts !== "NOW") return fit;
  // Other frameworks' offers pass in a moment, so only quota and holds count here.
  const reasons = await mastersReasons(context, needs);
  const quota = reasons.find(({ reason }) => reason.startsWith("QUOTA"));
  const isPassing = reasons.some(({ reason }) => OFFERED.test(reason));
  const held = isPassing ? undefined : reasons.find(({ reason }) => reason === "HELD_FOR_CLAIM");
  const excess = check.overQuota({ ...needs, spare: false }, instances);
  const sentence = excess ?? quota?.text ?? held?.text;
  const line = excess === undefined && quota ? mastersLine(quota) : undefined;
  return sentence === undefined ? fit : { starts: "LATER", sentence, line, agents: [] };
}

/** When and where instances would start that all start together. */
export async function gangFitOf(context: FitContext, needs: Needs, members: number): Promise<Fit> {
  let check = await FitCheck.read(context, "first");
  if (
    check.isPartial &&
    (check.overCapacity(needs, members) ?? check.shortOfRegion(needs, members))
  )
    check = await FitCheck.read(context, "all");
  const gang = `gang of ${formatNumber(members)}`;
  const barred = (
    starts: Fit["starts"],
    sentence: string | undefined,
    line: Line,
  ): Fit | undefined =>
    sentence === undefined ? undefined : { starts, sentence, line, agents: [] };
  const fit =
    barred("NEVER", check.overQuota(needs, members), {
      cause: "QUOTA",
      text: `The ${gang} exceeds the quota of its team; ask for less, or raise the quota.`,
    }) ??
    barred("NEVER", check.overCapacity(needs, members), {
      cause: "UNFIT",
      text: `Too few agents can run the ${gang}, even when idle; ask for less, or add agents.`,
    }) ??
    barred("LATER", check.shortOfQuota(needs, members), {
      cause: "QUOTA",
      text: `Quotas leave too little for the ${gang}; stop other work, or change the quotas.`,
    }) ??
    barred("LATER", check.shortOfRegion(needs, members), {
      cause: "UNFIT",
      text: `No single region has room for the ${gang}; wait, or use --spread.`,
    }) ??
    (await fitOf(context, needs, members));
  if (fit.starts === "NOW") return fit;
  const lead = fit.starts === "LATER" ? "is waiting for room" : "cannot start on this cluster";
  const text = `No room for the whole ${gang}; it starts when other work ends, or on new agents.`;
  const line: Line = fit.line && fit.line !== FULL ? fit.line : { cause: "FULL", text };
  return { ...fit, line, sentence: `The ${gang} ${lead}. ${fit.sentence}` };
}

/** Why the master would not offer the role these resources now. None if it would. */
export async function mastersReasons(
  { operator }: FitContext,
  needs: Needs,
): Promise<readonly WhyGroup[]> {
  const { groups = [] } = await askWhy(operator, needs);
  return groups.some(({ reason }) => reason === "AVAILABLE") ? [] : groups;
}

function fitOn(check: FitCheck, needs: Needs, instances: number): Fit {
  const never = check.overCapacity(needs, 1);
  if (never !== undefined) {
    const line = { cause: "UNFIT", text: firstLine(never) } as const;
    return { starts: "NEVER", sentence: never, line, agents: [] };
  }
  const { sites, sentence } = check.place(needs, instances);
  const used = [...new Set(sites)];
  const agents = used.slice(0, AGENTS_NAMED).map(({ agentId: id, hostname }) => ({ id, hostname }));
  // Only gangs have a limit per agent.
  const atOnce = needs.perAgent === undefined ? 1 : instances;
  const fleet = sentence === undefined ? undefined : check.fleetFor(needs, atOnce);
  if (fleet !== undefined) {
    const quota = needs.spare ? undefined : check.shortOfQuota(needs, atOnce);
    if (quota !== undefined)
      return {
        starts: "LATER",
        sentence: quota,
        line: { cause: "QUOTA", text: firstLine(quota) },
        agents,
      };
    const text = needs.spare
      ? "Fleets start no machines for work on spare CPUs, so it waits for room on an agent that is on. To start one, omit --spare ('spare: true')."
      : `The agents that are on have too little room; the fleet ${fleet} can start machines for it.`;
    return { starts: "LATER", sentence: text, line: { cause: "FULL", text }, agents };
  }
  if (sentence !== undefined) {
    const whole = check.withUnavailable(needs, sentence);
    const line: Line = whole === sentence ? FULL : { cause: "UNAVAILABLE", text: firstLine(whole) };
    return {
      starts: "LATER",
      sentence: check.withFleets({ needs, instances }, whole),
      line,
      agents,
    };
  }
  const where = formatCount(used.length, "agent");
  return { starts: "NOW", sentence: `Can start now, on ${where}.`, agents };
}
