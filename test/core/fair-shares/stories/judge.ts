/**
 * Judges a story by its attempts. Failures name these rules:
 *
 * 1. People in a team get equal parts, whatever the sizes of their tasks.
 * 2. No GPU idles while GPU work waits, and no CPU of a GPU machine idles when none does.
 * 3. A team can reclaim its share. No task is stopped needlessly, and no teams take turns at it.
 * 4. Shares can remember past use, but that locks nobody out.
 * 5. A quota protects a team from other teams, and not from its own priorities.
 */
import { GPU_USE_MIN, judgeGangs, judgeGpus, judgeNewcomer, judgePeople } from "./averages.ts";
import {
  judgeReclaiming,
  judgeUrgent,
  judgeVictims,
  LATE_SECONDS_MAX,
  VICTIM_RATIO_MAX,
} from "./preemptions.ts";
import { type Attempt, type Check, type Story, sum } from "./story.ts";

export interface Outcome {
  readonly failures: string[];
  /** What the judges saw, for the report. */
  readonly facts: string[];
  /** For each arriving role, the time to its share beyond delay, minimum run time and notice. */
  readonly lateSeconds: number[];
  victims: number;
  fewestVictims: number;
  /** The fraction of GPUs in use while GPU work waits. */
  gpuUse?: number;
}

const JUDGES: Record<Check, typeof judgeVictims> = {
  people: judgePeople,
  gpus: judgeGpus,
  reclaim: judgeReclaiming,
  gangs: judgeGangs,
  newcomer: judgeNewcomer,
  urgent: judgeUrgent,
};

export function judgeStory(story: Story, attempts: readonly Attempt[]): Outcome {
  const outcome = { failures: [], facts: [], lateSeconds: [], victims: 0, fewestVictims: 0 };
  for (const check of story.checks) JUDGES[check](story, attempts, outcome);
  judgeVictims(story, attempts, outcome);
  return outcome;
}

export function outcomeText({ failures, facts, victims, fewestVictims }: Outcome): string {
  const stopped = victims > 0 ? [`${victims} victims (fewest ${fewestVictims})`] : [];
  const lines = [...new Set(failures)].slice(0, 4).map((failure) => `\n       ${failure}`);
  return `${failures.length > 0 ? "FAILED" : "ok    "} ${[...facts, ...stopped].join("; ")}${lines.join("")}`;
}

export function hasFewVictims(outcomes: readonly Outcome[]): boolean {
  const fewest = sum(outcomes, (it) => it.fewestVictims);
  // In a small sample, one story whose bound is out of reach decides the ratio.
  return fewest < 100 || sum(outcomes, (it) => it.victims) <= VICTIM_RATIO_MAX * fewest;
}

/** The three figures, over all outcomes that have them. */
export function figuresText(outcomes: readonly Outcome[]): string {
  const late = outcomes.flatMap((it) => it.lateSeconds).sort((a, b) => a - b || 0);
  const gpuUses = outcomes.flatMap((it) => it.gpuUse ?? []);
  const victims = sum(outcomes, (it) => it.victims);
  const fewest = sum(outcomes, (it) => it.fewestVictims);
  const seconds = (value: number) => (value === Infinity ? "never" : `${value.toFixed(0)} s`);
  const percent = (fraction: number) => `${(100 * fraction).toFixed(1)}%`;
  return [
    late.length > 0 &&
      `share reached, beyond the delay and notice: median ${seconds(late[late.length >> 1])}, worst ${seconds(late.at(-1))} of ${late.length}; target ${LATE_SECONDS_MAX} s`,
    victims > 0 &&
      `preemptions: ${victims}, ${(victims / fewest).toFixed(2)} times the fewest possible; target ${VICTIM_RATIO_MAX}`,
    gpuUses.length > 0 &&
      `GPUs in use while GPU work waits: average ${percent(sum(gpuUses, (it) => it) / gpuUses.length)}, worst ${percent(Math.min(...gpuUses))} of ${gpuUses.length}; target ${percent(GPU_USE_MIN)}`,
  ]
    .filter(Boolean)
    .join("\n");
}
