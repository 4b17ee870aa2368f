/**
 * Fails a file on any uncaught error, in place of vitest's own listener. That one reports from the
 * object that threw; if a test has just aborted the object, the report never arrives and the run
 * waits for it forever.
 */
import { afterAll, expect } from "vitest";

declare const process: { on(event: string, listener: (error: unknown) => void): void };

/** What storage throws in an object that was still working when a test ended it. */
const ABORTED_BY_A_TEST = /Application called (?:delete|abort)AllDurableObjects/;

const uncaught: unknown[] = [];
for (const event of ["unhandledRejection", "uncaughtException"]) {
  process.on(event, (error: unknown) => {
    if (!ABORTED_BY_A_TEST.test(String(error))) uncaught.push(error);
  });
}

afterAll(() => expect(uncaught).toEqual([]));
