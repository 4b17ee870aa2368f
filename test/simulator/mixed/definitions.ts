/** Translates a scenario's machines and work for the test kit, and the kit's tasks back. */
import type { LaunchedTask, RanTask } from "../../../agent/testing/index.ts";
import { prng } from "../../../worker/std/prng.ts";
import type { Moment } from "./moment.ts";
import {
  isService,
  type Machine,
  MEM_PER_CPU,
  type Scenario,
  SLOW,
  SMALL_MEM,
  type Task,
  VERSIONS,
  type Work,
} from "./scenario.ts";

const START_MS = Date.UTC(2026, 0, 1);
const GPU_SHARE = "nvidia.com/gpu.shared";
/** More launches of one instance are a loop, even if the planner has slowed it down. */
const LAUNCHES_MAX = 16;
export const HEALTH_CHECK_SECONDS = 10;
/** This version of a service never becomes healthy, and replaces half of the instances at once. */
export const BROKEN = {
  version: VERSIONS.broken,
  behavior: { healthy: false, after: "5s", exits: 1 },
  fields: {
    healthChecks: [{ path: "/" }],
    upgradeStrategy: { minimumHealthCapacity: 0.4, maximumOverCapacity: 0 },
  },
} as const;
export const FORCED = { force: true, anyway: true };

export function behaviorOf({ seed, actions }: Scenario) {
  const launches = new Map<string, number>();
  return (task: LaunchedTask) => {
    const [command, { environment }] = [commandOf(task), task];
    const work = actions.find((it) => it.type === "submit" && command.startsWith(`${it.name} `));
    const instance = `instance ${environment.RIMROCK_RUN_INSTANCE} of ${work.name}`;
    launches.set(instance, (launches.get(instance) ?? 0) + 1);
    if (environment.RIMROCK_RUN_INSTANCE && launches.get(instance) > LAUNCHES_MAX)
      throw new Error(`Busy loop: ${instance} was launched over ${LAUNCHES_MAX} times`);
    if (command === `${work.name} ${BROKEN.version}`)
      return work.warmUp ? { healthy: false } : BROKEN.behavior;
    if (command === `${work.name} ${VERSIONS.migration}`) return { after: "10s", exits: 0 };
    const stops = work.usesNotice ? "never" : "0s";
    if (work.warmUp) return { stops, healthy: `${work.warmUp}s` };
    if (work.waitsFor === "health" && command.endsWith(" 1"))
      return { stops, healthy: `${SLOW.takes}s` };
    if (work.seconds === undefined) return { stops };
    // A length does not depend on other work, so that shrinking changes little.
    const key = work.kind === "gang" ? "" : environment.RIMROCK_RUN_INSTANCE;
    const ms = work.seconds * (700 + prng(seed).fork(`${command} ${key}`).below(600));
    return { stops, after: `${ms}ms`, exits: isService(work) ? 1 : 0 };
  };
}

/** The name of its work, and its version. Slurm's jobs all have the same command. */
function commandOf({ command, name }: LaunchedTask): string {
  return command.startsWith("/bin/sh") ? `${/run\d+/.exec(name)} 0` : command;
}

export function secondsOf(ms = Infinity): number {
  return (ms - START_MS) / 1_000;
}

export function taskOf(task: RanTask): Task {
  const { environment, agent, startedMs, endedMs, state, exitCode } = task;
  const [name, version] = commandOf(task).split(" ");
  return {
    ...{ name, version: Number(version), instance: environment.RIMROCK_RUN_INSTANCE },
    ...{ machine: agent, start: secondsOf(startedMs), end: secondsOf(endedMs) },
    state: state === "exited" ? (exitCode === 0 ? "finished" : "failed") : state,
  };
}

export function agentOf({ cpus, gpus = 0, shares }: Machine) {
  const resources = `cpus:${cpus};mem:${cpus * MEM_PER_CPU};gpus:${gpus}`;
  if (!shares) return { resources };
  return { resources: `${resources};${GPU_SHARE}:${shares}`, attributes: "gpu.shared:1" };
}

function commonFields({
  name,
  role,
  user = "staff",
  cpus,
  mem = SMALL_MEM,
  gpus,
  shares,
  host,
  instances,
  fields,
}: Work) {
  const devices = shares && { [GPU_SHARE]: shares };
  const constraints = host && [["hostname", "IS", host]];
  return { name, role, user, cpus, mem, gpus, devices, constraints, instances, ...fields };
}

/** No fault makes it fail for good. */
export function batchOf(work: Work) {
  const { name, kind, spare, onePerHost } = work;
  const gang = kind === "gang" ? { perAgent: onePerHost ? 1 : undefined } : undefined;
  const retrying = { retries: 100, backoff: { seconds: 10, factor: 1 }, unreachableSeconds: 30 };
  return { ...commonFields(work), ...retrying, command: `${name} 0`, spare, gang };
}

export function serviceOf(work: Work, now: Moment) {
  const { name, kind, volume, onePerHost } = work;
  const ofKind = {
    set: { set: {} },
    pool: { pool: { max: 4, idleSeconds: 10 } },
    daemon: { everyAgent: true },
  };
  return {
    ...commonFields(work),
    ...{ command: `${name} ${now.version(work)}`, user: name, ports: ["http"] },
    ...(volume && { volumes: [{ name: "data", size: "100M" }] }),
    ...(onePerHost && { constraints: [["hostname", "UNIQUE"]] }),
    instances: kind === "pool" ? 1 : now.wanted(work),
    ...(work.warmUp && { healthChecks: [{ path: "/", intervalSeconds: HEALTH_CHECK_SECONDS }] }),
    ...(work.waitsFor === "health" && {
      healthChecks: [{ path: "/", gracePeriodSeconds: SLOW.declared }],
    }),
    // No deadline passes within a scenario.
    rimrock: {
      ...(!work.waitsFor && { deadlineSeconds: work.makesRoom ? 3_600 : 0 }),
      ...(work.waitsFor === "boot" && { whenFull: "wait" }),
      before: work.migrates && now.version(work) > 0 ? `${name} ${VERSIONS.migration}` : undefined,
      keep: work.keep,
      ...ofKind[kind],
    },
  };
}
