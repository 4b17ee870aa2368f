import { describe, expect, test } from "vitest";
import { agentsVerdict } from "../../worker/ui/text/agent-verdict.ts";
import {
  coversDay,
  parseWallTime,
  planOf,
  planVerdict,
  wallTime,
  weeksFrom,
} from "../../worker/ui/text/calendar.ts";
import { placeElsewhere } from "../../worker/ui/text/fit.ts";
import { groupAgents, groupings, stepOf, sumHeat } from "../../worker/ui/text/heat.ts";
import { cellAfterKey, cellAt, layOut } from "../../worker/ui/text/heat-layout.ts";
import { joinCommand } from "../../worker/ui/text/join-command.ts";

function agent(fields = {}) {
  return {
    id: "a",
    hostname: "a",
    state: "ACTIVE" as const,
    attributes: {},
    tasks: 1,
    total: { cpus: 4 },
    allocated: { cpus: 1 },
    free: { cpus: 3 },
    reserved: {},
    allocated_by_role: {},
    ...fields,
  };
}

function racks(count: number, each: number) {
  const agents = Array.from({ length: count * each }, (_, at) =>
    agent({ attributes: { rack: `r${at % count}` } }),
  );
  return groupAgents(agents, "attributes.rack");
}

describe("the heat map", () => {
  test("groups are in natural order, and agents without a value come last", () => {
    const agents = [
      agent(),
      agent({ zone: "z10", attributes: { os: "x" } }),
      agent({ zone: "z9" }),
    ];
    expect(groupings(agents)).toEqual(["zone", "attributes.os", "state"]);
    expect(groupAgents(agents, "zone").map(({ name }) => name)).toEqual(["z9", "z10", "no zone"]);
    expect(groupAgents(agents, "attributes.constructor")[0].name).toBe("no constructor");
  });

  test("an attribute with too many values loses no agent", () => {
    expect(racks(250, 1).at(-1)).toMatchObject({ name: "50 more groups", agents: { length: 50 } });
  });

  test("a sum counts nothing as free on a drained agent, and nothing unmeasured as idle", () => {
    const agents = [agent({ measured: { cpus: 2 } }), agent({ state: "DRAINED" })];
    expect(sumHeat(agents, { resource: "cpus", measure: "free" })).toEqual({ amount: 3, total: 8 });
    expect(sumHeat(agents, { resource: "cpus", measure: "measured" })).toEqual({
      amount: 2,
      total: 4,
    });
  });

  test("steps cover empty to overfull, and an absent resource has none", () => {
    expect([0, 19, 20, 100, 130].map((amount) => stepOf({ amount, total: 100 }))).toEqual([
      0, 0, 1, 4, 4,
    ]);
    expect(stepOf({ amount: 0, total: 0 })).toBeUndefined();
  });

  test.each([
    [2, 1, 376],
    [7, 9, 1216],
    [3, 100, 376],
    [50, 100, 1216],
  ])("%i racks of %i fit into %i px, each agent in its own place", (count, each, width) => {
    const layout = layOut(racks(count, each), width);
    const { cells, height } = layout;
    expect(new Set(cells.map(({ x, y }) => `${x} ${y}`)).size).toBe(count * each);
    expect(
      cells.every((cell) => cell.x + cell.width <= width && cell.y + cell.height <= height),
    ).toBe(true);
    expect(cellAt(layout, cells.at(-1))).toBe(cells.at(-1));
  });

  test("keys cross groups and stop at the edge", () => {
    const layout = layOut(racks(2, 60), 320);
    const move = (at: number, key: string) =>
      layout.cells.indexOf(cellAfterKey(layout, layout.cells[at], key));
    expect([
      move(53, "ArrowDown"),
      move(3, "ArrowUp"),
      move(3, "PageDown"),
      move(3, "Tab"),
    ]).toEqual([63, 3, 60, -1]);
  });
});

describe("room on other agents", () => {
  const fits = (fields: object, role: string, ...sizes: number[]) =>
    placeElsewhere(
      sizes.map((cpus) => ({ role, resources: { cpus } })),
      [agent(fields)],
    ).map((place) => place.agent !== undefined);

  test("room is spent once, to the thousandth", () => {
    expect(fits({ total: { cpus: 0.3 } }, "*", 0.1, 0.1, 0.1, 0.1)).toEqual([
      false,
      true,
      true,
      true,
    ]);
  });

  test("a reservation is room only for its role and those below it", () => {
    const held = { reserved: { web: { cpus: 3 } }, allocated_by_role: { web: { cpus: 1 } } };
    expect(
      [
        fits(held, "web/shop", 3),
        fits(held, "web", 3.5),
        fits(held, "batch", 1),
        fits(held, "batch", 2),
      ].flat(),
    ).toEqual([true, false, true, false]);
  });
});

describe("the calendar", () => {
  test("a week begins on Monday, also for a Sunday", () => {
    expect(weeksFrom("2027-01-03", 2).map(([monday]) => monday)).toEqual([
      "2026-12-28",
      "2027-01-04",
    ]);
  });

  test("a window covers its days, but not the midnight at its end", () => {
    const covered = (durationMs?: number) =>
      [1, 2, 3].filter((day) =>
        coversDay(
          { startMs: Date.parse("2027-01-02T23:00Z"), durationMs },
          `2027-01-0${day}`,
          "UTC",
        ),
      );
    expect([0, 3_600_000, 3_600_001, undefined].map(covered)).toEqual([[2], [2], [2, 3], [2, 3]]);
  });

  test.each(["local", "UTC"] as const)("a %s time is read as it is written", (zone) => {
    expect(wallTime(parseWallTime("2027-07-01T09:30", zone), zone)).toBe("2027-07-01T09:30");
    expect(parseWallTime("7", zone)).toBeNaN();
  });

  test("the verdict names what is down, else what is due, else what comes next", () => {
    const windows = [
      {
        machine_ids: [{ hostname: "A" }],
        unavailability: { start: { nanoseconds: 60_000_000_000n } },
      },
    ];
    expect(planVerdict(planOf(windows, {}), 0)).toBe("The next maintenance starts in 60 s");
    expect(planVerdict(planOf(windows, {}), 60_000)).toBe(
      "1 machine is in a maintenance window, but still up",
    );
    expect(planVerdict(planOf(windows, { down_machines: [{ hostname: "a" }] }), 0)).toBe(
      "1 machine is down for maintenance",
    );
  });
});

test("a machine joins a deployment through the installer, and a local cluster without it", () => {
  expect(
    joinCommand({
      master: "https://x.example/c/lab",
      token: "T",
      name: "n",
      attributes: "a:1;b:2",
    }),
  ).toBe(
    "curl -fsSL https://x.example/c/lab/agent/install | sudo sh -s -- --join T --name n --attributes 'a:1;b:2'",
  );
  expect(joinCommand({ master: "http://localhost:5050", name: "" })).toBe(
    "npx rimrock-agent --master http://localhost:5050",
  );
});

test("the agents' verdict puts the worst first, and leaves out those that are gone", () => {
  expect(agentsVerdict({ ACTIVE: 3, DRAINING: 2, UNREACHABLE: 1, GONE: 9 })).toBe(
    "6 machines: 1 unreachable, 2 draining",
  );
});
