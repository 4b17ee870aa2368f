import { expect, test } from "vitest";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { runsCore } from "../../../worker/frameworks/runs/core/core.ts";
import { startRuns } from "./cluster.ts";

const scalar = (name: string, value: number) => ({ name, type: "SCALAR", scalar: { value } });
const ports = { name: "ports", type: "RANGES", ranges: { range: [{ begin: 100n, end: 200n }] } };

type Events = (offers: object[]) => object[];
const offered = (...offers: object[]) => ({ type: "OFFERS", offers });
const rescind = (value: string) => ({ type: "RESCIND", offer_id: { value } });

/** Gives a waiting run of two an offer for each instance. Returns the offers that it accepts. */
async function acceptedWith(eventsOf: Events, isDelivery: boolean, kind: object = { gang: {} }) {
  const { cluster, api } = await startRuns();
  const run = await api.create({ command: "work", instances: 2, cpus: 100, role: "a", ...kind });
  const texts = cluster.plane.texts("runs").survivor();
  const state = runsCore.load(new Store(texts));
  const step = (input) =>
    texts.transaction(() => runsCore.step(state, { nowMs: cluster.nowMs(), seed: 1, input }));
  step({ type: "RESTARTED", frameworkId: "f" });
  const offers = ["one", "two"].map((value) => ({
    ...{ id: { value }, framework_id: { value: "f" }, agent_id: { value }, hostname: value },
    allocation_info: { role: "a" },
    resources: [scalar("cpus", 100), scalar("mem", 1024), scalar("disk", 1024), ports],
    ...(isDelivery && { rimrock_terms: { claim_id: `run:${run.id}`, claim_offers: 2 } }),
  }));
  const { effects } = step({ type: "EVENTS", events: eventsOf(offers) });
  return effects.flatMap(({ call }) => call?.accept?.offer_ids.map(({ value }) => value) ?? []);
}

test.each([false, true])(
  "no member starts if another's offer arrives with its RESCIND (for a claim: %s)",
  async (isDelivery) => {
    expect((await acceptedWith((all) => [offered(...all)], isDelivery)).sort()).toEqual([
      "one",
      "two",
    ]);
    expect(await acceptedWith((all) => [offered(...all), rescind("two")], isDelivery)).toEqual([]);
  },
);

test.each<[string, Events]>([
  ["one event", (all) => [offered(...all), rescind("two")]],
  ["two events", ([one, two]) => [offered(one), offered(two), rescind("two")]],
])("an array uses the rest of its claim's offers at once, from %s", async (_, eventsOf) => {
  expect(await acceptedWith(eventsOf, true, {})).toEqual(["one"]);
});

test("a rescinded offer does not count for the next delivery of its claim", async () => {
  const eventsOf: Events = ([one, two]) => [offered(two), rescind("two"), offered(one)];
  expect(await acceptedWith(eventsOf, true, {})).toEqual([]);
});
