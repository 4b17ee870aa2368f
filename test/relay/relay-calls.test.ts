/** The master's calls to its relays. */
import { expect, test } from "vitest";
import { Clock } from "../../agent/testing/hosts/clock.ts";
import type { MasterCall } from "../../worker/core/relay/exchange.ts";
import { RelayCalls } from "../../worker/durable/relay-calls.ts";
import type { AgentId, RelayId, SessionId } from "../../worker/protocol/ids.ts";
import { systemRuntime } from "../../worker/runtime/runtime.ts";

test("long commands that wait for a relay go in several calls, each short enough to arrive", async () => {
  const calls: MasterCall[] = [];
  const relayCalls = new RelayCalls({
    runtime: systemRuntime,
    callRelay: async (call) => void calls.push(call),
  });
  const relayId = "relay-1" as RelayId;
  const agent = { agentId: "a" as AgentId, sessionId: "s" as SessionId };
  const message = "m".repeat(1_500_000);
  for (let number = 0n; number < 30n; number++) {
    const commands = [{ type: "SHUTDOWN", number, shutdown: { message } }] as const;
    relayCalls.push(1, { type: "SEND_COMMANDS", relayId, ...agent, commands });
    relayCalls.flush();
  }
  const heard = (): readonly (bigint | undefined)[] =>
    calls.flatMap(({ messages }) =>
      messages.flatMap((one) =>
        one.message.type === "SEND_COMMANDS" ? one.message.commands.map((c) => c.number) : [],
      ),
    );
  await expect.poll(() => heard().length).toBe(30);
  expect(heard()).toEqual(Array.from({ length: 30 }, (_, at) => BigInt(at)));
  expect(Math.max(...calls.map(({ messages }) => messages.length))).toBeLessThanOrEqual(5);
});

test("acknowledgements travel with the next message, or together after a moment", async () => {
  const calls: (string | undefined)[][] = [];
  const timers = new Set<() => void>();
  const after = (_: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const typeOf = ({ message }: MasterCall["messages"][number]) =>
    message.type === "SEND_COMMANDS" ? message.commands[0]?.type : undefined;
  const relayCalls = new RelayCalls({
    runtime: { ...systemRuntime, after },
    callRelay: async ({ messages }) => void calls.push(messages.map(typeOf)),
  });
  const relayId = "relay-1" as RelayId;
  const to = { relayId, agentId: "a" as AgentId, sessionId: "s" as SessionId };
  for (const type of ["ACKNOWLEDGE", "RUN_TASK", "ACKNOWLEDGE", "ACKNOWLEDGE"] as const) {
    relayCalls.push(1, { type: "SEND_COMMANDS", ...to, commands: [{ type }] });
    relayCalls.flush();
    await Promise.resolve();
  }
  expect(calls).toEqual([["ACKNOWLEDGE", "RUN_TASK"]]);
  for (const run of timers) run();
  expect(calls.slice(1)).toEqual([["ACKNOWLEDGE", "ACKNOWLEDGE"]]);
});

test("under load an agent's acknowledgements wait for each other, for a second at most", async () => {
  const clock = new Clock();
  const startMs = clock.nowMs;
  const calls: [afterMs: number, messages: number][] = [];
  const after = (delayMs: number, run: () => void) => {
    clock.after(delayMs, run);
    return () => {};
  };
  const relayCalls = new RelayCalls({
    runtime: { ...systemRuntime, after, monotonicMs: () => clock.nowMs },
    callRelay: async ({ messages }) => void calls.push([clock.nowMs - startMs, messages.length]),
  });
  const send = (type: "ACKNOWLEDGE" | "RUN_TASK", agents: number): void => {
    const to = { relayId: "relay-1" as RelayId, sessionId: "s" as SessionId };
    for (let at = 0; at < agents; at++)
      relayCalls.push(1, {
        type: "SEND_COMMANDS",
        ...to,
        agentId: `${at}` as AgentId,
        commands: [{ type }],
      });
    relayCalls.flush();
  };
  send("ACKNOWLEDGE", 300);
  await clock.runUntil(startMs + 400);
  send("ACKNOWLEDGE", 300);
  send("RUN_TASK", 10);
  await clock.runUntil(startMs + 10_000);
  expect(calls).toEqual([
    [400, 30],
    [1_000, 580],
  ]);
});
