import { expect, test } from "vitest";
import { Clock } from "../../agent/testing/hosts/clock.ts";
import { CallBatcher } from "../../worker/runtime/call-batcher.ts";
import { distanceMs } from "../../worker/std/batcher.ts";

/** Each sender makes four calls in turn. A batch takes 3 ms, and a sender 1 ms between calls. */
async function run(senders: number) {
  const clock = new Clock();
  const [beganMs, batches] = [clock.nowMs, []];
  const pause = (durationMs) => new Promise<void>((done) => clock.after(durationMs, done));
  let isIdle = false;
  const batcher = new CallBatcher<() => void>({
    itemsMax: 100,
    pause,
    waitMs: ({ answered }) => distanceMs(answered),
    onIdle: () => (isIdle = true),
    send: async (calls) => {
      isIdle = false;
      batches.push(`${calls.length} at ${clock.nowMs - beganMs}`);
      await pause(3);
      for (const respond of calls) respond();
    },
  });
  const call = (left) => left > 0 && batcher.add(() => clock.after(1, () => call(left - 1)));
  for (let sender = 0; sender < senders; sender++) call(4);
  await clock.runUntil(beganMs + 1_000);
  expect(isIdle).toBe(true);
  return batches;
}

test("a lone sender never waits", async () => {
  expect(await run(1)).toEqual(["1 at 0", "1 at 4", "1 at 8", "1 at 12"]);
});

test("busy senders share one batch, which leaves as soon as all have called again", async () => {
  expect(await run(64)).toEqual(["1 at 0", "63 at 3", "64 at 7", "64 at 11", "64 at 15"]);
});

test("a full batch does not wait", async () => {
  expect((await run(300)).slice(1, 4)).toEqual(["100 at 3", "100 at 6", "100 at 9"]);
});
