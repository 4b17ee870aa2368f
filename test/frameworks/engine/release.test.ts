import { expect, test } from "vitest";
import type { MasterEvent } from "../../../worker/frameworks/core/contract.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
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

test("a deleted service's volume is released after a task that was still starting returns", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ ...WITH_VOLUME, cmd: "slow" });
  const task = engine.task();
  task.agent.disconnect();
  await engine.remove();
  await cluster.advance(100_000);
  cluster.onKill = () => {};
  task.agent.reconnect();
  await cluster.advance(10_000);
  expect([task.isLive, engine.volumes().length]).toEqual([true, 1]);
  task.end("TASK_KILLED");
  await cluster.advance(10_000);
  expect([engine.reserved(), engine.state().releases.size]).toEqual([[], 0]);
});

test("a release does not wait for a task whose launch never reached the master", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ instances: 0 });
  const agent = defined(cluster.agents[0], "the cluster has an agent");
  // What remains of an unreachable instance after its ACCEPT was lost.
  await engine.send(({ releases, session, tables }) => {
    const id = "web.instance-203f7402-8814-4e9f-9c47-0c9ad4a55651";
    const place = { agentId: agent.id, role: "marathon" };
    releases.put({ ...place, seq: tables.newSeq(), id, isSent: true, taskIds: [`${id}._app.1`] });
    session.revive(place.role);
    return { type: "KILL", instanceIds: [], wipe: false };
  });
  await cluster.advance(10_000);
  expect(engine.state().releases.size).toBe(0);
});
