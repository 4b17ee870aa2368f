/** How much longer crashes, updates, restores and reboots take when a queue fills the cluster. */
import { NEEDS, OPERATIONS, Shop } from "../../compose/beside-queue.ts";
import { type Benchmark, median } from "../figure.ts";

export const servicesBesideQueue: Benchmark = {
  name: "services/beside-queue",
  onlyByName: true,
  async measure({ quick }) {
    const unmet = NEEDS.find(({ missing }) => missing);
    if (unmet) throw new Error(unmet.title("services/beside-queue"));
    const shop = new Shop();
    const rounds = [];
    try {
      await shop.open();
      // The speed of a shared machine drifts, so the two conditions take turns.
      while (rounds.length < (quick ? 1 : 3)) {
        const empty = await timesOf(shop);
        const stop = await shop.fill();
        rounds.push({ empty, full: await timesOf(shop) });
        await stop();
      }
    } finally {
      await shop.bed.close();
    }
    return Object.keys(OPERATIONS).map((name, at) => ({
      figure: { name: `${name}: longer on a full cluster`, unit: "ms", budget: { atMost: 5_000 } },
      samples: rounds.map(({ empty, full }) => full[at] - empty[at]),
      facts: {
        empty: median(rounds.map(({ empty }) => empty[at])),
        full: median(rounds.map(({ full }) => full[at])),
      },
    }));
  },
};

async function timesOf(shop: Shop): Promise<number[]> {
  const timesMs = [];
  for (const operate of Object.values(OPERATIONS)) timesMs.push(await operate(shop));
  return timesMs;
}
