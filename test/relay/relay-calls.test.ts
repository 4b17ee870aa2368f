/** The master's calls to its relays. */
import { expect, test } from "vitest";
import type { MasterCall } from "../../worker/core/relay/exchange.ts";
import { RelayCalls } from "../../worker/durable/relay-calls.ts";
import type { AgentId, RelayId, SessionId } from "../../worker/protocol/ids.ts";
import { systemRuntime } from "../../worker/runtime.ts";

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
    relayCalls.push(relayId, 1, { type: "SEND_COMMANDS", relayId, ...agent, commands });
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
