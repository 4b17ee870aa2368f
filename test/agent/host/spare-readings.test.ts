/** The readings from which the agent estimates spare CPUs. */
import { expect, test } from "vitest";
import { SpareReadings } from "../../../agent/host/usage/spare-readings.ts";

test("a spare task whose threads cannot be scanned is still read", async () => {
  const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 }, revocable: {} }];
  const state = { launchedTasks: new Map([["c", { resources }]]), facts: { agentInfo: {} } };
  const readings = new SpareReadings(state, {
    isRunnable: () => Promise.reject(new Error("EMFILE")),
  });
  const run = { seq: 1, containerId: "c", stage: { state: "RUNNING" } };
  const { tasks } = await readings.of([{ run, meter: {} }], 0);
  expect(tasks).toMatchObject([{ id: "c", kind: "SPARE", isRunnable: undefined }]);
});
