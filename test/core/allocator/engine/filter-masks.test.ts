/** Which clients need not be asked, because they refused all that is free. */
import { describe, expect, test } from "vitest";
import { Amounts, CPUS, hasBit } from "../../../../worker/core/allocator/arrays.ts";
import { FilterMasks } from "../../../../worker/core/allocator/engine/filter-masks.ts";

function isCovered(masks: FilterMasks, agent: number, client: number): boolean {
  const at = masks.at(agent);
  return at >= 0 && hasBit(masks.covered, at, client);
}

/** One agent with that many thousandths of a CPU free. */
function made(free: number) {
  const columns = { free: new Amounts(), ranges: new Int32Array(2), spare: new Float64Array(2) };
  columns.free.set(0, CPUS, free);
  return { masks: new FilterMasks(columns), columns, agent: 0 };
}

describe("a client that has refused all that is free", () => {
  test("is covered while no more than that is free, and asked again when more is", () => {
    const { masks, columns, agent } = made(4_000);
    masks.add(agent, 3);
    expect([isCovered(masks, agent, 3), masks.isUnchecked(agent, 3)]).toEqual([false, true]);
    masks.cover(agent, 3);
    columns.free.set(agent, CPUS, 1_000);
    expect(isCovered(masks, agent, 3)).toBe(true);
    columns.free.set(agent, CPUS, 4_001);
    expect([isCovered(masks, agent, 3), masks.isUnchecked(agent, 3)]).toEqual([false, true]);
  });

  test("is asked again when other ports are free", () => {
    const { masks, columns, agent } = made(4_000);
    columns.ranges[agent] = 7;
    masks.add(agent, 3);
    masks.cover(agent, 3);
    columns.ranges[agent] = 0;
    expect(isCovered(masks, agent, 3)).toBe(true);
    columns.ranges[agent] = 8;
    expect(isCovered(masks, agent, 3)).toBe(false);
  });

  test("is not taken to have refused what others refused when more was free", () => {
    const { masks, columns, agent } = made(4_000);
    masks.add(agent, 1);
    masks.cover(agent, 1);
    columns.free.set(agent, CPUS, 1_000);
    masks.add(agent, 2);
    masks.cover(agent, 2);
    columns.free.set(agent, CPUS, 4_000);
    // Of client 2 it is not known; of client 1 it no longer is.
    expect([isCovered(masks, agent, 1), isCovered(masks, agent, 2)]).toEqual([false, false]);
  });
});

test("a refusal that ends leaves nothing behind, one of several leaves the others", () => {
  const { masks, agent } = made(4_000);
  masks.add(agent, 1);
  masks.cover(agent, 1);
  masks.add(agent, 1);
  expect([isCovered(masks, agent, 1), masks.isUnchecked(agent, 1)]).toEqual([false, true]);
  masks.remove(agent, 1);
  expect(masks.at(agent)).toBeLessThan(0);
});

test("an agent or a client that takes over a number takes over no refusal", () => {
  const { masks, agent } = made(4_000);
  for (const client of [1, 2]) {
    masks.add(agent, client);
    masks.cover(agent, client);
  }
  masks.forgetClient(1);
  expect([isCovered(masks, agent, 1), isCovered(masks, agent, 2)]).toEqual([false, true]);
  masks.forgetAgent(agent);
  expect(masks.at(agent)).toBeLessThan(0);
  masks.add(agent, 1);
  expect([isCovered(masks, agent, 2), masks.isUnchecked(agent, 2)]).toEqual([false, false]);
});

test("sets that become wider keep what is in them", () => {
  const { masks, agent } = made(4_000);
  const other = 1;
  masks.add(agent, 31);
  masks.cover(agent, 31);
  masks.add(other, 5);
  masks.setWords(3);
  masks.add(other, 70);
  const asked = [5, 31, 70].map((client) => masks.isUnchecked(other, client));
  expect([isCovered(masks, agent, 31), ...asked]).toEqual([true, true, false, true]);
});
