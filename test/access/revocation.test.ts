/** What a revocation does to machines and to relayed calls. */
import { afterEach, expect, test, vi } from "vitest";
import type { RelayId } from "../../worker/protocol/ids.ts";
import { RelayHost } from "../../worker/relay/relay-host.ts";
import { prng } from "../../worker/std/prng.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { seeds } from "../support/search.ts";
import { Machine, revoke, withTask } from "./machine.ts";

afterEach(() => vi.restoreAllMocks());

const RELAY = "relay-1" as RelayId;
const pass = ({ clock }: TestDeployment, ms: number) => clock.runUntil(clock.nowMs + ms);

test.each([[[]], [["agents"]]] as const)(
  "a revoked machine is cut off until it gets a new token (open: %j)",
  async (openRealms) => {
    const deployment = await TestDeployment.start({ openRealms });
    const { token } = await deployment.token({ kind: "join", uses: 5 });
    const machine = new Machine(deployment, token, { agentId: "a" });
    await machine.register(withTask("t"));
    const { keyId } = machine;
    const held = machine.poll();
    await machine.report();
    expect(await revoke(deployment, keyId)).toBe(200);
    expect(await held).toEqual({ ok: false, error: { code: "REGISTER_AGAIN" } });
    expect([machine.row?.connection.state, await machine.report()]).toEqual([
      "UNREACHABLE",
      "REGISTER_AGAIN",
    ]);
    expect(await machine.register()).toMatch(/key was revoked.*--join/);
    machine.restart(token);
    expect(await machine.register()).toMatch(/key was revoked/);
    machine.restart((await deployment.token({ kind: "join" })).token);
    expect(await machine.register(withTask("t"))).toBe("ok");
    expect(machine.keyId).not.toBe(keyId);
    expect(deployment.plane().state.index.tasksOfAgent("a")).toMatchObject([
      { state: "TASK_RUNNING" },
    ]);
  },
);

test("an agent that is marked gone loses its key, and still learns that it is gone", async () => {
  const deployment = await TestDeployment.start();
  const machine = await Machine.joined(deployment);
  await deployment.json("/api/v1", {
    body: { type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: machine.sender.agent_id } },
  });
  expect([machine.keyId, await machine.register()]).toEqual([undefined, "GONE"]);
  machine.agentId = undefined;
  expect(await machine.register()).toContain("key was revoked");
});

/** Opens a relayed call. `isOpen` lets the agent send another piece. */
async function openCall(
  deployment: TestDeployment,
  machine: Machine,
  { token }: { token: string },
) {
  const asked = deployment.request(`/agent/${machine.agentId}/api/v1`, {
    as: token,
    body: { type: "GET_HEALTH" },
  });
  const polled = await machine.poll();
  const call_id = (polled.ok && polled.value.commands?.[0]?.call?.call_id) || "";
  let sequence = 0;
  const isOpen = async () =>
    (
      await machine.send("call-reply", {
        ...machine.sender,
        call_id,
        sequence: sequence++,
        status: 200,
      })
    ).ok;
  expect(await isOpen()).toBe(true);
  const ended = (await asked).text().catch(String);
  return { isOpen, ended };
}

async function withOperator() {
  const deployment = await TestDeployment.start();
  const machine = await Machine.joined(deployment);
  const operator = await deployment.token({
    kind: "operator",
    principal: "alice",
    lifetime_seconds: 600,
  });
  return { deployment, machine, operator };
}

test("a relayed stream ends with its caller's token, and other streams go on", async () => {
  const { deployment, machine, operator } = await withOperator();
  const call = await openCall(deployment, machine, operator);
  const other = await openCall(
    deployment,
    machine,
    await deployment.token({ kind: "operator", principal: "alice" }),
  );
  await pass(deployment, 1_000);
  expect(await call.isOpen()).toBe(true);
  expect(await revoke(deployment, operator.id)).toBe(200);
  expect([await call.isOpen(), await other.isOpen()]).toEqual([false, true]);
  expect(await call.ended).toContain("CALLER_REFUSED");
});

test("a relayed stream ends when its caller's token expires", async () => {
  const { deployment, machine, operator } = await withOperator();
  const call = await openCall(deployment, machine, operator);
  while (deployment.clock.nowMs < Math.ceil(operator.expires ?? 0) * 1_000) {
    expect(await call.isOpen()).toBe(true);
    await pass(deployment, 25_000);
  }
  expect(await call.ended).toContain("CALLER_REFUSED");
});

test("a call that the revocation overtakes on its way to the relay ends within a second", async () => {
  const { deployment, machine, operator } = await withOperator();
  const { fetch } = RelayHost.prototype;
  vi.spyOn(RelayHost.prototype, "fetch").mockImplementation(async function (
    this: RelayHost,
    request,
  ) {
    await revoke(deployment, operator.id);
    return fetch.call(this, request);
  });
  const call = await openCall(deployment, machine, operator);
  await pass(deployment, 999);
  expect(await call.isOpen()).toBe(false);
});

test("a revocation that a relay has not received is not confirmed, and outlives the master", async () => {
  const { deployment, machine, operator } = await withOperator();
  const plane = deployment.plane();
  const call = await openCall(deployment, machine, operator);
  await pass(deployment, 1_000);
  const cut = vi.spyOn(plane.relay(RELAY), "call");
  const tried = new Promise<void>((resolve) =>
    cut.mockImplementation(() => Promise.reject(resolve())),
  );
  const revoking = revoke(deployment, operator.id);
  await tried;
  await pass(deployment, 10_000);
  expect(await revoking).toBe(503);
  plane.master.evict();
  cut.mockRestore();
  expect(await revoke(deployment, operator.id)).toBe(404);
  expect(await call.ended).toContain("CALLER_REFUSED");
});

test.each(seeds(12))(
  "one use suffices, and a revocation holds, despite evictions and lost answers (seed %i)",
  async (seed) => {
    vi.spyOn(console, "error").mockImplementation(() => {});
    const random = prng(seed);
    const deployment = await TestDeployment.start();
    const plane = deployment.plane();
    const relay = plane.relay(RELAY);
    const { token } = await deployment.token({ kind: "join" });
    // Evicts an object before a call, or after its work and before its answer.
    for (const object of [plane.master, relay]) {
      const call: (use: (...args: never[]) => unknown) => Promise<unknown> = Reflect.get(
        Object(object),
        "call",
      ).bind(object);
      const mayEvict = () => random.below(8) === 0 && object.evict();
      vi.spyOn(object, "call").mockImplementation((use: Parameters<typeof call>[0]) => {
        mayEvict();
        return call((...args) => Promise.resolve(use(...args)).finally(mayEvict));
      });
    }
    // Retries between the objects need time to pass.
    const { clock } = deployment;
    const runUntil = clock.runUntil.bind(clock);
    vi.spyOn(clock, "runUntil").mockImplementation((ms) => runUntil(ms + 20));
    const machine = new Machine(deployment, token, { fault: () => random.below(6) === 0 });
    const attempt = () => {
      if (random.below(3) === 0) machine.restart(token);
      return machine.register();
    };
    const TRANSIENT = /ECONNRESET|503|Sign this challenge/;
    for (let outcome = await attempt(); outcome !== "ok"; outcome = await attempt())
      expect(outcome).toMatch(TRANSIENT);
    const keys = () => plane.state.tables.credential.rows().filter((row) => row.machine);
    const live = () =>
      plane.state.tables.agent.rows().filter(({ connection }) => connection.state === "CONNECTED");
    expect([keys().length, live().length]).toEqual([1, 1]);
    const { keyId } = machine;
    while ((await revoke(deployment, keyId)) === 503);
    expect(await machine.report()).not.toBe("ok");
    expect((await machine.poll()).ok).toBe(false);
    for (const _ of [1, 2, 3]) expect(await attempt()).not.toBe("ok");
    expect([keys(), live()]).toEqual([[], []]);
  },
);

test.each([
  ["an earlier reusable token", { uses: 2 }, false, /do not belong.*new join token/],
  ["an earlier token for one machine", {}, false, /^ok$/],
  ["an earlier token with a name pattern", { uses: 2, name_pattern: "rack1-*" }, false, /^ok$/],
  ["a later reusable token", { uses: 2 }, true, /^ok$/],
])("a machine with %s asks for a revoked agent's ID", async (_, terms, isLater, outcome) => {
  const deployment = await TestDeployment.start();
  const { agentId, keyId } = await Machine.joined(deployment);
  const create = async () => (await deployment.token({ kind: "join", ...terms })).token;
  const earlier = await create();
  // The last use of a reusable token counts too.
  if ("uses" in terms) await new Machine(deployment, earlier, { hostname: "rack1-08" }).register();
  await revoke(deployment, keyId);
  await pass(deployment, 1_000);
  const machine = new Machine(deployment, isLater ? await create() : earlier, { agentId });
  expect(await machine.register()).toMatch(outcome);
});
