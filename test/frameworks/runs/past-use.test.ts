/** The rows of people's past use. */
import { expect, test } from "vitest";
import { Tables } from "../../../worker/frameworks/core/tables.ts";
import { IDLE_PEOPLE_MAX, PastUse } from "../../../worker/frameworks/runs/core/past-use.ts";
import { People } from "../../../worker/frameworks/runs/core/people.ts";

function start() {
  const tables = new Tables({ rows: () => [] });
  const people = new People();
  const past = new PastUse(tables, people);
  /** Runs one CPU for each of the users, for a minute. */
  function work(users: readonly string[], fromMs: number): void {
    const needs = { parts: [{ scalars: { cpus: 1 } }] };
    const runs = users.map((user) => ({ role: "lab", user, needs }));
    for (const run of runs) people.countRun(run, 1);
    for (const run of runs) people.countRunning(run, 1);
    past.record(fromMs);
    for (const run of runs) people.countRunning(run, -1);
    for (const run of runs) people.countRun(run, -1);
    past.record(fromMs + 60_000);
  }
  return { tables, past, work };
}

test("nothing is written without a half-life, or while nobody's use changes", () => {
  const { tables, past, work } = start();
  past.setHalfLife(undefined, 0);
  work(["ann"], 0);
  expect(tables.takeChanges()).toEqual([]);
  past.setHalfLife(60, 60_000);
  work(["ann"], 60_000);
  expect(tables.takeChanges()).toHaveLength(3);
  past.setHalfLife(60, 500_000);
  past.record(500_000);
  expect(tables.takeChanges()).toEqual([]);
});

test("idle people are forgotten if there are too many, or once their past use is negligible", () => {
  const { past, work } = start();
  past.setHalfLife(60, 0);
  const crowd = Array.from({ length: IDLE_PEOPLE_MAX + 5 }, (_, at) => `user${at}`);
  work(crowd, 0);
  work(["ann"], 60_000);
  expect(past.remembered()).toHaveLength(IDLE_PEOPLE_MAX + 1);
  work(["bo"], 3_600_000);
  expect(past.remembered().map(({ user }) => user)).toEqual(["bo"]);
});
