/** What a `TestCluster` cannot show: other masters, an orderly close, and a suspended process. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler.ts";
import { MASTER_URL, ScriptedMaster } from "./scripted-master.ts";
import { FRAMEWORK, listen } from "./start-scheduler.ts";

function scripted() {
  const master = new ScriptedMaster();
  const { transport } = master;
  return {
    master,
    ...listen(new Scheduler({ master: MASTER_URL, framework: FRAMEWORK, transport })),
  };
}

test("an OFFERS event without offers has an empty list, and unknown event types are passed over", async () => {
  const { master, events } = scripted();
  await master.until(() => events.length === 1);
  master.send({ type: "UNKNOWN" });
  master.send({ type: "OFFERS", offers: {} });
  await master.until(() => events.length === 2);
  expect(events[1]).toEqual({ type: "OFFERS", offers: [] });
});

test("a stream that a proxy closes is reported as ended", async () => {
  const { master, events } = scripted();
  await master.until(() => events.length === 1);
  master.cut();
  await master.until(() => events.length >= 2);
  expect(events[1]).toMatchObject({ type: "DISCONNECTED", error: { code: "STREAM_ENDED" } });
});

test("a scheduler that was replaced while suspended reads its stream when it resumes", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const { master, failed, events } = scripted();
  while (events.length < 1) await vi.advanceTimersByTimeAsync(0);
  // An overdue timer fires before the process reads its sockets.
  await vi.advanceTimersToNextTimerAsync();
  master.send({ type: "ERROR", error: { message: "Framework failed over" } });
  expect(await failed).toMatchObject({ code: "FAILED_OVER" });
});
