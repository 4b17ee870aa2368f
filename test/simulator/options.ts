/** What a simulation is made of: how big, how long, and which faults how often. */
import type { BuiltInName } from "../../worker/api/built-ins.ts";
import { type Prng, prng } from "../../worker/std/prng.ts";
import { isFullSeed, type QueueShape, queueShape } from "../support/endless-queue.ts";

/** Faults by name. A chance is in [0, 1]. */
export interface FaultRates {
  /**
   * After each turn of the master: it is thrown out of memory; the last turns may not be on its
   * disk.
   */
  readonly masterEvicted: number;
  /** For each turn of the master: its transaction fails. */
  readonly writeFailed: number;
  /** After each step of a relay: it is thrown out of memory. */
  readonly relayEvicted: number;
  /** For each commit of an agent: its process ends before it, after it, or between two effects. */
  readonly agentCrashed: number;
  /** For each container: it cannot be started. */
  readonly launchFailed: number;
  /** For each HTTP request: it never arrives. */
  readonly requestLost: number;
  /** For each HTTP request: it is served, but the answer never arrives. */
  readonly answerLost: number;
  /** For each HTTP request: it arrives twice. */
  readonly requestDuplicated: number;
  /** For each message, and each write to disk: it takes up to seconds instead of milliseconds. */
  readonly slow: number;
  /** For each call between master and relay: it fails on its way, or its answer does. */
  readonly rpcFailed: number;
  /** For each agent and second: nothing gets through for 1 to 120 s. */
  readonly partitioned: number;
  /** For each framework and second: its process ends; another one subscribes after 0 to 40 s. */
  readonly frameworkCrashed: number;
  /** For each framework and second: it stops reading, for 1 to 30 s or until it is cut off. */
  readonly readerStalled: number;
  /** For each call of a framework: it makes the same call twice. */
  readonly callRepeated: number;
  /** For each agent and second: it is stopped on purpose; another process starts after a while. */
  readonly agentStopped: number;
  /** For each agent and second: its machine can start nothing for 1 to 60 s. */
  readonly agentObstructed: number;
  /** After each step of a relay: another object takes its place, while it runs on. */
  readonly relayReplaced: number;
  /** For each agent and second: it cannot commit for up to 100 s. */
  readonly agentDiskFull: number;
  /** For each custom executor and second: its process ends. */
  readonly executorDied: number;
  /** For each custom executor and second: its stream breaks. */
  readonly executorCutOff: number;
  /** The rest need `builtIns`. After each step of a built-in framework: as `masterEvicted`. */
  readonly builtInEvicted: number;
  /** For each transaction of a built-in framework: it fails. */
  readonly builtInWriteFailed: number;
  /** For each agent and second: its machine loses power for up to 150 s. */
  readonly machineRebooted: number;
  /** For each agent and second: its machine is lost for good, and a new one joins. */
  readonly machineDied: number;
  /** For each task and second: its process exits. */
  readonly taskCrashed: number;
  /** For each task and second: its health checks fail from now on. */
  readonly taskSickened: number;
  /** For each second, with jobs: a machine is cut off for good, and marked gone while it runs. */
  readonly machineAbandoned: number;
  /** For each second: the object of jobs is down for up to 110 s. */
  readonly jobsDown: number;
  /** For each frame: it is lost, and its socket with it. */
  readonly socketBroken: number;
  /** For each upgrade: a proxy refuses it. */
  readonly upgradeRefused: number;
  /** For each agent and second, with services: an operator drains it for up to 60 s. */
  readonly agentDrained: number;
  /** For each second, with services: every agent is cut off for up to 150 s. */
  readonly uplinkLost: number;
  /** For each agent and second that it is cut off, with services: a task crashes or it reboots. */
  readonly failedOffline: number;
  /** For each agent and second, with services: it is marked gone while off, and boots offline. */
  readonly goneMachineBooted: number;
}
export type FaultKind = keyof FaultRates;

/** Add new kinds at the end, so that each seed keeps its other faults. */
const FULL_RATES: FaultRates = {
  masterEvicted: 0.02,
  writeFailed: 0.02,
  relayEvicted: 0.01,
  agentCrashed: 0.02,
  launchFailed: 0.05,
  requestLost: 0.05,
  answerLost: 0.05,
  requestDuplicated: 0.05,
  slow: 0.05,
  rpcFailed: 0.05,
  partitioned: 0.015,
  frameworkCrashed: 0.01,
  readerStalled: 0.01,
  callRepeated: 0.05,
  agentStopped: 0.01,
  agentObstructed: 0.01,
  relayReplaced: 0.005,
  agentDiskFull: 0.005,
  executorDied: 0.02,
  executorCutOff: 0.05,
  builtInEvicted: 0.03,
  builtInWriteFailed: 0.02,
  machineRebooted: 0.005,
  machineDied: 0.003,
  taskCrashed: 0.01,
  taskSickened: 0.005,
  machineAbandoned: 0.02,
  jobsDown: 0.02,
  socketBroken: 0.02,
  upgradeRefused: 0.4,
  agentDrained: 0.02,
  uplinkLost: 0.02,
  failedOffline: 0.1,
  goneMachineBooted: 0.006,
};
export const faultKinds = Object.keys(FULL_RATES) as readonly FaultKind[];

export interface Options {
  readonly seed: number;
  /** The built-in frameworks that run in place of scripted ones. */
  readonly builtIns: readonly BuiltInName[] | undefined;
  /** With `services`: another team's endless queue keeps the cluster full. */
  readonly queue: QueueShape | undefined;
  readonly agents: number;
  readonly frameworks: number;
  /** Launches of each framework at most. */
  readonly tasks: number;
  /** Further jobs, which are due every second. */
  readonly denseJobs: number;
  /** Where virtual time starts, if that matters. */
  readonly startMs: number | undefined;
  /** How long faults occur and frameworks launch, ms. */
  readonly busyMs: number;
  /** One partition in four lasts so many times as long. */
  readonly longPartitionFactor: number;
  readonly offerTimeoutMs: number | undefined;
  readonly maxOffersPerFramework: number;
  readonly maxOfferBackoffMs: number | undefined;
  readonly minFailoverTimeoutMs: number | undefined;
  /** Agents report spare CPUs that come and go, and scripted frameworks take them. */
  readonly spareCpus: boolean;
  readonly faults: FaultRates;
  /**
   * After every turn another master is made of what is on disk, restarted and checked; and the
   * master itself is evicted every few turns.
   */
  readonly restartAlways: boolean;
}

export interface Size {
  readonly long: boolean;
  readonly builtIns?: Options["builtIns"];
}

/** With a seed, all that a replay needs. */
export interface Variant extends Size {
  readonly without: readonly FaultKind[];
}

/** Deployments take longer than tasks, and at the full rates none would get far. */
const BUILT_IN_RATE = 0.5;

/** In Paris. */
const BEFORE_CLOCK_CHANGES = ["2002-03-31T00:59:40Z", "2002-10-27T00:59:40Z"].map(Date.parse);

/** Everything that a seed decides. `without`: faults that are left out, everything else equal. */
export function optionsOf(
  seed: number,
  { long, builtIns }: Size,
  without: readonly FaultKind[] = [],
): Options {
  const random = prng(Math.imul(seed, 0x9e3779b1) ^ 0x51ed270b);
  const scale = long ? 4 : 1;
  // In every other seed, users go on after an agent has become unreachable.
  const leastBusyMs = builtIns ? 30_000 + (seed % 2) * 80_000 : 5_000;
  // Jobs would miss their times.
  const isFull = builtIns?.includes("services") && !builtIns.includes("jobs") && isFullSeed(seed);
  return {
    seed,
    builtIns,
    queue: isFull ? queueShape(seed, "web", [0.1, 0.1, 0.15, 0.3]) : undefined,
    agents: 1 + random.below(2 * scale),
    frameworks: long ? 2 + random.below(3) : random.below(3) === 0 ? 3 : 2,
    tasks: (1 + random.below(4)) * scale * scale,
    denseJobs: long ? 2 : 0,
    startMs: builtIns?.includes("jobs") ? BEFORE_CLOCK_CHANGES[seed % 3] : undefined,
    busyMs: (leastBusyMs + random.below(random.below(8) === 0 ? 80_000 : 12_000)) * scale,
    // Health checks make every virtual hour costly.
    longPartitionFactor: builtIns ? 3 : 30,
    offerTimeoutMs: random.below(3) === 0 ? 10_000 : undefined,
    // Not drawn: what else a seed decides stays as it is.
    maxOffersPerFramework: seed % 4 === 0 ? 1 : 1_000,
    maxOfferBackoffMs: seed % 3 === 1 ? 20_000 : undefined,
    minFailoverTimeoutMs: seed % 7 === 1 ? 30_000 : undefined,
    spareCpus: builtIns === undefined && seed % 2 === 0,
    faults: chooseFaults(random, without, builtIns ? BUILT_IN_RATE : 1),
    restartAlways: false,
  };
}

/** Jobs must start on time if no fault and no other framework can delay them. */
export function isTimed({ builtIns, faults, restartAlways }: Options): boolean {
  return builtIns?.join() === "jobs" && !restartAlways && !Object.values(faults).some(Boolean);
}

/**
 * Most seeds have some kinds of fault only: rare faults of one kind are drowned by frequent ones of
 * another.
 */
function chooseFaults(random: Prng, without: readonly FaultKind[], factor: number): FaultRates {
  const share = [0, 0.2, 0.5, 1][random.below(4)] ?? 1;
  const rates: Record<string, number> = {};
  for (const kind of faultKinds) {
    const chosen = random.next() < share;
    const strength = 0.3 + 1.4 * random.next();
    rates[kind] = chosen && !without.includes(kind) ? FULL_RATES[kind] * strength * factor : 0;
  }
  // Every key of FULL_RATES was set.
  return rates as unknown as FaultRates;
}
