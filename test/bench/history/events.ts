/** How soon an open `/events` reader has an event. The time includes the call that causes it. */
import { Operator } from "../../../worker/sdk/index.ts";
import { endEverything, startCluster } from "../../e2e/harness.ts";
import type { Benchmark, Measured } from "../figure.ts";

const WARM_UP = 50;
const ROUNDS = 200;

export const historyEvents: Benchmark = {
  name: "history/events",
  measure: async () => [await latency()],
};

async function latency(): Promise<Measured> {
  const samples: number[] = [];
  try {
    const operator = new Operator({ master: (await startCluster({ agents: 0 })).url });
    const events = operator.records.events({ after: 0, types: ["weight"] });
    for (let weight = 2; samples.length < WARM_UP + ROUNDS; weight++) {
      const startMs = performance.now();
      await Promise.all([
        events.next().then(() => samples.push(performance.now() - startMs)),
        operator.change({
          type: "UPDATE_WEIGHTS",
          update_weights: { weight_infos: [{ role: "web", weight }] },
        }),
      ]);
    }
    await events.return();
  } finally {
    await endEverything();
  }
  return {
    figure: {
      name: "a call is sent → its event reaches an open /events reader",
      unit: "ms",
    },
    samples: samples.slice(WARM_UP),
  };
}
