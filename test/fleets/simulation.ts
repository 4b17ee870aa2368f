/**
 * One seed gives fleets, an hour of work, and faults of the runner, the master, the commands and
 * the provider. The judge reads only what happened on the machines.
 */
import { prng } from "../../worker/std/prng.ts";
import { CLOUD, openSite, RACK, SIZE } from "./site.ts";

const BUSY_MINUTES = 40;
/** The longest pause after failed starts is 30 minutes. */
const CALM_MINUTES = 120;
const DAEMON = { id: "/logs", cmd: "ship", cpus: 0.1, mem: 32, rimrock: { everyAgent: true } };

/** Returns what went wrong. */
export async function simulateFleets(seed: number): Promise<string[]> {
  const random = prng(Math.imul(seed, 0x9e3779b1));
  const pick = <T>(...choices: T[]) => choices[random.below(choices.length)];
  const chance = (part: number) => random.next() < part;
  const idleSeconds = pick(0, 30, 300);
  const spare = pick({}, {}, { ready: 1 }, { min: 1 });
  const cloud = {
    ...CLOUD,
    ...spare,
    max: pick(2, 3, 5),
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
  const [failing, lagMs] = [pick(0, 0.1, 0.3), pick(0, 20_000, 45_000)];
  await using site = openSite(specs, {
    seed,
    agents: hasFixed ? { fixed: SIZE } : {},
    bootMs: () => (!isCalm && chance(failing / 2) ? Infinity : 20_000 + random.below(130_000)),
    outcome: () =>
      isCalm || !chance(failing)
        ? { takesMs: pick(0, 0, 3_000) }
        : pick({ fails: true, acts: false }, { fails: true }, { acts: false }, { takesMs: 50_000 }),
    lagMs: () => (isCalm ? 0 : lagMs),
  });
  const { cluster } = site;
  await cluster.until(async () => (await site.operator.fleets.list()).fleets.length > 0);
  if (chance(0.5)) await cluster.apply(DAEMON);
  const hasService = chance(0.5);
  if (hasService) await cluster.apply({ id: "/web", cmd: "serve", cpus: 1, mem: 64 });
  const runs = [];
  for (let minute = 0; minute < BUSY_MINUTES; minute++) {
    if (chance(0.2)) {
      const size = pick({ instances: 1 + random.below(12) }, { instances: 2, cpus: 2, gang: {} });
      const fields = { ...size, role: pick("a", "b"), retries: 0 };
      runs.push(await site.submit(pick(5, 100, 400), fields));
    }
    await cluster.advance(`${random.below(30_000)}ms`);
    if (chance(0.15)) site.runner.restart(pick("1s", "25s", "4min"));
    if (chance(0.1)) cluster.master.restart(pick("0s", "20s"));
    const victim = pick(...site.on().filter((name) => !RACK.machines.includes(name)));
    const cut = pick(...new Set(site.running().map(({ agent }) => agent)));
    if (cut && chance(0.05)) cluster.agent(cut).cut(pick("10s", "50s"));
    if (victim && chance(0.05)) site.switchOff(victim);
    await cluster.advance("45s");
  }
  isCalm = true;
  const isOver = async () => {
    const states = await Promise.all(runs.map(({ id }) => site.operator.runs.get(id)));
    return states.every(({ state }) => state === "FINISHED" || state === "FAILED");
  };
  const allowed = Number(hasService && !hasFixed) + Object.keys(spare).length;
  for (let minute = 0; minute < CALM_MINUTES; minute += 5) {
    await cluster.advance("5min");
    if (site.on().length <= allowed && (await cluster.wait(isOver()))) break;
  }
  await cluster.advance("15min");
  const starts = site.starts();
  await cluster.advance("20min");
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
  const killed = cluster.ran().filter((it) => it.state === "killed" && /^work/.test(it.command));
  const hasLost = cluster.ran().some(({ state }) => state === "lost");
  if (killed.length > 0 && !hasLost) problems.push(`${killed[0].id} was interrupted`);
  return problems;
}
