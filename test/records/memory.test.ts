/** A master whose isolate is not the edge's counts calls in its own memory budget. */
import { afterEach, expect, test, vi } from "vitest";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import type { Principal } from "../../worker/core/state/input.ts";
import type { Applied, MasterPort } from "../../worker/ports/ports.ts";
import { MemoryBudget } from "../../worker/runtime/memory.ts";

const principal: Principal = { reserved: { lane: "LARGE", bytes: 40_000_000, isolate: "edge" } };
const call = { type: "REVIVE", framework_id: { value: "unknown" } } as const;
const sized = { call, bytes: 1 };

const requests: Record<string, (master: MasterPort) => Promise<readonly Applied[]>> = {
  "a call": async (master) => [
    await master.apply(principal, { type: "SCHEDULER_CALL", streamId: undefined, call }),
  ],
  "a batch": (master) => master.applyCalls(principal, undefined, [sized, sized]),
  "a call that an older master may not know": async (master) => [
    await master.apply(principal, {
      type: "OWN_CALL",
      call: { type: "CREATE_TOKEN", create_token: { principal: "ci", kind: "viewer" } },
    }),
  ],
};

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** For each call, whether it was rejected. The budget is full for the first `fullFor` attempts. */
async function send(name: string, fullFor: number) {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const plane = new ControlPlane({});
  const take = vi.spyOn(MemoryBudget.prototype, "take");
  take.mockImplementation(() => take.mock.calls.length > fullFor);
  let answers: readonly Applied[] | undefined;
  const sent = requests[name]?.(plane.cluster.master).then((all) => {
    answers = all;
  });
  for (let round = 0; round < 100 && answers === undefined; round++) {
    await plane.clock.runUntil(plane.clock.nowMs + 100);
    await vi.advanceTimersByTimeAsync(100);
  }
  await sent;
  const rejected = answers?.map((answer) => JSON.stringify(answer).includes("OVER_LIMIT"));
  return { rejected: [...new Set(rejected)], attempts: take.mock.calls.length };
}

test.each(Object.keys(requests))("%s waits for room", async (name) => {
  expect(await send(name, 2)).toEqual({ rejected: [false], attempts: 3 });
});

test.each(Object.keys(requests))("%s is rejected if no room becomes free", async (name) => {
  expect((await send(name, Number.POSITIVE_INFINITY)).rejected).toEqual([true]);
});
