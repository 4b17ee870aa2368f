/** Random stories. Each theme has few tasks, so that a story takes a second or two. */
import { type Prng, prng } from "../../../../worker/std/prng.ts";
import type { Amounts, Queue, Story } from "./story.ts";

const DRAWERS = {
  people: drawPeople,
  gpus: drawGpus,
  reclaim: drawReclaiming,
  "reclaim-gpus": drawReclaimingOfGpus,
  gangs: drawGangs,
  newcomer: drawNewcomer,
  urgent: drawUrgent,
};
export const THEMES = Object.keys(DRAWERS);
/** Reclaiming has the most cases. */
const ROTATION = [...THEMES, "reclaim", "gpus", "reclaim"];

export function themeOf(seed: number): string {
  return ROTATION[seed % ROTATION.length];
}

export function generateStory(seed: number): Story {
  const random = prng(seed).fork("story");
  const story = DRAWERS[themeOf(seed)](diceOf(random));
  // Half of the restarts come soon after an arrival, while delays and notices are under way.
  const restartSeconds = Array.from({ length: random.below(4) }, (_, at) =>
    at % 2 === 0
      ? story.queues.at(-1).startSeconds + 1 + random.below((story.reclaimAfterSeconds ?? 0) + 60)
      : random.below(story.toSeconds),
  );
  return { ...story, restartSeconds, seed };
}

export function machines(count: number, cpus: number, gpus = 0): Amounts[] {
  return Array(count).fill({ cpus, mem: cpus * 4_096, gpus });
}

export function queue(role: string, cpus: number, rest: Partial<Queue> = {}): Queue {
  return { role, kind: "array", cpus, mem: cpus * 1_024, gpus: 0, startSeconds: 0, ...rest };
}

function diceOf(random: Prng) {
  return {
    pick: <T>(...choices: T[]): T => choices[random.below(choices.length)],
    oneIn: (count: number) => random.below(count) === 0,
    shuffle: <T>(items: T[]) => random.shuffle(items),
  };
}
type Dice = ReturnType<typeof diceOf>;

function drawPeople({ pick, oneIn, shuffle }: Dice): Story {
  const seconds = pick(60, 120, 300);
  const role = pick("lab", "org/lab");
  const sizes = shuffle(
    pick([1, 4], [2, 4], [1, 2, 4], [1, 1, 4], [1, 3, 4], [2, 2, 4], [1, 2, 2, 3]),
  );
  const people = sizes.map((cpus, at) =>
    queue(role, cpus, {
      user: `user${at}`,
      kind: cpus > 1 && oneIn(4) ? "runs" : "array",
      seconds: seconds * (cpus > 1 ? pick(1, 1, 0.5) : 1),
      startSeconds: at === 0 ? 0 : 15,
    }),
  );
  const rivals = oneIn(3) ? [queue("shop", 4, { seconds })] : [];
  return {
    agents: pick(machines(1, 24), machines(2, 12), machines(3, 8), machines(2, 16)),
    queues: [...rivals, ...people],
    weights: { [role.split("/")[0]]: 3 },
    halfLifeSeconds: pick(undefined, undefined, 3_600, 86_400),
    personLimits: rivals.length === 0 && oneIn(4) ? { [role]: pick(4, 5) } : undefined,
    checks: ["people"],
    fromSeconds: 3 * seconds,
    // Over fewer tasks, one late start can cost a person a tenth of the average.
    toSeconds: 13 * seconds,
  };
}

function drawGpus({ pick, oneIn }: Dice): Story {
  const seconds = pick(120, 300);
  const cpus = pick(1, 1, 2);
  const gpuMachines = machines(pick(1, 2), 4 * cpus + pick(0, 0, 4), 4);
  const roles = pick(["train"], ["train", "shop"], ["lab/train", "shop"], ["lab/train", "shop"]);
  const [gpuStart, cpuStart] = pick([0, 15], [15, 0]);
  const stopSeconds = oneIn(5) ? seconds : undefined;
  const gpuWork = roles.map((role) =>
    queue(role, cpus, {
      gpus: 1,
      kind: !stopSeconds && oneIn(4) ? "runs" : "array",
      seconds: seconds * pick(1, 1, 2),
      startSeconds: gpuStart,
      stopSeconds,
    }),
  );
  // Either CPUs or memory run out first.
  const mem = stopSeconds ? 2_048 : pick(2_048, 2_048, 16_384);
  const cpuWork = ["lab/sim", "a", "b"]
    .slice(0, pick(1, 2, 3))
    .map((role) => queue(role, pick(2, 4), { mem, seconds, startSeconds: cpuStart }));
  return {
    agents: [...gpuMachines, ...machines(1, gpuMachines.length * 4 * cpus + 4)],
    queues: [...gpuWork, ...cpuWork],
    weights: { shop: pick(1, 1, 3), a: pick(1, 2) },
    checks: ["gpus"],
    fromSeconds: 3 * seconds,
    toSeconds: 6 * seconds,
  };
}

/** The options of reclaiming, and a time that is long enough to show teams that take turns. */
function drawOptions({ pick }: Dice) {
  const options = {
    reclaimAfterSeconds: pick(60, 120, 120),
    minRunTimeSeconds: pick(0, 60, 600),
    noticeSeconds: pick(1, 30, 30),
    halfLifeSeconds: pick(undefined, undefined, 86_400),
  };
  return { options, phase: 2 * (options.reclaimAfterSeconds + options.minRunTimeSeconds + 120) };
}

function drawReclaiming(dice: Dice): Story {
  const { pick, oneIn } = dice;
  const { options, phase } = drawOptions(dice);
  const roles = pick(["a", "b"], ["a", "b", "c"], ["org/a", "org/b", "c"], ["a", "org/b", "org/c"]);
  const [first, isStaggered] = [pick(30, 300), oneIn(3)];
  const queues = roles.map((role, at) => {
    const cpus = pick(1, 1, 2, 4);
    const shape = pick<Partial<Queue>>(
      {},
      {},
      {},
      { mem: cpus * 8_192 },
      { kind: "runs", cpus: 4 },
      { kind: "runs", cpus: 2, members: 2 },
      at > 0 ? { kind: "service", demand: 32 / cpus } : {},
    );
    const startSeconds = at === 0 ? 0 : first + (isStaggered ? (at - 1) * phase : 0);
    return queue(role, cpus, { ...shape, startSeconds });
  });
  // A small service, either in a team of its own or beside the batch work that came first.
  const services = oneIn(3)
    ? [queue(pick("web", roles[0]), 1, { kind: "service", demand: 2 })]
    : [];
  const teams = [...new Set([...services, ...queues].map(({ role }) => role.split("/")[0]))];
  return {
    ...options,
    agents: pick(machines(4, 8), machines(2, 16), machines(3, 8)),
    queues: [...services, ...queues],
    weights: Object.fromEntries([...roles, "org"].map((role) => [role, pick(1, 1, 1, 2, 3)])),
    preemptible: teams.filter((team) => roles[0].startsWith(team) || !oneIn(5)),
    checks: ["reclaim"],
    fromSeconds: 0,
    toSeconds: queues.at(-1).startSeconds + phase,
  };
}

function drawReclaimingOfGpus(dice: Dice): Story {
  const { pick, oneIn } = dice;
  const { options, phase } = drawOptions(dice);
  const roles = pick(["a", "b"], ["a", "b", "c"], ["org/a", "org/b"]);
  const queues = roles.map((role, at) =>
    queue(role, 1, { gpus: pick(1, 1, 2), startSeconds: at === 0 ? 0 : 60 }),
  );
  const cpuWork = oneIn(2) ? [queue("sim", 4, { startSeconds: 15 })] : [];
  return {
    ...options,
    agents: [...machines(pick(2, 3), 8, 4), ...machines(1, 16)],
    queues: [...cpuWork, ...queues],
    weights: { b: pick(1, 1, 3) },
    preemptible: ["a", "b", "c", "org", "sim"],
    checks: ["reclaim"],
    fromSeconds: 0,
    toSeconds: 60 + phase,
  };
}

function drawGangs({ pick, shuffle }: Dice): Story {
  const [seconds, members] = [pick(300, 600), pick(1, 2, 2)];
  const lengths = shuffle([seconds, seconds / pick(3, 5, 10)]);
  return {
    agents: machines(members, 8),
    queues: pick(["a", "b"], ["org/a", "org/b"]).map((role, at) =>
      queue(role, 8, { kind: "runs", members, seconds: lengths[at], startSeconds: 15 * at }),
    ),
    halfLifeSeconds: seconds * pick(12, 24),
    checks: ["gangs"],
    fromSeconds: seconds,
    toSeconds: 12 * seconds,
  };
}

function drawNewcomer({ pick }: Dice): Story {
  const [early, late] = pick<Partial<Queue>[]>(
    [{ role: "a" }, { role: "b" }],
    [{ role: "org/a" }, { role: "org/b" }],
    [{ user: "early" }, { user: "late" }],
  );
  const halfLifeSeconds = 3_600;
  const [startSeconds, seconds] = [halfLifeSeconds * pick(1, 2), pick(120, 180)];
  return {
    agents: pick(machines(1, 16), machines(2, 8)),
    queues: [
      queue("lab", 8, { ...early, demand: 2, stopSeconds: startSeconds }),
      queue("lab", 1, { ...early, seconds, startSeconds }),
      queue("lab", 1, { ...late, seconds, startSeconds: startSeconds + 15 }),
    ],
    halfLifeSeconds,
    checks: ["newcomer"],
    fromSeconds: startSeconds + 2 * seconds,
    toSeconds: startSeconds + 6 * seconds,
  };
}

/** The team is at its limit, or a rival has taken all but its guarantee. */
function drawUrgent({ pick, oneIn }: Dice): Story {
  const cpus = pick(8, 12);
  const quota = pick({ guarantee: cpus }, { limit: cpus }, { guarantee: cpus, limit: cpus });
  const reclaims = quota.guarantee !== undefined && oneIn(2);
  const rivals = quota.limit && oneIn(2) ? [] : [queue("shop", pick(1, 2), { startSeconds: 30 })];
  const urgent = { kind: pick("array", "service"), demand: pick(1, 2, 3), startSeconds: 400 };
  return {
    agents: machines(2, 8),
    queues: [queue("lab/batch", pick(1, 2)), ...rivals, queue("lab/urgent", pick(1, 2), urgent)],
    quotas: { lab: quota },
    weights: { shop: 7 },
    priorities: { "lab/urgent": 10, shop: reclaims || !quota.guarantee ? 0 : 5 },
    preemptible: ["lab", "shop"],
    noticeSeconds: pick(1, 30),
    reclaimAfterSeconds: reclaims ? 60 : undefined,
    checks: ["urgent"],
    fromSeconds: 0,
    toSeconds: 700,
  };
}
