/**
 * One seed gives fleets, half an hour of work, and faults of the runner, the master, the commands
 * and the provider. The judge reads only what happened on the machines.
 */
import { prng } from "../../worker/std/prng.ts";
import { CLOUD, openSite, RACK, SIZE } from "./site.ts";

const BUSY_MINUTES = 30;
/** The longest pause after failed starts is 30 minutes. */
const CALM_MINUTES = 120;
const DAEMON = { id: "/logs", cmd: "ship", cpus: 0.1, mem: 32, rimrock: { everyAgent: true } };

/** Returns what went wrong. */
export async function simulateFleets(seed: number): Promise<string[]> {
  const random = prng(Math.imul(seed, 0x9e3779b1));
  const pick = <T>(...choices: T[]) => choices[random.below(choices.length)];
  const chance = (part: number) => random.next() < part;
  const idleSeconds = pick(0, 0, 30, 300);
  const spare = pick({}, {}, { ready: 1 }, { min: 1 });
  const cloud = {
    ...CLOUD,
    ...spare,
    max: pick(2, 2, 4),
    idleSeconds,
    startSeconds: pick(200, 600),
  };
  const specs = pick(
    [cloud],
    [{ ...RACK, idleSeconds }, cloud],
    [cloud, { ...CLOUD, name: "b", max: 2 }],
  );
  const hasFixed = chance(0.5);
  let isCalm = false;
  /** The commands that always fail at the moment. */
  let broken: string[] = [];
  let hasTakenBack = false;
  const [failing, lagMs] = [pick(0, 0.1, 0.3), pick(0, 20_000, 45_000)];
  await using site = openSite(specs, {
    seed,
    agents: hasFixed ? { fixed: SIZE } : {},
    bootMs: () => (!isCalm && chance(failing / 2) ? Infinity : 20_000 + random.below(130_000)),
    outcome: (verb) => {
      if (!isCalm && broken.includes(verb)) return { fails: true, acts: false };
      if (isCalm || !chance(failing)) return { takesMs: pick(0, 0, 3_000) };
      return pick(
        { fails: true, acts: false },
        { fails: true },
        { acts: false },
        { takesMs: 50_000 },
      );
    },
    lagMs: () => (isCalm ? 0 : lagMs),
  });
  const { cluster } = site;
  await cluster.until(async () => (await site.operator.fleets.list()).fleets.length > 0);
  if (chance(0.5)) await cluster.apply(DAEMON);
  const hasService = chance(0.5);
  if (hasService) await cluster.apply({ id: "/web", cmd: "serve", cpus: 1, mem: 64 });
  const runs = [];
  for (let minute = 0; minute < BUSY_MINUTES; minute++) {
    if (chance(0.3)) broken = pick([], [], [], ["stop"], ["stop", "list"], ["list"], ["start"]);
    if (chance(0.25)) {
      const size = pick({ instances: 1 + random.below(12) }, { instances: 2, cpus: 2, gang: {} });
      const fields = {
        ...size,
        name: size.gang ? "gang" : "array",
        role: pick("a", "b"),
        retries: 0,
      };
      runs.push(await site.submit(pick(5, 30, 300), fields));
    }
    await cluster.advance(`${random.below(30_000)}ms`);
    if (chance(0.15)) site.runner.restart(pick("1s", "25s", "4min"));
    if (chance(0.1)) cluster.master.restart(pick("0s", "20s"));
    const victim = pick(...site.on().filter((name) => !RACK.machines.includes(name)));
    const cut = pick(...new Set(site.running().map(({ agent }) => agent)));
    if (cut && chance(0.05)) cluster.agent(cut).cut(pick("10s", "50s"));
    if (victim && chance(0.04)) {
      site.switchOff(victim);
      hasTakenBack = true;
    }
    await cluster.advance("45s");
  }
  isCalm = true;
  const isOver = async () => {
    const states = await Promise.all(runs.map(({ id }) => site.operator.runs.get(id)));
    return states.every(({ state }) => state === "FINISHED" || state === "FAILED");
  };
  const allowed = Number(hasService && !hasFixed) + Object.keys(spare).length;
  // After failed starts, the machine for `min` or `ready` may still be due.
  const hasSpare = async () => {
    const { fleets } = await site.operator.fleets.list();
    const { machines } = fleets.find(({ spec }) => spec.name === cloud.name);
    return Object.keys(spare).length === 0 || machines.some(({ state }) => state === "ON");
  };
  for (let minute = 0; minute < CALM_MINUTES; minute += 5) {
    await cluster.advance("5min");
    if (site.on().length > allowed) continue;
    if ((await cluster.wait(isOver())) && (await cluster.wait(hasSpare()))) break;
  }
  await cluster.advance("5min");
  const starts = site.starts();
  await cluster.advance("10min");
  const problems = [...site.violations];
  if (site.starts() > starts) problems.push("machines start without work");
  for (const run of runs) {
    const state = await site.stateOf(run);
    if (state !== "FINISHED") problems.push(`run ${run.id} is ${state}: ${await site.reasons()}`);
  }
  if (site.on().length > allowed) problems.push(`${site.on()} left on: ${await site.whys()}`);
  if (hasService && !site.running().some(({ command }) => command === "serve"))
    problems.push("the service is down");
  // The other members of a gang are killed when one loses its machine.
  const batch = hasTakenBack ? /^array/ : /^(?:array|gang)/;
  for (const { id, state } of cluster.ran())
    if (state === "killed" && batch.test(id)) problems.push(`${id} was interrupted`);
  return problems;
}
