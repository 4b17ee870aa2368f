/** Small scenarios of bugs that seeds have found. They outlast changes of the generator. */
import { ENDLESS, type Scenario } from "./scenario.ts";

export const quota = (role, fields) => ({ at: 0, type: "quota", role, ...fields });
export const priority = (role) => ({ at: 0, type: "priority", role, value: 10 });
export const notice = (role) => ({ at: 0, type: "notice", role, value: 30 });

/** The name begins with the kind. */
export function submit(at, name, role, [instances, cpus], fields = {}) {
  const kind = name.replace(/\d+$/, "");
  return { at, type: "submit", name, kind, role, instances, cpus, ...fields };
}

/** The machines are named m0, m1 and so on. A number stands for their CPUs. */
export function example(sizes, until, actions): Scenario & { until: number } {
  const machines = sizes.map((it, at) => ({ name: `m${at}`, ...(it.cpus ? it : { cpus: it }) }));
  return { seed: 1, machines, fleets: [], actions, until };
}

const spare = { spare: true };

/** Team a has the larger dominant share because of a GPU, and team b is preemptible. */
function besideGpuTeam(...work) {
  return example([6, { cpus: 6, gpus: 1 }], 1_499, [
    ...[{ at: 0, type: "policy", policy: "drf", reclaimAfter: 30 }, notice("b")],
    submit(5, "run0", "a", [1, 1], { gpus: 1 }),
    submit(10, "run1", "a", [ENDLESS, 1], { seconds: 100 }),
    ...work,
  ]);
}

export const EXAMPLES = {
  "a small run preempts behind its team's gang and a larger run without room": example(
    [3.75],
    500,
    [
      ...[priority("b"), notice("a")],
      submit(20, "job0", "a", [2, 1], { seconds: 900, usesNotice: true }),
      ...[1, 2].map((n) => submit(100, `run${n}`, "b", [1, 2])),
      submit(120, "gang3", "b", [2, 1]),
      submit(140, "run4", "b", [1, 1]),
    ],
  ),
  "an update's plan counts the quota of its team's spare work": example([4, 4], 300, [
    quota("b", { limit: 4 }),
    submit(10, "service0", "b", [1, 1]),
    submit(20, "job1", "b", [6, 1], { ...spare, seconds: 600 }),
    { at: 100, type: "update", name: "service0" },
  ]),
  "a drain's plan counts what another team's guarantee keeps free": example([4, 4], 400, [
    quota("c", { guarantee: 4 }),
    submit(10, "service0", "b", [1, 1]),
    { at: 60, type: "drain", name: "service0", deadline: 200, lasts: 240 },
  ]),
  "a drain's plan does not count what its team holds on the drained agent": {
    ...example([8, 4], 600, [
      ...[quota("c", { guarantee: 2, lends: true }), notice("a")],
      submit(10, "service0", "c", [2, 1]),
      submit(20, "job1", "a", [2, 3], { seconds: 900 }),
      submit(170, "service2", "b", [1, 2]),
      submit(187, "job3", "c", [6, 3], { seconds: 60 }),
      { at: 383, type: "drain", name: "service0", deadline: 200, lasts: 240 },
    ]),
    seed: 2,
  },
  "an urgent subrole does not take the quota of a reservation that is away": example([4, 8], 500, [
    ...[quota("a", { limit: 4 }), notice("a"), priority("a/urgent")],
    submit(5, "service0", "a/x", [1, 2], { volume: true, host: "m0" }),
    submit(20, "run1", "a/urgent", [8, 1], { host: "m1" }),
    { at: 25, type: "reboot", name: "service0", lasts: 180 },
  ]),
  "a run spares a GPU task whose CPUs would go to an earlier claim for GPUs": example(
    [8, { cpus: 4, gpus: 2 }],
    240,
    [
      ...[priority("a/urgent"), notice("a")],
      submit(5, "run0", "a/x", [8, 1], { host: "m0" }),
      submit(10, "run1", "a/x", [2, 2], { gpus: 1 }),
      submit(20, "run2", "c", [1, 1], { gpus: 2 }),
      submit(30, "run3", "a/urgent", [1, 2]),
    ],
  ),
  "a subrole that could replace a sibling stays behind the gang that preempts both": example(
    [4, 4],
    150,
    [
      ...[quota("a", { guarantee: 4, lends: true }), notice("a")],
      ...[priority("a/x"), { ...priority("a/urgent"), value: 20 }],
      submit(5, "run0", "a/y", [1, 1], { usesNotice: true }),
      submit(10, "run1", "a/x", [1, 1]),
      submit(20, "gang2", "a/urgent", [2, 4]),
    ],
  ),
  "a service gets no CPU that a team with GPUs would reclaim": besideGpuTeam(
    submit(20, "service2", "b", [10, 1]),
  ),
  "a queue gets no CPU that a team with GPUs would reclaim": besideGpuTeam(
    submit(20, "run2", "b", [ENDLESS, 1], { seconds: 400 }),
  ),
  "a gang evicts nothing while its team's limit covers only some members": example([4, 2], 150, [
    quota("a", { limit: 5 }),
    submit(5, "run0", "a", [1, 2], { host: "m0" }),
    submit(10, "run1", "b", [2, 1], { ...spare, host: "m0" }),
    submit(20, "gang2", "a", [2, 2]),
  ]),
  "a service evicts spare work for those instances that fit": example([4, 4], 150, [
    submit(5, "service0", "a", [1, 4]),
    submit(10, "run1", "b", [4, 1], spare),
    submit(20, "service2", "a", [2, 3]),
  ]),
  "a service that exceeds its team's limit evicts up to the limit": example([4, 4], 150, [
    quota("a", { limit: 4 }),
    submit(10, "run0", "b", [8, 1], spare),
    submit(20, "service1", "a", [6, 1]),
  ]),
  "a service that exceeds its team's limit preempts up to the limit": example([4, 4], 200, [
    ...[quota("a", { limit: 4 }), priority("a"), notice("b")],
    submit(10, "run0", "b", [8, 1], { usesNotice: true }),
    submit(20, "service1", "a", [6, 1]),
  ]),
  "a service that exceeds the cluster preempts for those instances that fit": example([4], 200, [
    ...[priority("a"), notice("b")],
    submit(5, "service0", "a", [1, 3]),
    submit(10, "run1", "b", [1, 1]),
    submit(20, "service2", "a", [6, 1]),
  ]),
  "a run preempts although its team's larger run waits on the same agent": example([4], 200, [
    ...[priority("a"), notice("b")],
    submit(5, "run0", "a", [1, 3]),
    submit(10, "run1", "b", [1, 1]),
    submit(20, "run2", "a", [1, 2]),
    submit(30, "run3", "a", [1, 1]),
  ]),
  "a claim for GPUs leaves a preempting claim its quota": example([4, { cpus: 4, gpus: 1 }], 200, [
    ...[quota("a", { limit: 2 }), priority("a/x"), notice("a")],
    submit(5, "run0", "b", [1, 4], { host: "m1" }),
    submit(10, "run1", "a", [ENDLESS, 1], { usesNotice: true }),
    submit(20, "job2", "a/x", [1, 2]),
    submit(35, "job3", "a/x", [1, 1], { gpus: 1 }),
  ]),
  "a hold that lacks quota leaves the room to later holds": example([4, 2], 150, [
    ...[quota("a", { limit: 3 }), priority("a")],
    submit(5, "run0", "a", [1, 2], { host: "m1" }),
    submit(10, "run1", "c", [4, 1], { ...spare, usesNotice: true }),
    submit(20, "run2", "a", [1, 2], { host: "m0" }),
    submit(30, "run3", "b", [1, 2], { host: "m0" }),
  ]),
  "spare work stays until a notice has freed the quota for its room": example([2, 2], 200, [
    ...[quota("a", { limit: 2 }), priority("b"), notice("a")],
    submit(5, "run0", "a", [1, 1], { host: "m0", usesNotice: true }),
    submit(10, "run1", "c", [2, 1], { ...spare, host: "m1" }),
    submit(20, "run2", "b", [1, 2], { host: "m0" }),
    submit(25, "run3", "a", [1, 2], { host: "m1" }),
  ]),
  "spare work waits while room and quota are freed on different agents": example([2, 1], 150, [
    quota("a", { limit: 2 }),
    submit(5, "job0", "a", [1, 1], { ...spare, host: "m1" }),
    submit(10, "run1", "c", [4, 0.5], { ...spare, usesNotice: true }),
    submit(20, "run2", "a", [1, 2]),
  ]),
  "a launch that a lost agent never got does not exceed the limit later": example([4, 4], 400, [
    quota("a", { limit: 1 }),
    submit(5, "service0", "b", [1, 1], { host: "m0" }),
    { at: 20, type: "reboot", name: "service0", lasts: 180 },
    submit(21, "run1", "a", [1, 1], { host: "m0" }),
    submit(30, "run2", "a", [1, 1], { host: "m1" }),
    { at: 150, type: "masterRestart", lasts: 0 },
  ]),
  "a pool without room scales to zero during an update": example([2], 400, [
    ...[priority("a"), notice("b")],
    submit(5, "pool0", "b", [1, 1]),
    submit(20, "run1", "a", [2, 1]),
    { at: 90, type: "update", name: "pool0" },
    { at: 150, type: "scale", name: "pool0", instances: 0 },
  ]),
  "a pool follows lower demand while its update waits for room": example([6], 600, [
    submit(5, "pool0", "b", [1, 1]),
    submit(10, "run1", "a", [1, 4]),
    submit(10, "run2", "a", [1, 1], { seconds: 80 }),
    { at: 20, type: "scale", name: "pool0", instances: 4 },
    { at: 40, type: "update", name: "pool0" },
    { at: 150, type: "scale", name: "pool0", instances: 1 },
    { at: 500, type: "cancel", name: "run1" },
  ]),
  "a service restarts although a returning agent has put its team above its limit": example(
    [4, 4],
    500,
    [
      quota("a", { limit: 3 }),
      submit(5, "service0", "a", [1, 1], { host: "m0" }),
      submit(10, "run1", "a", [2, 1], { host: "m1" }),
      submit(15, "run2", "a", [2, 1], { host: "m0" }),
      { at: 20, type: "cut", name: "run1", lasts: 75 },
      { at: 200, type: "crash", name: "service0" },
    ],
  ),
  "a teardown ends the notices of its tasks": example([2], 90, [
    ...[priority("a"), notice("b")],
    submit(5, "framework0", "b", [ENDLESS, 2], { usesNotice: true }),
    submit(10, "run1", "a", [1, 2]),
    { at: 20, type: "cancel", name: "framework0" },
  ]),
  "a run preempts elsewhere if a guarantee keeps the room of spare work": example([2, 2], 200, [
    ...[quota("c", { guarantee: 2 }), priority("a"), notice("b")],
    submit(5, "run0", "c", [2, 1], { ...spare, host: "m0" }),
    submit(10, "run1", "b", [2, 1]),
    submit(20, "run2", "a", [1, 2]),
  ]),
  "instances that are refused together count as one failure": example([8], 450, [
    submit(5, "run0", "b", [1, 8], { seconds: 30 }),
    submit(10, "service1", "a", [8, 1]),
    { at: 20, type: "refuseUser", name: "service1", lasts: 60 },
  ]),
  "a run evicts preemptible spare work although its team's larger run waits there": example(
    [4, 1],
    200,
    [
      ...[priority("a"), notice("b")],
      submit(5, "run0", "a", [1, 3]),
      submit(5, "run1", "a", [1, 1], { host: "m1" }),
      submit(10, "run2", "b", [1, 1], spare),
      submit(20, "run3", "a", [1, 4]),
      submit(30, "run4", "a", [1, 1]),
    ],
  ),
  "a run passes its team's larger run if it finds too few victims behind it": example([4, 1], 330, [
    ...[priority("a"), { ...notice("b"), value: 120 }],
    submit(5, "run0", "a", [1, 3]),
    submit(10, "run1", "b", [2, 1], { usesNotice: true }),
    submit(20, "run2", "a", [1, 4]),
    submit(30, "run3", "a", [2, 1]),
  ]),
  "a run that catches up evicts its team's spare work of the same size": example([2, 4, 12], 200, [
    quota("a", { guarantee: 2 }),
    submit(5, "run0", "c", [ENDLESS, 1], { host: "m2" }),
    submit(10, "run1", "a", [ENDLESS, 2], spare),
    submit(30, "run2", "a", [4, 2]),
  ]),
  "a run gets the quota that its team's later run holds on another agent": example(
    [{ cpus: 4, gpus: 1 }, 4],
    250,
    [
      ...[quota("b", { limit: 5 }), priority("b"), notice("a")],
      submit(5, "run0", "a", [1, 2], { gpus: 1, usesNotice: true }),
      submit(5, "run1", "c", [1, 2], { host: "m0" }),
      submit(5, "run2", "b", [1, 2], { host: "m1" }),
      submit(10, "run3", "c", [1, 2], { host: "m0" }),
      submit(130, "run4", "b", [1, 2], { gpus: 1 }),
      submit(140, "job5", "b", [1, 3], { host: "m1" }),
    ],
  ),
  "a run moves on to further spare work after its evictions": example(
    [4, 4, 8, { cpus: 8, gpus: 4 }, { cpus: 4, shares: 4 }],
    130,
    [
      ...[
        { ...notice("a"), value: 120 },
        { at: 0, type: "weight", role: "a", value: 2 },
      ],
      { at: 0, type: "personLimit", role: "b", value: 4 },
      { at: 0, type: "policy", policy: "drf", halfLife: 3_600 },
      submit(2, "daemon0", "ops", [1, 0.25]),
      submit(5, "run5", "a", [1, 4], { host: "m0" }),
      submit(10, "service1", "c", [1, 2], { host: "m0", volume: true }),
      submit(10, "set2", "b", [2, 3], { volume: true, onePerHost: true }),
      submit(20, "run3", "b", [6, 1], { ...spare, usesNotice: true }),
      submit(40, "run4", "a", [ENDLESS, 1]),
    ],
  ),
  "a run preempts nothing while the kill of the spare task that has its quota is lost": {
    ...example([4, 4, 4, { cpus: 8, gpus: 4 }, { cpus: 4, shares: 4 }], 120, [
      ...[priority("b"), notice("a"), quota("b", { guarantee: 2, lends: true, limit: 4 })],
      submit(20, "job0", "b", [1, 1], spare),
      submit(30, "run1", "b", [ENDLESS, 1]),
      submit(35, "run2", "a", [2, 1], { gpus: 1 }),
      { at: 35, type: "lostCalls", chance: 0.2, lasts: 10 },
      submit(40, "run3", "a", [ENDLESS, 1]),
    ]),
    seed: 133312,
  },
  "no task is stopped whose team would take a needed part back for its guarantee": example(
    [5, 1.5, 1.5],
    400,
    [
      ...[quota("a", { guarantee: 4 }), priority("b"), notice("a"), priority("a/x")],
      submit(5, "run0", "a", [3, 1], { host: "m0" }),
      submit(6, "run1", "a/x", [1, 2], { usesNotice: true }),
      submit(10, "job2", "a", [1, 1], { host: "m0" }),
      submit(20, "run3", "b", [1, 2], { host: "m0" }),
    ],
  ),
  "a claim without quota leaves another the room that it has evicted for": example([4, 4, 3], 150, [
    ...[quota("b", { limit: 4 }), priority("b")],
    submit(5, "run0", "b", [1, 3], { host: "m2" }),
    submit(10, "job1", "b", [1, 4]),
    submit(20, "job2", "a", [6, 1], spare),
    submit(30, "run3", "a", [1, 4]),
  ]),
};
