/**
 * Stops the objects' timers after each test. `reset` takes an object's storage away, but one with
 * an open request keeps running, and its timers would fire in the middle of a later test.
 */
import { afterEach } from "vitest";
import { type Runtime, systemRuntime } from "../../worker/runtime/runtime.ts";

const { after } = systemRuntime;
let finishedTests = 0;

const afterWithinTest: Runtime["after"] = (delayMs, run) => {
  const test = finishedTests;
  return after(delayMs, () => {
    if (test === finishedTests) run();
  });
};
Object.assign(systemRuntime, { after: afterWithinTest });

afterEach(() => void finishedTests++);
