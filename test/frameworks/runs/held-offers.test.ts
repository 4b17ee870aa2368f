/** Frameworks that never answer their offers do not block the built-in ones. */
import { expect, test } from "vitest";
import { startRuns } from "./cluster.ts";

const command = "work";

async function startWithHung(count: number) {
  const scene = await startRuns();
  const { cluster } = scene;
  for (let at = 0; at < count; at++) {
    const subscribe = { framework_info: { name: `hung-${at}`, user: "root" } };
    const { body } = await cluster.fetch("/api/v1/scheduler", {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ type: "SUBSCRIBE", subscribe }),
    });
    // The master would close a stream that is not read.
    body?.pipeTo(new WritableStream()).catch(() => {});
  }
  const offerIds = () => cluster.plane.state.tables.offer.rows().map(({ id }) => id);
  expect(offerIds()).toHaveLength(1);
  return { ...scene, offerIds };
}

test.each([1, 3])("a run starts within seconds beside %i hung frameworks", async (count) => {
  const { cluster, api, started } = await startWithHung(count);
  const { id } = await api.create({ command });
  await cluster.advance(4_000);
  expect(started).toEqual([]);
  await cluster.advance(count * 5_000);
  expect(started).toEqual([id]);
});

test("an offer stays while nothing is pending, or only work that has declined it", async () => {
  const { cluster, api, offerIds } = await startWithHung(1);
  const first = offerIds();
  await cluster.advance(60_000);
  expect(offerIds()).toEqual(first);
  await api.create({ command, cpus: 6, instances: 2 });
  await cluster.advance(60_000);
  const later = offerIds();
  expect(later).toHaveLength(1);
  await cluster.advance(60_000);
  expect(offerIds()).toEqual(later);
});
