/** What a session keeps when the agent registers again. */
import { expect, test, vi } from "vitest";
import { callPort } from "../../../agent/host/link/linked-call.ts";
import { Session } from "../../../agent/host/link/session.ts";
import { err, ok } from "../../../worker/std/result.ts";

const CALL = { type: "CALL", call: { call_id: "c2" } };

function polling() {
  const [sent, inputs, timers] = [[], [], []];
  const send = (request, done) => sent.push({ ...request, done });
  const transport = { send, abort: vi.fn(), backoffCapMs: 1 };
  const after = (_, action) => timers.push(action);
  const runtime = { nowMs: () => 0, random: () => 0, log() {}, after };
  const session = new Session(transport, runtime, (input) => inputs.push(input));
  const last = (verb) => sent.findLast((it) => it.verb === verb);
  const register = (options = {}) => session.register(() => ({ session_id: "s" }), options);
  const accept = (relay_id = "0") =>
    last("register").done(ok({ agent_id: { value: "a" }, relay_id }));
  register();
  accept();
  session.poll(0n);
  transport.abort.mockClear();
  inputs.length = 0;
  const port = callPort(session, "c1");
  const reply = async () => {
    const replied = port.reply({ sequence: 0 });
    last("call-reply")?.done(ok({}));
    return (await replied).type;
  };
  return { session, transport, inputs, timers, last, register, accept, reply };
}

test("a call lasts through an update of the registration, even one that is retried", async () => {
  const { transport, timers, last, register, accept, reply } = polling();
  register({ keepsLink: true });
  expect(last("register").relayId).toBeUndefined();
  last("register").done(err({ code: "FAILED", why: "HTTP 503" }));
  expect(await reply()).toBe("TAKEN");
  timers.pop()();
  accept();
  expect(await reply()).toBe("TAKEN");
  expect(transport.abort).not.toHaveBeenCalled();
});

test.each([
  ["the master has ended the session", {}, "0"],
  ["the agent moves to another relay", { keepsLink: true }, "1"],
])("a call ends when %s", async (_, options, relayId) => {
  const { register, accept, reply } = polling();
  register(options);
  accept(relayId);
  expect(await reply()).toBe("GONE");
});

test.each(["an update", "a newer poll"])("of a poll that %s overtook, only calls count", (what) => {
  const { session, inputs, last, register } = polling();
  const poll = last("poll");
  if (what === "an update") register({ keepsLink: true });
  else session.poll(0n);
  poll.done(ok({ commands: [{ type: "KILL_TASK", number: 1n }, CALL] }));
  expect(inputs).toEqual([{ type: "COMMANDS", commands: [CALL], pollStands: true }]);
});
