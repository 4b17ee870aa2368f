/** Fleets send no message and write no row that changes nothing. */
import { expect, test } from "vitest";
import { HOST_OPTIONS } from "../../agent/testing/test-world.ts";
import { FLEET_UNFIT_NOTICE } from "../../worker/protocol/fleets/fleets.ts";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { queueFramework } from "../support/endless-queue.ts";
import { open } from "./open.ts";
import { CLOUD } from "./site.ts";

async function openObserved() {
  const outcomes = [];
  const observeMaster = () => (outcome) => outcomes.push(outcome);
  return { ...(await open([CLOUD], { [HOST_OPTIONS]: () => ({ observeMaster }) })), outcomes };
}

test("a change that cannot affect the fit of work does not repeat the unfit sizes", async () => {
  const { cluster, operator, submit, behavior, outcomes } = await openObserved();
  const notices = () =>
    outcomes
      .splice(0)
      .flatMap(({ effects }) => effects)
      .filter(({ event }) => event?.message?.executor_id.value === FLEET_UNFIT_NOTICE);
  await cluster.wait(operator.call("PUT /person-limit", {}, { role: "lab", limits: { cpus: 6 } }));
  await submit(100, { role: "lab", cpus: 6 });
  await cluster.advance("1min");
  expect(notices()).not.toEqual([]);
  behavior.outcome = () => ({ fails: true });
  await cluster.advance("1min");
  expect(notices()).toEqual([]);
});

test("work that ignores several machines at once is noted once", async () => {
  const { cluster, outcomes } = await openObserved();
  const framework = queueFramework({ role: "lab" });
  const scheduler = new Scheduler({ ...cluster.connection, framework });
  const claim = { id: "picky", role: "lab", count: 3, resources: { cpus: 4 } };
  void scheduler
    .run({
      SUBSCRIBED: () => scheduler.claim([claim]),
      OFFERS: ({ offers }) => scheduler.decline({ offer_ids: offers.map(({ id }) => id) }),
    })
    .catch(() => {});
  await cluster.advance("4min");
  const notes = outcomes
    .flatMap(({ changes }) => changes)
    .filter(({ before, after }) => after?.ignoredBy !== before?.ignoredBy)
    .map(({ after }) => JSON.stringify(after.ignoredBy));
  expect(notes.length).toBeGreaterThan(0);
  expect(notes).toEqual([...new Set(notes)]);
});
