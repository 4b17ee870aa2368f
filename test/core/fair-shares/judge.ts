/**
 * What each team is due, by progressive filling: the next task goes to the user with the smallest
 * weighted dominant share. It shares no code with the allocator.
 *
 * Source: Ghodsi et al., "Dominant Resource Fairness", NSDI 2011, sections 4 and 5.2.
 * The paper has no hierarchy. Here the same choice is made among siblings, from the top-level roles
 * down to the frameworks of one role.
 */
import { type Prng, prng } from "../../../worker/std/prng.ts";
import type { Scenario, Size, Team } from "./scenario.ts";

const SLICES = 200;
const TRIALS = 30;
const REPLAYED_ENDS = 2_000;
/** No task runs in the moment between an end and the next launch, or while the master restarts. */
const LAUNCHED = 0.995;
const OFFER_TIMEOUT_SECONDS = 600;

/** All amounts are numbers of tasks, averaged over time. */
export interface Verdict {
  readonly team: Team;
  readonly got: number;
  /** Its share if tasks were divisible, and the cluster one machine. */
  readonly share: number;
  /** The least that filling gave it with whole tasks on separate agents. */
  readonly whole: number;
  /** The least that passes. */
  readonly needed: number;
  readonly isFair: boolean;
}

/**
 * A team needs 90% of its share, or to be within one task (one gang) of it. Where some tie order or
 * placement of whole tasks gives it even less, it needs 90% of that. No team may starve, unless it
 * is due less than one task and either only takes offers, or has another team in its role. That
 * team can keep the role above its share, and then the first task may take an hour to start. If it
 * does so with smaller tasks, more for the role would have to come from other roles' shares.
 *
 * For a team that is not below its share, the placements include those in which each team keeps to
 * its own agents. Such a placement lasts, even if it leaves one agent's CPUs without memory.
 *
 * A teammate's task with another dominant resource can put the role above its share for as long as
 * it runs. The team with the smallest tasks then needs 90% of what a replay of DRF gives it.
 *
 * Room is idle while a gang collects it, half of a gang on average. All teams bear that loss.
 */
export function judge(scenario: Scenario, used: readonly number[]) {
  const { agents, teams } = scenario;
  const random = prng(1);
  const total = sum(agents);
  // One delivery starts both instances of a small service, and nothing takes the second back.
  const isServed = ({ kind, seconds, demand }: Team, at: number): boolean =>
    kind === "service" && seconds === Infinity && demand === 2 && used[at] >= LAUNCHED * demand;
  const served = teams.map((it, at) => ({ ...it, isServed: isServed(it, at) }));
  const shares = fill({ ...scenario, teams: served }, [total], 1 / SLICES, random);
  const trials = Array.from({ length: TRIALS }, () => fill(scenario, agents, 1, random));
  const afterPauses = fillDuringPauses(scenario, random);
  const apart = Array.from({ length: TRIALS }, () => fill(scenario, agents, 1, random, "APART"));
  const shareOf = (counts: readonly number[], isCounted: (team: Team) => boolean): number => {
    const counted = counts.map((count, at) => (isCounted(teams[at]) ? count : 0));
    return dominantShare(useOf(teams, counted), total);
  };
  const utilizationOf = (counts: readonly number[]) => shareOf(counts, () => true);
  const possible = trials.reduce((all, counts) => all + utilizationOf(counts), 0) / TRIALS;
  const gang = Math.max(...teams.map((it) => dominantShare(useOf([it], [it.members ?? 0]), total)));
  const busy = Math.min(
    1,
    Math.max(utilizationOf(used) / possible, 1 - gang / 2 - hoarded(scenario)),
  );
  const verdicts = teams.map((team, at): Verdict => {
    const [got, share] = [used[at], shares[at]];
    const fillings = [
      ...trials,
      ...afterPauses,
      ...(isBelowShare(scenario, used, at) ? [] : apart),
    ];
    const whole = Math.min(...fillings.map((counts) => counts[at]));
    const isRelated = (other: Team): boolean => topOf(other) === topOf(team);
    const isSmaller = ({ cpus, mem }: Team): boolean => cpus < team.cpus || mem < team.mem;
    const isRoleFull =
      shareOf(used, (it) => isRelated(it) && isSmaller(it)) > shareOf(shares, isRelated);
    const least = Math.min(
      0.9 * share * busy,
      LAUNCHED * (share * busy - (team.members ?? 1)),
      0.9 * whole,
      hasUnlikeTeammate(scenario, team) ? 0.9 * replay(scenario)[at] : Infinity,
    );
    const needed = isRoleFull ? 0 : Math.max(0, least);
    const sharesRole = teams.some((other) => other !== team && isRelated(other));
    const mayWait = team.kind === "offers" || (sharesRole && whole === 0);
    const starves = got === 0 && (!mayWait || share >= 1);
    return { team, got, share, whole, needed, isFair: got >= needed && !starves };
  });
  return { verdicts, utilization: utilizationOf(used), possibleUtilization: possible };
}

/**
 * Whether the team, even with 10% more use, would go before another that wants more. The policy
 * compares them when one of the other's tasks has ended, so that task does not count.
 */
function isBelowShare(scenario: Scenario, used: readonly number[], at: number): boolean {
  const { agents, teams, weights = {} } = scenario;
  const nodes = nodesOf(teams);
  const shareOf = (node: string, ended?: number): number => {
    const below = used.map((count, it) =>
      nodes[it].includes(node) ? Math.max(0, count - Number(it === ended)) : 0,
    );
    return dominantShare(useOf(teams, below), sum(agents)) / (weights[node] ?? 1);
  };
  return teams.some(({ demand = Infinity, seconds }, other) => {
    if (other === at || used[other] >= LAUNCHED * demand) return false;
    const depth = nodes[at].findIndex((node, level) => node !== nodes[other][level]);
    const ended = seconds < Infinity ? other : undefined;
    return 1.1 * shareOf(nodes[at][depth]) < shareOf(nodes[other][depth], ended);
  });
}

/** Whether its tasks are the smallest, and a teammate's have another dominant resource. */
function hasUnlikeTeammate({ agents, teams }: Scenario, team: Team): boolean {
  const total = sum(agents);
  const isByCpus = ({ cpus, mem }: Team): boolean => cpus / total.cpus >= mem / total.mem;
  return (
    team.members === undefined &&
    teams.every(({ cpus, mem }) => cpus >= team.cpus && mem >= team.mem) &&
    teams.some((it) => topOf(it) === topOf(team) && isByCpus(it) !== isByCpus(team))
  );
}

/**
 * Each team's mean tasks on one machine that is filled again whenever a task ends. Room is held for
 * a gang whose turn it is, or the gang could never grow, and the others would keep its share.
 */
function replay(scenario: Scenario): number[] {
  const { agents, teams } = scenario;
  const [random, total] = [prng(1), sum(agents)];
  let [counts, taskSeconds, seconds] = [teams.map(() => 0), teams.map(() => 0), 0];
  const running: { at: number; ends: number }[] = [];
  for (let left = REPLAYED_ENDS; left > 0; left--) {
    const used = useOf(teams, counts);
    const free = { cpus: total.cpus - used.cpus, mem: total.mem - used.mem };
    const filled = fill(scenario, [free], 1, random, "HOLDING", counts);
    for (const [at, { members = 1, seconds: length }] of teams.entries())
      for (let count = counts[at]; count < filled[at]; count += members)
        running.push({ at, ends: seconds + (length * (700 + random.below(601))) / 1_000 });
    const { at, ends = Infinity } = running.sort((a, b) => b.ends - a.ends).pop() ?? {};
    if (ends === Infinity) return filled;
    taskSeconds = taskSeconds.map((it, team) => it + filled[team] * (ends - seconds));
    counts = filled.map((it, team) => it - (team === at ? (teams[at].members ?? 1) : 0));
    seconds = ends;
  }
  return taskSeconds.map((it) => it / seconds);
}

/** For each team, its ancestors in the role tree and then itself. */
function nodesOf(teams: readonly Team[]): string[][] {
  const paths = teams.map(({ role }, at) => [...role.split("/"), `#${at}`]);
  return paths.map((path) => path.map((_, depth) => path.slice(0, depth + 1).join("/")));
}

/**
 * The part of a long window for which a hung framework may keep the cluster's offers. Only waiting
 * work of a built-in framework shortens the offer timeout.
 */
function hoarded({ bystander, teams, windowSeconds = Infinity }: Scenario): number {
  const mayHoard = bystander === "ignores" && teams.every(({ kind }) => kind === "offers");
  return mayHoard ? OFFER_TIMEOUT_SECONDS / windowSeconds : 0;
}

/**
 * An array with `parallel` wants nothing until it learns of its task's end, so others get that
 * room. It takes the next room that is freed, and each result supposes that every team's is.
 */
function fillDuringPauses(scenario: Scenario, random: Prng): number[][] {
  const { agents, teams } = scenario;
  const pausing = teams.find(({ kind, demand }) => demand && ["array", "job"].includes(kind));
  if (pausing === undefined) return [];
  const others = {
    ...scenario,
    teams: teams.map((it) => (it === pausing ? { ...it, demand: 0 } : it)),
  };
  const lossOf = ({ cpus }: Team): number => Math.ceil((pausing.demand * pausing.cpus) / cpus);
  return Array.from({ length: TRIALS }, () =>
    fill(others, agents, 1, random).map((count, at) =>
      teams[at] === pausing ? pausing.demand : Math.max(0, count - lossOf(teams[at])),
    ),
  );
}

/** Returns each team's tasks. `step` is the fraction of a task that is placed at a time. */
function fill(
  scenario: Scenario,
  agents: readonly Size[],
  step: number,
  random: Prng,
  placement?: "APART" | "HOLDING",
  running: readonly number[] = [],
): number[] {
  const { teams, weights = {} } = scenario;
  const total = sum(scenario.agents);
  const counts = teams.map((_, at) => running[at] ?? 0);
  const nodes = nodesOf(teams);
  const shareOf = (node: string): number => {
    const below = counts.map((count, at) => (nodes[at].includes(node) ? count : 0));
    return dominantShare(useOf(teams, below), total) / (weights[node] ?? 1);
  };
  const order = random.below(3);
  let free = agents.map((agent, id) => ({ ...agent, id }));
  const homes = new Map<number, number>();
  const wanting = new Set(teams.keys());
  // Nothing is preempted here, so tasks without an end stay when other teams arrive later. They
  // also stay if a framework has launched several on one offer.
  const stays = ({ kind, demand, seconds, startSeconds = 0, isServed }): boolean =>
    seconds === Infinity &&
    (isServed ||
      (kind === "offers" && demand > 1 && step === 1) ||
      teams.every((it) => it.seconds === Infinity || it.startSeconds > startSeconds));
  while (wanting.size > 0) {
    const first = [...wanting].filter((at) => stays(teams[at]));
    let chosen = random.shuffle(first.length > 0 ? first : [...wanting]);
    for (let depth = 0; chosen.length > 1; depth++) {
      const siblings = chosen.map((at) => nodes[at][depth]);
      const shares = siblings.map(shareOf);
      const poorest = siblings[shares.indexOf(Math.min(...shares))];
      chosen = chosen.filter((at) => nodes[at][depth] === poorest);
    }
    const [at] = chosen;
    const { cpus, mem, members = 1, demand = Number.POSITIVE_INFINITY } = teams[at];
    const left = place(free, { cpus: cpus * step, mem: mem * step }, members, (fitting) => {
      if (placement === "APART") {
        const home = fitting.find(({ id }) => id === homes.get(at)) ?? random.shuffle(fitting)[0];
        homes.set(at, home.id);
        return home;
      }
      const byCpus = random.shuffle(fitting).sort((a, b) => a.cpus - b.cpus);
      // Packed, spread or anywhere.
      return byCpus[[0, byCpus.length - 1, random.below(byCpus.length)][order]];
    });
    if (left === undefined && placement === "HOLDING" && members > 1) break;
    if (left === undefined || counts[at] + members * step > demand + 1e-6) wanting.delete(at);
    else [free, counts[at]] = [left, counts[at] + members * step];
  }
  return counts;
}

/** What is free after `count` tasks have been placed; undefined unless all fit. */
function place<Agent extends Size>(
  free: readonly Agent[],
  task: Size,
  count: number,
  choose: (fitting: Agent[]) => Agent,
) {
  const left = free.map((agent) => ({ ...agent }));
  for (let placed = 0; placed < count; placed++) {
    const fitting = left.filter(
      ({ cpus, mem }) => cpus + 1e-6 >= task.cpus && mem + 1e-6 >= task.mem,
    );
    if (fitting.length === 0) return undefined;
    const agent = choose(fitting);
    Object.assign(agent, { cpus: agent.cpus - task.cpus, mem: agent.mem - task.mem });
  }
  return left;
}

function topOf({ role }: Team): string {
  return role.split("/")[0];
}

function dominantShare(use: Size, total: Size): number {
  return Math.max(use.cpus / total.cpus, use.mem / total.mem);
}

function useOf(teams: readonly Team[], counts: readonly number[]): Size {
  return sum(
    teams.map(({ cpus, mem }, at) => ({ cpus: cpus * counts[at], mem: mem * counts[at] })),
  );
}

function sum(sizes: readonly Size[]): Size {
  return sizes.reduce((a, b) => ({ cpus: a.cpus + b.cpus, mem: a.mem + b.mem }));
}
