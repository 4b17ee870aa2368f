/** A full cluster and the teams that compete for it, and the generator of random ones. */
import { type Prng, prng } from "../../../worker/std/prng.ts";

export interface Size {
  readonly cpus: number;
  readonly mem: number;
}

/** `runs` are submitted one by one. `slurm` does the same, packed and with time limits. */
export type Kind = "array" | "runs" | "gangs" | "slurm" | "job" | "service" | "offers";

/** The work of one framework in one role. The role has no subroles. */
export interface Team extends Size {
  readonly role: string;
  readonly kind: Kind;
  /** The average length of a task, which varies by 30%. Infinity: its tasks never exit. */
  readonly seconds: number;
  /** The tasks of one gang. */
  readonly members?: number;
  readonly hasTimeLimit?: boolean;
  /** The most tasks that it wants at a time. Default: more than the cluster has room for. */
  readonly demand?: number;
  readonly startSeconds?: number;
  /** It takes spare CPUs. `play` sets it for all teams of a scenario that has some. */
  readonly spare?: boolean;
}

export interface Scenario {
  readonly agents: readonly Size[];
  readonly teams: readonly Team[];
  readonly weights?: Readonly<Record<string, number>>;
  /** A framework in its own role, which declines all offers for so many seconds, or keeps them. */
  readonly bystander?: number | "ignores";
  readonly restarts?: number;
  /** A service holds all CPUs. Each agent's spare part changes among these, about once a minute. */
  readonly spareParts?: readonly number[];
  /** How long use is measured. Default: eight times the longest task. */
  readonly windowSeconds?: number;
  /** Decides the lengths of tasks, the times of restarts and the master's random choices. */
  readonly seed?: number;
}

/** When use is measured. Nothing is preempted, so shares converge only as the longest tasks end. */
export function windowOf({ teams, windowSeconds }: Scenario): {
  fromSeconds: number;
  toSeconds: number;
} {
  const longest = Math.max(20, ...teams.map(({ seconds }) => seconds).filter(Number.isFinite));
  const fromSeconds = Math.max(...teams.map((team) => team.startSeconds ?? 0)) + 3 * longest;
  return { fromSeconds, toSeconds: fromSeconds + (windowSeconds ?? 8 * longest) };
}

export const KINDS: readonly Kind[] = [
  "array",
  "runs",
  "gangs",
  "slurm",
  "job",
  "service",
  "offers",
];
const OF_RUNS: readonly Kind[] = ["array", "runs", "gangs", "slurm"];
const LONGEST_SECONDS = [20, 20, 20, 60, 60, 60, 60, 180, 180, 180, 600, 600, 1_800, 7_200];
/** In tasks, of which one costs as much real time as about six declined offers. */
const BUDGET = 350;

export function generate(seed: number, kinds = KINDS): Scenario {
  const random = prng(seed).fork("scenario");
  // The length is drawn once. Otherwise the budget would favor short tasks.
  const longest = pick(random, LONGEST_SECONDS);
  // Hours of declined offers are expensive, but some scenarios must have them.
  for (let budget = BUDGET * (random.below(15) === 0 ? 5 : 1); ; budget *= 1.002) {
    const scenario = { ...draw(random, longest, kinds), seed };
    if (costOf(scenario) <= budget) return scenario;
  }
}

function draw(random: Prng, longest: number, kinds: readonly Kind[]): Scenario {
  const oneIn = (count: number) => random.below(count) === 0;
  const drawAgent = (): Size => {
    const cpus = pick(random, [4, 8, 8, 16]);
    return { cpus, mem: cpus * pick(random, [2_048, 4_096]) };
  };
  const [first, isUnequal] = [drawAgent(), oneIn(3)];
  const agents = Array.from({ length: 1 + random.below(6) }, () =>
    isUnequal ? drawAgent() : first,
  );
  const isNested = oneIn(4);
  const roles = [..."abcde"]
    .slice(0, 2 + random.below(4))
    .map((name, at) => (isNested && at !== 1 && at < 4 ? `org/${name}` : name));
  const weighted = [...roles, ...(isNested ? ["org"] : [])];
  const weights = weighted.map((role) => [role, pick(random, [1, 1, 1, 2, 2, 3, 7])]);
  const drawTeam = (role: string, kind: Kind): Team => {
    // A service whose instances last less than a minute is in a crash loop, and wants nothing.
    const seconds = Math.max(
      kind === "service" ? 90 : 5,
      longest / pick(random, [1, 1, 2, 3, 6, 20, 100]),
    );
    const team = { role, kind, seconds, ...drawSize(random, kind, agents) };
    if (kind === "offers") return team;
    return { ...team, hasTimeLimit: kind === "slurm" || (kind !== "service" && oneIn(2)) };
  };
  const teams = roles.map((role) => drawTeam(role, pick(random, kinds)));
  teams[0] = { ...teams[0], seconds: Math.max(longest, teams[0].seconds) };
  if (oneIn(4)) {
    // All runs of a role belong to one framework, and so do its jobs and its services.
    const { role, kind } = pick(random, teams);
    const frameworkOf = (it: Kind) => (OF_RUNS.includes(it) ? "runs" : it);
    const others = kinds.filter((it) => it === "offers" || frameworkOf(it) !== frameworkOf(kind));
    if (others.length > 0) teams.push(drawTeam(role, pick(random, others)));
  }
  if (oneIn(4)) {
    // A service's instance restarts after a delay, in which any scheduler would give its room away.
    const kind = pick(
      random,
      kinds.filter((it) => !["runs", "gangs", "slurm"].includes(it)),
    );
    const seconds = kind === "array" || kind === "job" ? longest : Number.POSITIVE_INFINITY;
    if (kind)
      teams.push({
        role: "modest",
        kind,
        seconds,
        cpus: 1,
        mem: 1_024,
        demand: Math.min(agents.length, 1 + random.below(2)),
      });
  }
  const early = oneIn(2) ? pick(random, teams) : undefined;
  return {
    agents,
    weights: Object.fromEntries(weights),
    teams: random
      .shuffle(teams)
      .map((it) => (early && it !== early ? { ...it, startSeconds: 15 } : it)),
    bystander: oneIn(3) ? pick(random, [0, 5, 3_600, "ignores"] as const) : undefined,
    restarts: random.below(4),
  };
}

function drawSize(random: Prng, kind: Kind, agents: readonly Size[]) {
  // Under Mesos too, a framework that only takes offers gets less than its share if its tasks are
  // larger than the gaps that others leave. Only work that makes claims is promised more, so these
  // frameworks get tasks that fit into the gap of any other task.
  if (kind === "offers") return { cpus: 1, mem: pick(random, [512, 1_024]) };
  const cpus = Math.min(...agents.map((agent) => agent.cpus));
  const mem = Math.min(...agents.map((agent) => agent.mem));
  const size = pick(random, [
    { cpus: 1, mem: 1_024 },
    { cpus: 1, mem: 1_024 },
    { cpus: 1, mem: 2_048 },
    { cpus: pick(random, [2, 3]), mem: 1_024 },
    { cpus: 1, mem: mem / pick(random, [2, 4]) },
    { cpus: cpus / 2, mem: mem / 2 },
  ]);
  const room = agents.reduce(
    (sum, agent) => sum + Math.floor(Math.min(agent.cpus / size.cpus, agent.mem / size.mem)),
    0,
  );
  // Half of the services would just fill the idle cluster. The others are scaled beyond it.
  if (kind === "service" && random.below(2) === 0) return { ...size, demand: room };
  if (kind !== "gangs") return size;
  return { ...size, members: Math.min(pick(random, [2, 3, 4]), Math.ceil(room / 2)) };
}

/** Estimates the real time of a scenario, if its teams share the CPUs equally. */
function costOf(scenario: Scenario): number {
  const { agents, teams, bystander } = scenario;
  const cpusEach = agents.reduce((sum, { cpus }) => sum + cpus, 0) / teams.length;
  const tasks = teams.reduce((sum, { cpus, seconds }) => sum + cpusEach / cpus / seconds, 0);
  const filters = teams.filter(({ kind }) => kind === "offers").map(() => 5);
  if (bystander !== undefined) filters.push(bystander === "ignores" ? 2 : Math.max(bystander, 1));
  // Work with a time limit is offered held resources as backfill, as often as a framework would be.
  if (teams.some(({ hasTimeLimit }) => hasTimeLimit)) filters.push(5);
  const declines = filters.reduce((sum, seconds) => sum + agents.length / seconds, 0);
  return (tasks + declines / 6) * windowOf(scenario).toSeconds;
}

function pick<T>(random: Prng, choices: readonly T[]): T {
  return choices[random.below(choices.length)];
}
