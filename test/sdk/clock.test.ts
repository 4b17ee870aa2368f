import { expect, onTestFinished, test, vi } from "vitest";
import { sleep, systemClock, timingOf } from "../../worker/sdk/clock.ts";
import { prng } from "../../worker/std/prng.ts";

const DAY_MS = 86_400_000;

test("the system clock waits longer than setTimeout can, and an abort cancels a sleep", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const fired = vi.fn();
  const stop = new AbortController();
  systemClock.after(60 * DAY_MS, fired);
  const slept = sleep(systemClock, 90 * DAY_MS, stop.signal);
  vi.advanceTimersByTime(60 * DAY_MS - 1);
  expect(fired).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(fired).toHaveBeenCalledOnce();
  stop.abort();
  await slept;
  expect(vi.getTimerCount()).toBe(0);
});

test("the keys of requests follow the `random` option", () => {
  const keys = (seed: number) => {
    const dice = prng(seed);
    const { uuid } = timingOf({ random: () => dice.next() });
    return [uuid(), uuid()];
  };
  expect(keys(1)).toEqual(keys(1));
  expect(new Set([...keys(1), ...keys(2)]).size).toBe(4);
});
