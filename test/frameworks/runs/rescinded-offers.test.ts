import { expect, test } from "vitest";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { runsCore } from "../../../worker/frameworks/runs/core/core.ts";
import { startRuns } from "./cluster.ts";

const scalar = (name: string, value: number) => ({ name, type: "SCALAR", scalar: { value } });
const ports = { name: "ports", type: "RANGES", ranges: { range: [{ begin: 100n, end: 200n }] } };

/** Gives a waiting run of two an offer for each instance. Returns the offers that it accepts. */
async function acceptedWith(
  rescinded: string[],
  isDelivery: boolean,
  kind: object = { gang: {} },
  isSplit = false,
) {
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
  const rescinds = rescinded.map((value) => ({ type: "RESCIND", offer_id: { value } }));
  const parts = isSplit ? offers.map((it) => [it]) : [offers];
  const events = [...parts.map((it) => ({ type: "OFFERS", offers: it })), ...rescinds];
  const { effects } = step({ type: "EVENTS", events });
  return effects.flatMap(({ call }) => call?.accept?.offer_ids.map(({ value }) => value) ?? []);
}

test.each([false, true])(
  "no member starts if another's offer arrives with its RESCIND (for a claim: %s)",
  async (isDelivery) => {
    expect((await acceptedWith([], isDelivery)).sort()).toEqual(["one", "two"]);
    expect(await acceptedWith(["two"], isDelivery)).toEqual([]);
  },
);

test.each([false, true])(
  "an array uses the rest of its claim's offers at once (split: %s)",
  async (isSplit) => {
    expect(await acceptedWith(["two"], true, {}, isSplit)).toEqual(["one"]);
  },
);
