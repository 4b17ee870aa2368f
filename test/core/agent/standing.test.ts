import { expect, test } from "vitest";
import { holdBack, lastStanding } from "../../../agent/core/standing.ts";
import { Bench, exited, running } from "./bench.ts";

const sent = (bench: Bench): unknown[] =>
  bench.effects.flatMap((effect) => (effect.type === "STANDING" ? [effect.standing] : []));

test("a launch obstacle is reported once, and so is its end", () => {
  const bench = new Bench();
  const obstacle = "its disk is full";
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle });
  expect(sent(bench)).toEqual([{ number: 1, obstacle }]);
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle });
  expect(sent(bench)).toEqual([]);
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle: undefined });
  expect(sent(bench)).toEqual([{ number: 2 }]);
});

test("a change between two registrations is reported with the next one, and after it", () => {
  const bench = new Bench();
  bench.input({ type: "REGISTER_AGAIN" });
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle: "it has no memory left" });
  expect(sent(bench)).toEqual([]);
  bench.register();
  expect(sent(bench)).toEqual([{ number: 1, obstacle: "it has no memory left" }]);
});

test("an agent that waits for the ends of its tasks wants no new ones, whatever its machine can", () => {
  const bench = running();
  bench.input({ type: "SHUTDOWN", reason: "ASKED" });
  expect(sent(bench)).toMatchObject([
    { number: 1, obstacle: expect.stringMatching(/is shutting down/) },
  ]);
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle: undefined });
  expect(sent(bench)).toEqual([]);
  bench.ended(1, exited(0));
  expect(lastStanding(bench.state)).toEqual({ number: 2, leaves: true });
});

test("an agent that can decide nothing says so without a step", () => {
  const bench = new Bench();
  expect(holdBack(bench.state, "no room")).toEqual({ number: 1, obstacle: "no room" });
  bench.input({ type: "LAUNCH_OBSTACLE", obstacle: "its disk is full" });
  expect(sent(bench)).toEqual([]);
  expect(holdBack(bench.state, undefined)).toEqual({ number: 2, obstacle: "its disk is full" });
});
