import { expect, test } from "vitest";
import {
  chooseVictims,
  type Shortage,
  type Unit,
} from "../../../worker/core/preemption/victims.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";

interface Named extends Unit {
  readonly name: string;
}

function task(name: string, agent: string, cpus: number, more: Partial<Unit> = {}): Named {
  const [frees, consumes] = [new Map([[agent, { cpus }]]), new Map([["batch", { cpus }]])];
  return { name, priority: 0, tasks: 1, lost: 1, frees, consumes, disrupts: new Map(), ...more };
}

function victims(cpus: number, units: readonly Named[], more: Partial<Shortage<Named>> = {}) {
  const room = new Map(units.flatMap(({ frees }) => [...frees.keys()]).map((id) => [id, {}]));
  const limits = { spare: new Map(), excess: new Map() };
  const choice = chooseVictims({
    shape: { cpus },
    count: 1,
    perAgent: Infinity,
    room,
    units,
    ...limits,
    ...more,
  });
  return choice?.victims.map(({ name }) => name).sort();
}

test("the lowest priority goes first, even if it takes more tasks", () => {
  const low = ["x", "y"].map((name) => task(name, "a", 1, { priority: -1, lost: 99 }));
  expect(victims(2, [task("big", "b", 2), ...low])).toEqual(["x", "y"]);
});

test("within a priority, the fewest tasks go, and then the least work is lost", () => {
  const small = ["x", "y"].map((name) => task(name, "a", 1));
  const large = [task("old", "a", 2, { lost: 90 }), task("young", "b", 2, { lost: 9 })];
  expect(victims(2, [...small, ...large])).toEqual(["young"]);
  expect(victims(1, [...small, ...large], { count: 2 })).toEqual(["young"]);
});

test("a task that does not make enough room is put back", () => {
  expect(victims(4, [task("x", "a", 1, { priority: -1 }), task("big", "a", 4)])).toEqual(["big"]);
});

test("nobody goes unless the whole claim then fits", () => {
  expect(victims(2, [task("x", "a", 2), task("y", "b", 1)], { count: 2 })).toBeUndefined();
});

test("a unit's room on every agent counts", () => {
  const frees = new Map(["a", "b"].map((agent) => [agent, { cpus: 2 }]));
  const units = [task("gang", "a", 2, { frees, tasks: 2 }), task("x", "c", 2, { lost: 5 })];
  expect(victims(2, units, { count: 2 })).toEqual(["gang"]);
  expect(victims(2, units)).toEqual(["x"]);
});

test("a guarantee that ends inside a task does not protect it, but protects the next", () => {
  const units = [task("x", "a", 4), task("y", "b", 4)];
  const excess = new Map([["batch", { cpus: 1 }]]);
  expect(victims(4, units, { excess })).toHaveLength(1);
  expect(victims(4, units, { excess, count: 2 })).toBeUndefined();
});

const AGENTS = ["a", "b", "c"];
const KINDS = ["cpus", "mem"] as const;

function randomShortage(random: Prng, { isLimited }: { isLimited: boolean }): Shortage<Unit> {
  const amounts = (least: number) => ({ cpus: least + random.below(3), mem: random.below(3) });
  const units = Array.from({ length: 1 + random.below(9) }, (): Unit => {
    const agents = Array.from({ length: random.below(4) === 0 ? 2 : 1 }, () => random.below(3));
    const frees = new Map(agents.map((at) => [AGENTS[at] ?? "", amounts(1)]));
    return {
      priority: random.below(2),
      tasks: frees.size,
      lost: random.below(100),
      frees,
      disrupts: new Map(random.below(2) === 0 ? [["web", frees.size]] : []),
      consumes: new Map([[random.below(2) === 0 ? "x" : "y", sum([...frees.values()])]]),
    };
  });
  return {
    shape: amounts(1),
    count: 1 + random.below(4),
    perAgent: random.below(2) === 0 ? 1 : Infinity,
    room: new Map(AGENTS.slice(random.below(2)).map((agent) => [agent, amounts(0)])),
    units,
    spare: new Map(isLimited ? [["web", random.below(3)]] : []),
    excess: new Map(isLimited ? [["x", { cpus: random.below(6) - 1 }]] : []),
  };
}

function sum(all: readonly (Readonly<Record<string, number>> | undefined)[]) {
  const of = (kind: string) => all.reduce((total, amounts) => total + (amounts?.[kind] ?? 0), 0);
  return { cpus: of("cpus"), mem: of("mem") };
}

function fitsOn({ shape, room, perAgent }: Shortage<Unit>, agent: string, gone: readonly Unit[]) {
  const has = sum([room.get(agent), ...gone.map(({ frees }) => frees.get(agent))]);
  const each = KINDS.map((kind) => (shape[kind] ? Math.floor(has[kind] / shape[kind]) : Infinity));
  return room.has(agent) ? Math.min(perAgent, ...each) : 0;
}

function fits(shortage: Shortage<Unit>, gone: readonly Unit[]): boolean {
  return AGENTS.reduce((all, agent) => all + fitsOn(shortage, agent, gone), 0) >= shortage.count;
}

test("victims are enough, all needed, within budgets and above their guarantee", () => {
  let chosen = 0;
  for (const seed of seeds(1_000)) {
    const shortage = randomShortage(prng(seed), { isLimited: true });
    const choice = chooseVictims(shortage);
    if (choice === undefined) continue;
    const { victims: gone, places } = choice;
    const without = (unit: Unit) => gone.filter((other) => other !== unit);
    const isAbove = (unit: Unit) =>
      sum(without(unit).map(({ consumes }) => consumes.get("x"))).cpus <
      (shortage.excess.get("x")?.cpus ?? 0);
    const disrupted = gone.reduce((all, { disrupts }) => all + (disrupts.get("web") ?? 0), 0);
    expect(
      {
        placed: [...places.values()].reduce((all, count) => all + count, 0),
        overfull: [...places].filter(([agent, count]) => count > fitsOn(shortage, agent, gone)),
        unneeded: gone.filter((unit) => fits(shortage, without(unit))),
        guaranteed: gone.filter((unit) => unit.consumes.has("x") && !isAbove(unit)),
        isInBudget: disrupted <= (shortage.spare.get("web") ?? 0),
      },
      `seed ${seed}`,
    ).toEqual({
      placed: shortage.count,
      overfull: [],
      unneeded: [],
      guaranteed: [],
      isInBudget: true,
    });
    chosen += gone.length;
  }
  if (demandsCoverage) expect(chosen).toBeGreaterThan(200);
});

test("without budgets, room is found if there is any, among the lowest priority that has it", () => {
  for (const seed of seeds(1_000)) {
    const shortage = randomShortage(prng(seed), { isLimited: false });
    const choice = chooseVictims(shortage);
    expect(choice !== undefined, `seed ${seed}`).toBe(fits(shortage, shortage.units));
    const lowest = shortage.units.filter(({ priority }) => priority === 0);
    const higher = choice?.victims.filter(({ priority }) => priority > 0) ?? [];
    if (fits(shortage, lowest)) expect(higher, `seed ${seed}`).toEqual([]);
  }
});
