import { expect, test } from "vitest";
import type { MasterEvent } from "../../../worker/frameworks/core/contract.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { startEngine, WITH_VOLUME } from "./engine.ts";

test("an offer that was made before a release does not show that the reservation is gone", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy(WITH_VOLUME);
  await cluster.advance(2_000);
  const { id, agent } = engine.task();
  cluster.onKill = () => {};
  await engine.remove();
  const texts = cluster.plane.texts("services").survivor();
  const state = servicesCore.load(new Store(texts));
  const releasesAfter = (...events: MasterEvent[]): number => {
    const input = { type: "EVENTS", events } as const;
    texts.transaction(() => servicesCore.step(state, { nowMs: cluster.nowMs(), seed: 1, input }));
    return state.releases.size;
  };
  const offer = (value: string, resources: readonly mesos.Resource[] = []): MasterEvent => ({
    type: "OFFERS",
    offers: [
      {
        id: { value },
        framework_id: { value: "f" },
        agent_id: { value: agent.id },
        hostname: agent.hostname,
        allocation_info: { role: "marathon" },
        resources,
      },
    ],
  });
  const status = { task_id: { value: id }, state: "TASK_KILLED" } as const;
  expect(releasesAfter({ type: "UPDATE", status }, offer("a", engine.reserved()), offer("b"))).toBe(
    1,
  );
  expect(releasesAfter(offer("c"), { type: "RESCIND", offer_id: { value: "a" } })).toBe(1);
  expect(releasesAfter(offer("d"))).toBe(0);
});
