/** Signs of life: what an agent sends counts, what is held for it does not. */
import { expect, test } from "vitest";
import { defaultSettings } from "../../worker/core/state/settings.ts";
import { relaySettings } from "../../worker/relay/state.ts";
import { entry, registerAgain, TestRelay } from "./relay.ts";

/** Answers batches without replies while time passes. */
function passAnswering(relay: TestRelay, ms: number): string[] {
  for (let left = ms; left > 0; left -= 1_000) {
    relay.pass(Math.min(left, 1_000));
    while (relay.sent.length > 0) relay.answer();
  }
  return relay.takeLog();
}

test("an agent that sends nothing for 75 s is reported silent, once", () => {
  const relay = TestRelay.started(entry("a1"));
  relay.poll("a1");
  expect(passAnswering(relay, 74_000)).not.toContain("master: SILENT a1/s1");
  expect(passAnswering(relay, 1_000)).toContain("master: SILENT a1/s1");
  expect(passAnswering(relay, 200_000)).toEqual([]);
});

test.each([
  ["poll", (relay: TestRelay) => relay.poll("a1")],
  ["report", (relay: TestRelay) => relay.report("a1")],
  ["reply", (relay: TestRelay) => relay.callReply("none", { sequence: 0, status: 200 })],
])("a %s is a sign of life", (_, send) => {
  const relay = TestRelay.started(entry("a1"));
  passAnswering(relay, 60_000);
  send(relay);
  expect(passAnswering(relay, 74_000)).not.toContain("master: SILENT a1/s1");
  expect(passAnswering(relay, 1_000)).toContain("master: SILENT a1/s1");
});

test("messages of another session are no sign of life", () => {
  const relay = TestRelay.started(entry("a1"));
  relay.pass(60_000);
  while (relay.sent.length > 0) relay.answer();
  relay.poll("a1", { session: "s0" });
  relay.answer(registerAgain("a1", "s0"));
  expect(passAnswering(relay, 15_000)).toContain("master: SILENT a1/s1");
});

test("a silent agent that comes back is asked about, not trusted", () => {
  const relay = TestRelay.started(entry("a1"));
  passAnswering(relay, 76_000);
  relay.poll("a1");
  expect(relay.takeLog()).toEqual(["master: WHO_IS a1/s1"]);
  relay.answer(registerAgain("a1"));
  expect(relay.takeLog()).toEqual(["1: REGISTER_AGAIN"]);
});

test("a relay that starts gives every agent its full time", () => {
  const relay = new TestRelay();
  relay.step({ type: "STARTED" });
  relay.pass(10_000);
  relay.answer({ type: "ROSTER", agents: [entry("a1"), entry("a2")] });
  relay.takeLog();
  expect(passAnswering(relay, 74_000)).not.toContain("master: SILENT a1/s1, SILENT a2/s1");
  expect(passAnswering(relay, 1_000)).toContain("master: SILENT a1/s1, SILENT a2/s1");
});

test("with agents the master hears from the relay at least every 60 s", () => {
  const relay = TestRelay.started(entry("a1"));
  let quietMs = 0;
  for (let second = 0; second < 600; second++) {
    relay.pass(1_000);
    if (second % 20 === 0) relay.poll("a1");
    const spoke = relay.sent.length > 0;
    while (relay.sent.length > 0) relay.answer();
    quietMs = spoke ? 0 : quietMs + 1_000;
    expect(quietMs).toBeLessThanOrEqual(60_000);
  }
});

test("without agents a relay says nothing and sets no timer", () => {
  const relay = TestRelay.started();
  expect(passAnswering(relay, 300_000)).toEqual([]);
});

test("a relay without agents that is woken asks for its roster", () => {
  const relay = TestRelay.started();
  relay.fromMaster({ type: "WAKE_RELAY", relayId: "relay-1" as never });
  expect(relay.takeLog()).toEqual(["master: STARTED"]);
});

test("a deployment that allows less silence holds polls for less: an agent that is well polls on", () => {
  const agentPing = { timeoutMs: 1_000, maxTimeouts: 2 };
  expect(relaySettings({ agentPing })).toEqual({ silenceMs: 2_000, pollHoldMs: 666 });
  expect(relaySettings(defaultSettings)).toEqual({ silenceMs: 75_000, pollHoldMs: 25_000 });
});

test("an agent that says goodbye has its time to come back; its open calls fail", () => {
  const relay = TestRelay.started(entry("a1"));
  relay.poll("a1");
  relay.call("c1", "a1");
  relay.poll("a1");
  relay.takeLog();
  relay.report("a1", "s1", { number: 1, leaves: true });
  relay.call("c2", "a1");
  expect(relay.takeLog()).toEqual([
    "poll 2: nothing",
    "c1: AGENT_LOST",
    "master: REPORT a1/s1",
    "c2: AGENT_NOT_CONNECTED",
  ]);
  expect(passAnswering(relay, 74_000)).not.toContain("master: SILENT a1/s1");
  expect(passAnswering(relay, 1_000)).toContain("master: SILENT a1/s1");
});

test("an agent is disconnected 5 s after its last message, once its poll is answered", () => {
  const relay = TestRelay.started(entry("a1"));
  relay.poll("a1");
  relay.commands("a1", [1]);
  relay.pass(4_000);
  relay.report("a1");
  expect(passAnswering(relay, 4_000)).not.toContain("master: a1 is disconnected");
  expect(passAnswering(relay, 20_000)).toEqual(["master: a1 is disconnected"]);
  relay.poll("a1");
  expect(relay.takeLog()).toContain("master: a1 is connected");
});

test("a relay corrects a master that takes a polling agent for disconnected", () => {
  const disconnected = { ...entry("a1"), isDisconnected: true } as const;
  const relay = TestRelay.started(disconnected);
  relay.poll("a1");
  expect(passAnswering(relay, 1_000)).toEqual(["master: a1 is connected"]);
  relay.add(disconnected);
  expect(relay.takeLog()).toEqual(["master: a1 is connected"]);
});

const launch = (number) => ({
  type: "RUN_TASK",
  number: BigInt(number),
  launch: { framework: {}, tasks: [] },
});

/** The agent has got launch 1, and has not come for launch 2 and command 3. */
function withUndeliveredLaunch() {
  const relay = TestRelay.started(entry("a1"));
  relay.poll("a1");
  relay.commands("a1", [launch(1)]);
  relay.commands("a1", [launch(2), 3]);
  relay.takeLog();
  relay.pass(5_000);
  expect(relay.takeLog()).toEqual(["master: a1 is disconnected without 2"]);
  return relay;
}

test("a launch that the master drops is never sent, also if the agent returns meanwhile", () => {
  const relay = withUndeliveredLaunch();
  const poll = relay.poll("a1");
  expect(relay.takeLog()).toEqual([]);
  relay.answer({ type: "DROPPED", agentId: "a1", numbers: [2] });
  expect(relay.takeLog()).toContain(`poll ${poll}: 1 3`);
  // An older message of the master.
  relay.add(entry("a1", [1, 2, 3]));
  expect(relay.takeLog()).toEqual([]);
  expect(`poll ${relay.poll("a1")}: 1 3`).toBe(relay.takeLog()[0]);
});

test("an undelivered launch is sent if the master keeps it, as an older master does", () => {
  const relay = withUndeliveredLaunch();
  const poll = relay.poll("a1");
  relay.answer();
  expect(relay.takeLog()).toContain(`poll ${poll}: 1 2 3`);
});

test("a launch that crosses the report of a disconnection is reported too", () => {
  const relay = withUndeliveredLaunch();
  relay.answer({ type: "DROPPED", agentId: "a1", numbers: [2] });
  relay.commands("a1", [launch(4)]);
  expect(relay.takeLog()).toEqual(["master: a1 is disconnected without 4"]);
});

test("a launch from the roster may have been sent by an earlier relay", () => {
  const relay = TestRelay.started(entry("a1", [1]));
  relay.poll("a1");
  relay.add(entry("a1", [1, 2]));
  relay.commands("a1", [launch(2)]);
  relay.takeLog();
  relay.pass(5_000);
  expect(relay.takeLog()).toEqual(["master: a1 is disconnected"]);
});
