/** A message that fails the master's turn by itself, as any message does when a write fails. */
import { expect, test } from "vitest";
import { entry, TestRelay } from "./relay.ts";

const messagesOf = (relay: TestRelay) => relay.sent.flatMap(({ messages }) => messages);

function disconnect(relay: TestRelay): void {
  const session = { agentId: "a1", sessionId: "s1" };
  relay.step({ type: "POLL_RELEASED", session, requestId: relay.poll("a1"), isClosed: true });
}

function fallSilent(relay: TestRelay): void {
  while (!messagesOf(relay).some(({ type }) => type === "SILENT")) {
    if (relay.sent.length > 0) relay.answer();
    relay.pass(1_000);
  }
}

function started(): TestRelay {
  const relay = TestRelay.started(entry("a1"));
  relay.poll("a1");
  relay.pass(1_000);
  if (relay.sent.length > 0) relay.answer();
  return relay;
}

const call = { call: { type: "GET_HEALTH" }, proof: { type: "STORED", id: "t", salt: "s" } };

test.each<[string, (relay: TestRelay) => unknown]>([
  ["STARTED", (relay) => relay.step({ type: "STARTED" })],
  ["WHO_IS", (relay) => relay.poll("a2")],
  [
    "ACKNOWLEDGED",
    (relay) => {
      relay.commands("a1", [7]);
      relay.poll("a1", { acknowledged: 7 });
    },
  ],
  ["SILENT", fallSilent],
  ["ALIVE", disconnect],
  [
    "CHECK_CALLER",
    (relay) => {
      relay.step({ type: "CALL", callId: "c", agentId: "a1", call });
      relay.poll("a1");
    },
  ],
])("%s is sent again after a pause, and blocks nothing meanwhile", (type, cause) => {
  const relay = started();
  cause(relay);
  relay.pass(500);
  const failed = messagesOf(relay);
  expect(failed).toMatchObject([{ type }]);
  relay.fail("TURN_FAILED");
  relay.report("other");
  expect(messagesOf(relay)).toMatchObject([{ type: "REPORT" }]);
  relay.answer();
  relay.pass(5_100);
  expect(messagesOf(relay)).toEqual(failed);
});

test.each([
  ["disconnection", "before", disconnect],
  ["disconnection", "after", disconnect],
  ["silence", "after", fallSilent],
])("a %s is not repeated if the agent returns %s the failure", (_, when, cause) => {
  const relay = started();
  cause(relay);
  if (when === "before") relay.poll("a1");
  relay.fail("TURN_FAILED");
  if (when === "after") relay.poll("a1");
  relay.answer({ type: "KNOWN", agent: entry("a1") });
  relay.pass(10_000);
  expect(messagesOf(relay).filter(({ type }) => type !== "ACKNOWLEDGED")).toEqual([]);
});
