/** What a `TestCluster` cannot show: other masters, an orderly close, and a suspended process. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { MASTER_URL, ScriptedMaster } from "./scripted-master.ts";
import { FRAMEWORK, gate, listen } from "./start-scheduler.ts";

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

test("a scheduler that is slow to read the states of all tasks does not ask for them again", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const master = new ScriptedMaster();
  const framework = { ...FRAMEWORK, id: "F1" };
  const { run } = listen(
    new Scheduler({ master: MASTER_URL, framework, transport: master.transport }),
  );
  const slow = gate();
  run.onEvent = () => slow.opened;
  const asked = () => master.callsOf("RECONCILE").filter((call) => !call.reconcile?.tasks).length;
  while (asked() < 1) await vi.advanceTimersByTimeAsync(0);
  for (let at = 0; at < 1_100; at++) master.update(`t${at}`, "TASK_RUNNING");
  await vi.advanceTimersByTimeAsync(30_000);
  expect(asked()).toBe(1);
  // The end of the answers has not come, so it asks again once it has caught up.
  slow.open();
  await vi.advanceTimersByTimeAsync(10_000);
  expect(asked()).toBeGreaterThan(1);
});
