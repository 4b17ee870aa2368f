/** Finds what takes the room that a claim lacks, on the agents that match it. It only reads. */

import { agentStateWord } from "../../protocol/records/agent-state.ts";
import { quantityOf } from "../../resources/quantities.ts";
import { formatAmounts, formatCount } from "../../std/readable.ts";
import { endMsOf, NEVER } from "../claim/blockers.ts";
import { Fitter, without } from "../claim/openings.ts";
import type { ClaimStanding } from "../claim/standing.ts";
import { hasPort } from "../facts/claim-ports.ts";
import { holdsResources } from "../facts/task.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { increment } from "../state/counters.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { agentStanding } from "./agent.ts";
import { amountsOf } from "./values.ts";

/** A list explains many claims, and each agent costs as much as its tasks. */
const AGENTS_READ = 100;
/** Only a few agents may be large enough, or have GPUs. */
const AGENTS_SIZED = 2_000;

export interface Crowding {
  /** Sentences that say what has the resources, and how much. */
  readonly causes: readonly string[];
  /** "2 matching agents are drained" */
  readonly unavailable: string | undefined;
  /** A resource that the staying tasks use up. */
  readonly lacking: string | undefined;
  /** Earlier work in the queue holds a part of the room. */
  readonly isHeld: boolean;
  /** The tasks that stay on agents where the claim would otherwise have more room. */
  readonly staying: readonly TaskRow[];
  /** A fixed port that none of the agents offers to the role. */
  readonly absentPort: number | undefined;
}

export function crowdingOf(state: MasterState, claim: ClaimRow, nowMs: number): Crowding {
  const fitter = new Fitter(state, claim);
  const all: AgentRow[] = [];
  const suitable: AgentRow[] = [];
  let isPartial = false;
  for (const agent of state.tables.agent.values()) {
    if (!fitter.accepts(agent)) continue;
    all.push(agent);
    if (fitter.capacityOf(agent) > 0) suitable.push(agent);
    isPartial = suitable.length > AGENTS_READ || all.length > AGENTS_SIZED;
    if (isPartial) break;
  }
  const used = new Map<string, number>();
  const held = new Map<string, number>();
  const unavailable = new Map<string, number>();
  const available: AgentRow[] = [];
  for (const agent of suitable) {
    if (fitter.mayHold(agent, nowMs)) available.push(agent);
    else increment(unavailable, unavailability(agent));
  }
  const staying = available.flatMap((agent) => {
    const tasks = state.index
      .tasksOfAgent(agent.id)
      .filter((it) => holdsResources(it) && endMsOf(state, it) === NEVER);
    const paper = fitter.paperOf(agent);
    const kept = state.index
      .keptOfAgent(agent.id)
      .filter((it) => claimKey(it.frameworkId, it.claimId) !== fitter.key);
    const rest = [...tasks, ...kept].reduce(
      (room, { resources }) => without(room, resources),
      paper,
    );
    const next = fitter.instancesIn(rest) + 1;
    if (next > fitter.capacityOf(agent)) return [];
    const amounts = [fitter.usableOf(agent), paper, rest].map((it) => fitter.amountsIn(it));
    for (const [kind, each] of Object.entries(fitter.shape)) {
      const [total = 0, unheld = 0, left = 0] = amounts.map((it) => quantityOf(it, kind));
      if (left >= next * each) continue;
      const isFixedPort = kind.startsWith("ports:");
      if (total > unheld) increment(held, isFixedPort ? "ports" : kind, total - unheld);
      if (unheld > left && !isFixedPort) increment(used, kind, unheld - left);
    }
    return tasks;
  });
  const about = isPartial ? "at least " : "";
  const sentence = (lead: string, sums: ReadonlyMap<string, number>): readonly string[] =>
    sums.size > 0 ? [`${lead} ${about}${formatAmounts(amountsOf(Object.fromEntries(sums)))}.`] : [];
  const absences = Array.from(
    unavailable,
    ([word, count]) =>
      `${isPartial ? "At least " : ""}${formatCount(count, "matching agent is", "matching agents are")} ${word}`,
  );
  const causes = [
    ...sentence("Services and other tasks that do not end use", used),
    ...sentence("Earlier work in the queue holds", held),
    ...absences.map((it) => `${it}.`),
  ];
  const isAbsent = (port: number): boolean =>
    port > 0 &&
    !isPartial &&
    all.length > 0 &&
    !all.some((it) => hasPort(fitter.usableOf(it), port));
  const absentPort = claim.ports?.find(isAbsent);
  const [isHeld, [lacking]] = [held.size > 0, used.keys()];
  return { causes, unavailable: absences[0], lacking, isHeld, staying, absentPort };
}

/** Why a claim catches up with only some instances. The planner need not know if all ever fit. */
export function partialCause(
  state: MasterState,
  { claim, holds }: ClaimStanding,
): "TOO_LARGE" | "NO_ROOM" | undefined {
  const { catchUp } = state.tables.plan.get(keyOf.claim(claim)) ?? {};
  const cause = catchUp?.cause;
  if (cause === undefined || cause === "MORE") return undefined;
  if (cause === "TOO_LARGE") return cause;
  if (holds.length === 0) return undefined;
  const fitter = new Fitter(state, claim);
  let left = Math.min(claim.count, CLAIM_AGENTS_MAX);
  for (const agent of state.tables.agent.values()) {
    if (agent.connection.state === "CONNECTED" && fitter.accepts(agent))
      left -= fitter.capacityOf(agent);
    if (left <= 0) return catchUp?.isOversize ? undefined : "NO_ROOM";
  }
  return "TOO_LARGE";
}

function unavailability(agent: AgentRow): string {
  const standing = agentStanding(agent);
  return standing.state === "ACTIVE" ? "due for maintenance" : agentStateWord(standing);
}
