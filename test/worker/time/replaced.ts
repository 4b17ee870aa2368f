/**
 * The platform may start another object while the last one still runs, as long as that touches no
 * storage: both live here at once, with one disk.
 */
import { reset, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Env } from "../../../worker/objects/env.ts";
import { RelayObject } from "../../../worker/objects/relay-object.ts";
import type { RelayId } from "../../../worker/protocol/ids.ts";
import {
  masterStub,
  type Relay,
  relayStub,
  request,
  sleep,
  TestAgent,
  TestFramework,
} from "../cluster.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
});
afterEach(async () => {
  vi.useRealTimers();
  await reset();
});

async function unreachableAgents(): Promise<number> {
  return (await (await request("/state")).json<{ unreachable_slaves: number }>())
    .unreachable_slaves;
}

test("a replaced relay does not declare the agents of its successor unreachable", async () => {
  const agent = await TestAgent.register();
  await agent.holdPoll();
  await runInDurableObject(relayStub(), async (_old, state) => {
    const next = new RelayObject(state, env as unknown as Env) as Relay;
    await sleep(50);
    const report = {
      agent_id: { value: agent.id },
      session_id: agent.sessionId,
      report_number: 1,
    };
    expect(await next.report(agent.relayId as RelayId, report, 100)).toEqual({ type: "DONE" });
  });
  vi.setSystemTime(Date.now() + 76_000);
  // The old one counts the silence of an agent that speaks to another.
  await runDurableObjectAlarm(relayStub()).catch(() => {});
  await sleep(200);
  expect(await unreachableAgents()).toBe(0);
});

test("a master whose alarm goes off elsewhere sets another, which no replaced object outlives", async () => {
  const framework = await TestFramework.subscribe();
  const alarmMs = (): Promise<number | null> =>
    runInDurableObject(masterStub(), (_, state) => state.storage.getAlarm());
  const first = (await alarmMs()) ?? 0;
  await runInDurableObject(masterStub(), (_, state) => state.storage.deleteAlarm());
  vi.setSystemTime(first + 30_000);
  await framework.call("REVIVE");
  expect(await alarmMs()).toBeNull();
  vi.setSystemTime(first + 61_000);
  await framework.call("REVIVE");
  expect(await alarmMs()).toBeGreaterThan(first);
});
