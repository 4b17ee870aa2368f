/**
 * Each seed turns on a random subset of the features. A feature brings the work that makes it
 * matter, and aims at the work of other features, since independent choices would seldom meet.
 */
import { prng } from "../../../worker/std/prng.ts";
import { sum } from "../../core/fair-shares/stories/story.ts";
import { CLOUD, RACK } from "../../fleets/site.ts";
import { isFullSeed } from "../../support/endless-queue.ts";
import { CROWD_AT, Draft } from "./draft.ts";
import { FLEET_CPUS, type Scenario, SLOW, TIMES, teamOf } from "./scenario.ts";

/** On every machine, these leave enough for all the work without `mem` that has CPUs. */
const LARGE_MEMS = [3_500, 7_000];

const INTERRUPTING = ["fleets", "volumes", "limits", "refusals", "reboots", "cuts", "removals"];

/** They apply in this order. Those without code change what the others add. */
const FEATURES = {
  subroles() {},
  constraints() {},
  timeLimits() {},
  fleets(it) {
    const idleSeconds = it.pick(0, 0, 30, 300);
    const spare = it.pick({}, {}, { ready: 1 }, { min: 1 });
    const cloud = {
      ...CLOUD,
      ...spare,
      max: it.pick(2, 2, 4),
      idleSeconds,
      startSeconds: it.pick(200, 600),
    };
    it.fleets = it.pick(
      [cloud],
      [{ ...RACK, idleSeconds }, cloud],
      [cloud, { ...CLOUD, name: "b", max: 2 }],
    );
    it.machines.length = it.pick(0, 1, 1, 2);
    const during = () => ({ at: it.between(60, TIMES.release - 240) });
    it.repeat(2, 6, () =>
      it.batch({
        ...during(),
        ...it.pick({}, { kind: "gang", instances: 2 }),
        seconds: it.pick(5, 30, 300),
      }),
    );
    if (it.oneIn(3)) return;
    it.add({
      at: 0,
      type: "badProvider",
      chance: it.pick(0, 0.1, 0.3),
      lag: it.pick(0, 20, 45),
      lasts: TIMES.release,
    });
    it.repeat(1, 4, () => {
      const verbs = it.pick(["stop"], ["stop", "list"], ["list"], ["start"]);
      it.add({ ...during(), type: "brokenCommands", verbs, lasts: it.pick(60, 240) });
      it.add({ ...during(), type: "runnerRestart", lasts: it.pick(1, 25, 240) });
      if (it.oneIn(3)) it.add({ ...during(), type: "takeBack", lasts: 300 });
    });
  },
  gpus(it) {
    it.machines.push({ name: "gpu", cpus: 8, gpus: 4 });
    const task = { cpus: 1, gpus: 1, host: undefined };
    it.submit({ ...task, at: CROWD_AT - 5, role: it.role("a"), instances: it.pick(2, 4, 6) });
    const role = it.role("b", "c");
    for (const gpus of [1, it.pick(2, 4, 4)]) it.batch({ ...task, role, gpus, instances: 1 });
  },
  sharedGpus(it) {
    it.machines.push({ name: "shared", cpus: 4, shares: 4 });
    const task = { cpus: 0.5, shares: 1, host: undefined };
    it.repeat(1, 2, () =>
      it.batch({ ...task, kind: it.pick("run", "job"), spare: it.has("spare") }),
    );
  },
  services: (it) => it.repeat(1, 2, () => it.service({ at: it.pick(10, it.time()) })),
  volumes(it) {
    // On a full cluster, its team's work waits for the machine that has the reservation.
    const place = it.has("full") && { host: it.machines[0]?.name };
    const { role } = it.service({ volume: true, instances: 1, ...place });
    it.batch({
      ...place,
      role,
      kind: it.pick("run", "job"),
      cpus: it.pick(2, 3, 4),
      at: it.between(50, 150),
    });
    const { name } = it.target();
    it.add(it.oneIn(3) ? { type: "crash", name } : { type: "reboot", name, lasts: 20 });
  },
  sets(it) {
    const instances = it.pick(2, Math.max(2, it.machines.length));
    const { name: host, cpus = 4 } = it.machines[0] ?? {};
    it.batch({ at: 5, host, cpus, instances: 1, seconds: it.pick(30, 600, 600, 600) });
    it.service({
      kind: "set",
      volume: true,
      onePerHost: true,
      host: undefined,
      instances,
      at: it.pick(10, 10, it.time()),
    });
  },
  pools(it) {
    const { name } = it.service({ kind: "pool", cpus: 1 });
    it.repeat(1, 2, () => it.add({ type: "scale", name, instances: it.between(0, 4) }));
  },
  daemons: (it) =>
    it.service({ kind: "daemon", at: 2, role: "ops", cpus: 0.25, instances: 1, host: undefined }),
  crashLoops: (it) => it.service({ seconds: it.pick(20, 45), instances: 1, cpus: 1 }),
  arrays: (it) => it.repeat(1, 3, () => it.batch({ fields: { priority: it.pick(0, 0, 5) } })),
  gangs: (it) =>
    it.repeat(1, 3, () =>
      it.batch({ kind: "gang", instances: 2, host: undefined, onePerHost: it.oneIn(2) }),
    ),
  jobs(it) {
    it.batch({ kind: "job", at: 20, role: it.role("a"), instances: it.pick(1, 2), seconds: 900 });
    it.repeat(1, 2, () => it.batch({ kind: "job", seconds: 60 }));
  },
  spare: (it) =>
    it.batch({
      kind: it.pick("run", "job"),
      spare: true,
      cpus: 1,
      at: it.pick(20, 20, it.time()),
      seconds: 600,
    }),
  people(it) {
    // On a small cluster, everyone is within one task of an equal part.
    it.machines.push({ name: "large", cpus: 8 });
    const role = it.role("a");
    for (const [index, cpus] of it.pick([1, 4, 3], [1, 4], [1, 3], [2, 3, 1]).entries())
      it.queue({ role, cpus, user: `user${index}`, seconds: 150, at: CROWD_AT + 15 * index });
  },
  rivals(it) {
    for (const team of it.has("people") ? ["b"] : ["a", "b"])
      it.queue({ role: it.role(team), cpus: it.pick(2, 2, 3), seconds: 150 });
  },
  full(it) {
    if (it.has("people") || it.has("rivals")) return;
    it.queue({
      role: it.role("a"),
      ...it.pick({}, {}, {}, {}, { spare: true }, { kind: "framework" }),
    });
  },
  priorities(it) {
    const role = it.has("subroles") ? it.pick("a/urgent", "b") : "b";
    it.set({ type: "priority", role, value: 20 });
    it.preemptFor(role);
  },
  reclaiming(it) {
    it.set({
      type: "policy",
      policy: "drf",
      reclaimAfter: it.pick(30, 120),
      minRun: it.pick(0, 0, 120),
    });
    if (it.oneIn(2)) it.set({ type: "notice", role: "c", value: 30 });
    it.preemptFor(it.role("c"));
  },
  guarantees(it) {
    const role = teamOf(it.works().find(({ spare }) => spare) ?? { role: it.pick("b", "c") });
    it.set({ type: "quota", role, guarantee: it.pick(2, 4), lends: it.oneIn(2) });
    it.preemptFor(it.pick(role, "b"));
  },
  limits(it) {
    const service = it.target();
    const limit = Math.max(4, service.cpus * service.instances + it.pick(1, 2));
    it.set({ type: "quota", role: teamOf(service), limit });
    it.queue({ role: service.role, cpus: 1, at: CROWD_AT - 10 });
    if (it.oneIn(2)) it.fault(it.pick("reboot", "cut"), 180);
    // It needs quota that the queue keeps taking, and room that the queue does not free.
    if (it.has("gpus") && it.has("priorities"))
      it.batch({ role: service.role, cpus: 1, gpus: 1, instances: 1, host: undefined });
  },
  personLimits: (it) =>
    it.set({ type: "personLimit", role: it.batch({}).role, value: it.pick(4, 6) }),
  weights: (it) => it.set({ type: "weight", role: it.pick("a", "b", "c"), value: it.pick(2, 3) }),
  pastUse: (it) => it.set({ type: "policy", policy: "drf", halfLife: it.pick(300, 3_600) }),
  policies: (it) => it.set({ type: "policy", policy: it.pick("priority", "random") }),
  updates(it) {
    const { name, volume } = it.target();
    it.add({ type: "update", name });
    if (!volume) it.add({ type: "scale", name, instances: it.between(0, 3) });
  },
  cancels: (it) => it.add({ type: "cancel", name: it.pick(it.batch({}), ...it.works()).name }),
  crashes: (it) =>
    it.repeat(1, 3, () =>
      it.add({ type: "crash", name: it.pick(it.target(), ...it.works()).name }),
    ),
  refusals: (it) =>
    it.add({ type: it.pick("refuseUser", "refuseRole"), name: it.target().name, lasts: 60 }),
  reboots: (it) => it.fault("reboot", it.pick(20, 180)),
  cuts: (it) => it.fault(it.pick("cut", "cut", "agentCrash"), it.pick(10, 50, 180)),
  removals: (it) => it.fault(it.pick("drain", "drain", "death"), 120),
  masterRestarts: (it) =>
    it.repeat(1, 3, () => it.add({ type: "masterRestart", lasts: it.pick(0, 0, 20) })),
  lostCalls: (it) => it.glitch("lostCalls", it.pick(0.05, 0.2)),
  failedWrites: (it) => it.glitch("failedWrites", it.pick(0.02, 0.1)),
  memory(it) {
    it.service({ cpus: 1, mem: it.pick(...LARGE_MEMS) });
    it.repeat(1, 2, () => it.batch({ cpus: 1, mem: it.pick(...LARGE_MEMS) }));
    if (it.has("full"))
      it.queue({ at: CROWD_AT - 5, role: it.role("a"), cpus: 1, mem: LARGE_MEMS[0] });
  },
  schedules: (it) =>
    it.repeat(1, 2, () => it.batch({ kind: "job", isScheduled: true, instances: it.pick(1, 2) })),
  budgets(it) {
    it.service({ role: it.role("a"), cpus: 2, instances: 3, keep: it.pick(1, 2, 3) });
    it.set({ type: "priority", role: "b", value: 20 });
    it.preemptFor("b");
  },
  rollbacks: (it) =>
    it.add({ type: "brokenUpdate", name: it.target().name, lasts: it.pick(20, 90) }),
  deploys(it) {
    // A migration that a fault interrupts is not repeated, so its update would be rolled back.
    const migrates = !INTERRUPTING.some(it.has) && it.oneIn(2);
    const { name } = it.service({
      ...{ cpus: 1, instances: it.pick(1, 1, 2, 4), mem: it.pick(undefined, undefined, 3_500) },
      ...{ warmUp: it.pick(10, 30), ...(migrates && { migrates, role: "b" }) },
    });
    const at = it.between(120, 360);
    it.add(
      migrates || !it.oneIn(3)
        ? { at, type: "update", name }
        : { at, type: "brokenUpdate", name, lasts: 120 },
    );
    if (it.oneIn(2))
      it.add({ at: at + it.between(4, 25), type: "masterRestart", lasts: it.pick(0, 0, 20) });
    if (!migrates && it.oneIn(2)) it.add({ at: at + it.between(1, 50), type: "crash", name });
    if (it.has("reboots"))
      it.add({
        at: at + it.between(5, 30),
        type: it.pick("reboot", "cut"),
        name,
        lasts: it.pick(20, 180),
      });
  },
  newRoom(it) {
    const { name: of, role, cpus, host } = it.deployable({});
    const extra = it.pick({ kind: "canary" }, { kind: "oneOff", seconds: 30 });
    it.submit({ of, role, cpus, host, instances: 1, ...extra });
  },
  plans(it) {
    // With little free memory, or without a deadline, an update cannot borrow.
    const kind = it.pick({}, { mem: 3_500 }, { mem: 7_000 }, { mem: 7_000 }, { makesRoom: false });
    it.add({ type: "update", name: it.deployable(kind).name });
  },
  drains: (it) => it.drain({ name: it.deployable({}).name, retires: it.oneIn(2) }),
  scaleUps(it) {
    const { name, instances } = it.deployable({ cpus: it.pick(1, 2) });
    const at = it.between(120, 420);
    it.add({ at: at - it.pick(20, 60), type: "scale", name, instances: instances + 2 });
    if (it.oneIn(2)) it.drain({ at, name });
    else it.add({ at, type: "update", name });
  },
  slowStarts(it) {
    const waitsFor = !it.has("fleets") && it.oneIn(4) ? "boot" : "health";
    const { name } = it.service({
      cpus: 1,
      instances: 1,
      makesRoom: waitsFor === "health",
      waitsFor,
    });
    it.add({ at: it.between(60, 150), type: "update", name });
    if (waitsFor === "health") return;
    it.fleets = [{ ...CLOUD, max: 1, idleSeconds: 30, startSeconds: SLOW.declared }];
    it.bootSeconds = SLOW.takes;
  },
  wholeNodes(it) {
    if (!it.has("daemons")) FEATURES.daemons(it);
    const job = { slurm: it.pick("--exclusive", "--mem=0"), user: "slurm", usesNotice: false };
    it.submit({ ...job, at: it.pick(5, it.time()), cpus: 1, instances: 1, seconds: 30 });
  },
  providers(it) {
    if (!it.has("fleets")) return;
    const [first] = it.fleets;
    const size = sum(it.fleets, ({ max, machines }) => max ?? machines.length);
    const fault = it.pick(
      { quota: it.between(0, first.max ?? 2) },
      { quota: it.between(1, size - 1) },
      { lag: it.pick(75, 150, 240) },
      { deadBoots: it.pick(0.3, 0.6, 1) },
      first.machines ? { deadController: first.machines[1] } : { deadBoots: 0.3, lag: 75 },
      { isBlind: true },
    );
    // With a blind list, nothing tells a machine that never joins from one that was never created.
    const others = it.actions.filter(({ type }) => type === "badProvider");
    if (fault.isBlind) for (const other of others) other.chance = 0;
    it.add({ at: 0, type: "oddProvider", ...fault, lasts: it.pick(900, 1_500, 1_500, 5_400) });
    const instances = it.between(2, Math.max(2, size));
    it.batch({ kind: "gang", cpus: FLEET_CPUS - 1, instances, seconds: 30, host: undefined });
  },
} satisfies Record<string, (draft: Draft) => unknown>;

export type Feature = keyof typeof FEATURES;
export const FEATURE_NAMES = Object.keys(FEATURES) as Feature[];

/** Fixed subsets, for work on one part of the product. */
export const THEMES: Readonly<Record<string, readonly Feature[]>> = {
  sharing: [
    "full",
    "arrays",
    "gangs",
    "timeLimits",
    "priorities",
    "guarantees",
    "cancels",
    "cuts",
    "lostCalls",
    "failedWrites",
  ],
  room: ["full", "services", "volumes", "pools", "updates", "crashes", "refusals", "reboots"],
  memory: ["full", "memory", "schedules", "budgets", "rollbacks", "crashes"],
  deploying: ["full", "deploys", "memory", "updates"],
  planning: ["full", "plans", "drains"],
  quotas: [
    "full",
    "plans",
    "drains",
    "guarantees",
    "limits",
    "priorities",
    "reclaiming",
    "services",
  ],
  growing: ["full", "newRoom", "scaleUps"],
  declaring: ["full", "slowStarts", "wholeNodes"],
  machines: ["fleets", "daemons", "cuts", "masterRestarts"],
  buying: [
    "full",
    "fleets",
    "providers",
    "subroles",
    "weights",
    "priorities",
    "reclaiming",
    "guarantees",
    "limits",
    "pastUse",
  ],
  shares: ["people", "rivals", "subroles", "weights", "reclaiming", "masterRestarts"],
};

/** These decide who gets room, so they are on more often. */
const CENTRAL = [
  "subroles",
  "priorities",
  "reclaiming",
  "guarantees",
  "limits",
  "spare",
  "volumes",
  "jobs",
  "refusals",
  "deploys",
];
/** These take the most CPU time, and keep making room, which hides stalls. */
const COSTLY = ["fleets", "people", "rivals"];

/** Smaller seeds lack these, so that those of `found-seeds.ts` keep their scenarios. */
const FROM_SEED = {
  memory: 110_000,
  schedules: 110_000,
  budgets: 110_000,
  rollbacks: 110_000,
  deploys: 150_000,
  newRoom: 170_000,
  plans: 170_000,
  drains: 170_000,
  scaleUps: 170_000,
  slowStarts: 170_000,
  wholeNodes: 170_000,
  providers: 190_000,
};

export function featuresOf(seed: number): Feature[] {
  const random = prng(seed).fork("features");
  // With few features, the judges have few excuses. With many, more pairs meet.
  const chance = [0.05, 0.15, 0.3][random.below(3)];
  const chanceOf = (name: Feature) =>
    name === "providers"
      ? 0.6
      : COSTLY.includes(name)
        ? 0.1
        : chance + (CENTRAL.includes(name) ? 0.15 : 0);
  return FEATURE_NAMES.filter((name) =>
    name === "full" ? isFullSeed(seed) : random.next() < chanceOf(name),
  ).filter((name) => seed >= (FROM_SEED[name] ?? 0));
}

export function generate(seed: number, features: readonly Feature[] = featuresOf(seed)): Scenario {
  const draft = new Draft(prng(seed).fork("scenario"), features);
  for (const name of FEATURE_NAMES) if (draft.has(name)) FEATURES[name](draft);
  const { machines, fleets, bootSeconds, actions } = draft;
  return { seed, machines, fleets, bootSeconds, actions: actions.toSorted((a, b) => a.at - b.at) };
}
