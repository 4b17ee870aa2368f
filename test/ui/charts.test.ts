import { expect, test } from "vitest";
import { roleColor } from "../../worker/ui/parts/role-color.ts";
import {
  amountText,
  amountTicks,
  roleBands,
  stack,
  timeLabels,
} from "../../worker/ui/text/chart.ts";

test("no label of an amount axis repeats, however small or large the amounts are", () => {
  for (const resource of ["cpus", "mem"]) {
    for (let most = 0.001; most < 1e9; most *= 1.3) {
      const labels = amountTicks(resource, most).map((tick) => amountText(resource, tick));
      expect(labels).toEqual([...new Set(labels)]);
      expect(labels.length).toBeLessThanOrEqual(5);
    }
  }
  expect(amountTicks("cpus", 100)).toEqual([0, 25, 50, 75, 100]);
});

test("time labels are as exact as their step, name midnight by its day, and do not repeat", () => {
  const at = (...times: string[]) => times.map((time) => `2026-03-${time} UTC`);
  expect(timeLabels(at("01 08:30:00", "01 08:30:30"), 30)).toEqual(["08:30:00", "08:30:30"]);
  expect(timeLabels(at("01 12:00:00", "02 00:00:00", "02 12:00:00"), 43_200)).toEqual([
    "12:00",
    "Mar 2",
    "",
  ]);
});

test("the largest roles are stacked by name, and the rest is one band", () => {
  const { named, other } = roleBands({ z: [4, 4], small: [1, 0], a: [2, 3] }, [7, 7.001], 2);
  expect(named.map(([role]) => role)).toEqual(["a", "z"]);
  expect(stack([...named.map(([, values]) => values), other])).toEqual([
    [2, 3],
    [6, 7],
    [7, 7],
  ]);
});

test("a role that held a trace in the past gets no band, and one that holds it now does", () => {
  const roles = { big: [80, 80], past: [0.01, 0], present: [0, 0.01] };
  const { named, other } = roleBands(roles, [80.01, 80.01], 6);
  expect(named.map(([role]) => role)).toEqual(["big", "present"]);
  expect(other).toEqual([0, 0]);
});

test("a role keeps its color, and eight roles that are shown together all differ", () => {
  const color = roleColor("web", ["web"]);
  expect(roleColor("web", ["ci", "ml", "web"])).toBe(color);
  const many = Array.from({ length: 30 }, (_, at) => `role-${at}`);
  roleColor("role-0", many);
  const shown = many.slice(-8);
  expect(new Set(shown.map((role) => roleColor(role, shown))).size).toBe(8);
});
