/**
 * The random faults of a seed. Each one that happens is recorded as a step that injects exactly it.
 *
 * A seed uses only some of the kinds, because one kind can hide what another would reveal.
 * Source: Groce et al., "Swarm Testing", ISSTA 2012.
 */
import { unreachable } from "../../../worker/std/assert.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import type { TestCluster } from "../test-cluster.ts";
import type { Chooser } from "./faults.ts";
import { faultsOf } from "./injector.ts";
import type { Message } from "./messages.ts";
import { canSuffer, type Effect, type FaultOptions } from "./rules.ts";
import {
  agentStep,
  breakStreamStep,
  ownStep,
  restartMasterStep,
  ruleStep,
  type Step,
  timedStep,
} from "./steps.ts";

/**
 * A kind of random fault. Most are named after the method that injects them.
 *
 * - `lose`, `loseResponse`, `delay`, `repeat`, `breakStream`: a scheduler's connection
 * - `cut`, `crash`, `kill`, `drain`: an agent, for between a second and 10 minutes
 * - `restartMaster`: `cluster.master.restart()`
 * - `defined`: the test's own faults, from `cluster.defineFault`
 * - `failTask`, `slowTask`: a task; these two are off by default
 */
export type FaultKind =
  | "lose"
  | "loseResponse"
  | "delay"
  | "repeat"
  | "breakStream"
  | "cut"
  | "crash"
  | "kill"
  | "drain"
  | "restartMaster"
  | "defined"
  | "failTask"
  | "slowTask";

type TimedKind = Exclude<FaultKind, Effect["type"]>;

export const IS_DEFAULT: { readonly [K in FaultKind]: boolean } = {
  lose: true,
  loseResponse: true,
  delay: true,
  repeat: true,
  breakStream: true,
  cut: true,
  crash: true,
  kill: true,
  drain: true,
  restartMaster: true,
  defined: true,
  failTask: false,
  slowTask: false,
};

const EFFECTS: readonly Effect["type"][] = [
  ...(["lose", "loseResponse", "delay", "repeat"] as const),
  ...(["failTask", "slowTask"] as const),
];

/** On both sides of the 75 s after which the master gives an agent up. */
const OUTAGES = ["1s", "5s", "20s", "1min", "100s", "2min", "3min", "10min"];
/**
 * Below the SDK's time limit. A scheduler has no defense against some calls that arrive after it
 * has given up on them: a late SUBSCRIBE looks like another instance that takes over.
 */
const CALL_DELAYS_MS = [50, 500, 2_000, 9_000];
const DELAYS_MS = [50, 500, 2_000, 10_000, 30_000, 90_000];
/** The master executes any other call twice, so nothing between it and a scheduler may retry it. */
const REPEATABLE = [
  "UPDATE",
  "UPDATE_OPERATION_STATUS",
  "ACKNOWLEDGE",
  "KILL",
  "RECONCILE",
  "DECLINE",
  "REVIVE",
  "SUPPRESS",
];
/** Heartbeats would use up the faults, and a scheduler cannot guess an ERROR that it has missed. */
const SPARED = ["HEARTBEAT", "ERROR"];
/** Keeps a long test's list short enough to shrink. */
const MESSAGE_FAULTS_MAX = 40;

/** Call it before the test runs. The returned list grows as faults happen. */
export function injectRandomFaults(
  cluster: TestCluster,
  { seed, kinds }: { readonly seed: number; readonly kinds: readonly FaultKind[] },
): readonly Step[] {
  const random = prng(seed).fork("faults");
  const chosen = swarm(kinds, random);
  const steps: Step[] = [];
  const faults = faultsOf(cluster);
  const effects = EFFECTS.filter((type) => chosen.includes(type));
  faults.chooser = chooser(effects, random.fork("messages"), steps);
  const timed = chosen.filter((kind): kind is TimedKind => !EFFECTS.some((it) => it === kind));
  for (const { kind, atMs } of timetable(timed, random)) {
    faults.schedule(atMs, () => {
      const step = stepOf(kind, cluster, random);
      if (step === undefined) return;
      steps.push(timedStep(atMs, step));
      return step.apply(cluster);
    });
  }
  return steps;
}

function pick<T>(choices: readonly T[], random: Prng): T | undefined {
  return choices[random.below(choices.length)];
}

function swarm(kinds: readonly FaultKind[], random: Prng): FaultKind[] {
  const count = pick([1, 2, 3, Math.ceil(kinds.length / 2), kinds.length], random);
  const chosen = random.shuffle([...kinds]).slice(0, count);
  // A test defines a fault because it matters more than any one of ours.
  const addsOwn = kinds.includes("defined") && !chosen.includes("defined") && random.below(4) === 0;
  return addsOwn ? [...chosen, "defined"] : chosen;
}

/**
 * The length of the test is unknown. So half of the times are spread evenly over the orders of
 * magnitude from 10 ms to an hour, and the others over the first seconds or minutes.
 */
function timetable(
  kinds: readonly TimedKind[],
  random: Prng,
): { readonly kind: TimedKind; readonly atMs: number }[] {
  const count = pick([4, 8, 16], random) ?? 0;
  const spanMs = pick([10_000, 60_000, 180_000], random) ?? 0;
  const times = Array.from({ length: count }, (_, at) =>
    at % 2 === 0 ? 10 * 360_000 ** random.next() : 10 + spanMs * random.next(),
  );
  // Round, because people read them.
  const rounded = times.map((ms) => Number(ms.toPrecision(ms < 100_000 ? 2 : 3)));
  return [...new Set(rounded)].flatMap((atMs) => {
    const kind = pick(kinds, random);
    return kind === undefined ? [] : [{ kind, atMs }];
  });
}

/** The target is chosen only now, because the test may have added agents and faults. */
function stepOf(kind: TimedKind, cluster: TestCluster, random: Prng): Step | undefined {
  switch (kind) {
    case "breakStream":
      return breakStreamStep;
    case "restartMaster":
      return restartMasterStep;
    case "defined": {
      const name = pick([...faultsOf(cluster).defined.keys()], random);
      return name === undefined ? undefined : ownStep(name);
    }
    case "cut":
    case "crash":
    case "kill":
    case "drain": {
      const name = pick(faultsOf(cluster).host.agentsFor(kind), random);
      return name === undefined ? undefined : agentStep(name, kind, pick(OUTAGES, random) ?? "");
    }
    default:
      return unreachable(kind);
  }
}

function chooser(types: readonly Effect["type"][], random: Prng, steps: Step[]): Chooser {
  const rate = pick([0.03, 0.1, 0.25], random) ?? 0;
  const seen = new Map<string, number>();
  /** How many earlier messages a rule with these options would have matched. */
  const count = ({ name }: Message, options: FaultOptions): FaultOptions => {
    const key = JSON.stringify([name, options.task, options.state]);
    const skip = seen.get(key) ?? 0;
    seen.set(key, skip + 1);
    return skip > 0 ? { ...options, skip } : options;
  };
  let left = MESSAGE_FAULTS_MAX;
  return (message, mayHit) => {
    const { name, tasks, state } = message;
    const byCount = count(message, {});
    const [byTask] = tasks.map((task) => count(message, { task }));
    const [byState] = state ? tasks.map((task) => count(message, { task, state })) : [];
    // A task has many messages, but starts only once.
    const chance = name === "START" ? 0.25 + rate : rate;
    if (!mayHit || left === 0 || SPARED.includes(name) || random.next() >= chance) return undefined;
    const possible = types.filter(
      (type) => canSuffer(message, type) && (type !== "repeat" || REPEATABLE.includes(name)),
    );
    const type = pick(possible, random);
    if (type === undefined) return undefined;
    left--;
    const ms = pick(message.isCall ? CALL_DELAYS_MS : DELAYS_MS, random) ?? 0;
    const effect: Effect =
      type === "delay" || type === "failTask" || type === "slowTask" ? { type, ms } : { type };
    const counted = ruleStep({ effect, name, options: byCount });
    const options = byState ?? byTask;
    steps.push(options ? { ...ruleStep({ effect, name, options }), counted } : counted);
    return effect;
  };
}
