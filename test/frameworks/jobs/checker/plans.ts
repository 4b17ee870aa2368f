/** Random jobs. Their due times follow from arithmetic alone, not from the framework's model. */
import {
  type Job,
  type JobDefinition,
  missedPolicies,
  overlapPolicies,
  parentRules,
  type Schedule,
} from "../../../../worker/protocol/jobs/job.ts";
import { defined } from "../../../../worker/std/assert.ts";
import { DAY_MS, MINUTE_MS } from "../../../../worker/std/periods.ts";
import type { Prng } from "../../../../worker/std/prng.ts";

export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Due at `fromMs`, and then at each step. */
export interface Beat {
  readonly fromMs: number;
  readonly everyMs: number;
  readonly schedule: Schedule;
}

type Policies = Pick<
  Job,
  | "name"
  | "parents"
  | "when"
  | "missed"
  | "overlap"
  | "queueLimit"
  | "retries"
  | "backoff"
  | "softError"
  | "timeLimitSeconds"
  | "startDeadlineSeconds"
  | "pauseAfterFailures"
  | "highPriority"
>;

export interface Plan extends Policies {
  /** The steps that its schedules may have. Each divides a minute. Empty: it has no schedule. */
  readonly stepsSeconds: readonly number[];
  /** The one minute of the day outside its allowed hours. */
  readonly closed?: Period | undefined;
}

export function pick<T>(random: Prng, choices: readonly T[]): T {
  return defined(choices[random.below(choices.length)], "there is a choice");
}

/** Parents come before their children. */
export function randomPlans(
  random: Prng,
  names: readonly string[],
  nowMs: number,
): readonly Plan[] {
  const rarely = <T>(...choices: T[]) =>
    random.below(4) === 0 ? pick(random, choices) : undefined;
  const minuteMs = Math.ceil(nowMs / MINUTE_MS) * MINUTE_MS;
  return names.map((name, at) => {
    const isChild = random.below(at + 1) > 1;
    const parents = [...new Set([0, 1].map(() => pick(random, names.slice(0, at || 1))))];
    return {
      name,
      parents: isChild ? parents : undefined,
      stepsSeconds: isChild || (at > 0 && random.below(8) === 0) ? [] : [5, 10, 10, 20, 30],
      when: pick(random, parentRules),
      missed: pick(random, missedPolicies),
      overlap: pick(random, overlapPolicies),
      queueLimit: pick(random, [1, 3]),
      retries: pick(random, [0, 0, 1, 2]),
      backoff: { seconds: pick(random, [0, 2, 4]), factor: 2, maxSeconds: 6 },
      softError: random.below(4) === 0,
      highPriority: random.below(4) === 0,
      timeLimitSeconds: rarely(4, 10),
      startDeadlineSeconds: rarely(4, 20),
      pauseAfterFailures: rarely(1, 2),
      closed: rarely({ fromMs: minuteMs, toMs: minuteMs + MINUTE_MS }),
    };
  });
}

export function randomBeat(random: Prng, { stepsSeconds }: Plan, nowMs: number): Beat | undefined {
  if (stepsSeconds.length === 0) return undefined;
  const seconds = pick(random, stepsSeconds);
  const everyMs = seconds * 1_000;
  if (random.below(2) === 0) {
    const zone = pick(random, ["UTC", "Europe/Paris", "Asia/Kathmandu"]);
    return {
      everyMs,
      fromMs: 0,

      schedule: { cron: `*/${seconds} * * * * *`, zone },
    };
  }
  const fromMs = nowMs - (nowMs % everyMs) - DAY_MS + pick(random, [0, 0, 0, 1_000]);
  const interval = `R/${new Date(fromMs).toISOString()}/PT${seconds}S`;
  return { everyMs, fromMs, schedule: { interval } };
}

/** Includes both ends of the period. */
export function* dueTimesOf(beat: Beat, { fromMs, toMs }: Period): Iterable<number> {
  const passed = Math.max(0, Math.ceil((fromMs - beat.fromMs) / beat.everyMs));
  for (let ms = beat.fromMs + passed * beat.everyMs; ms <= toMs; ms += beat.everyMs) yield ms;
}

export function definitionOf({ stepsSeconds, closed, ...policies }: Plan): JobDefinition {
  const clock = (ms: number) => new Date(ms).toISOString().slice(11, 16);
  const allowedHours = closed && {
    from: clock(closed.toMs),
    to: clock(closed.fromMs),
    zone: "UTC",
  };
  return { ...policies, allowedHours, mem: 32, alarms: { lateSeconds: 15, longSeconds: 10 } };
}
