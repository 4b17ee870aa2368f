/** `--link auto` behind proxies that mistreat sockets or polls. */
import { expect, test } from "vitest";
import { linked } from "./linked.ts";

const MINUTE_MS = 60_000;

test.each(["SWALLOWS_101", "DROPS_FRAMES"] as const)(
  "commands flow while the first upgrade hangs in a proxy that %s",
  async (network) => {
    const { machine, pass, deliver, commands, errors } = await linked("auto", { network });
    for (let count = 1; count <= 20; count++) {
      await deliver({ type: "RESUME_UPDATES" });
      await pass(1_000);
      expect(commands).toHaveLength(count);
    }
    expect([errors, machine.logged]).toEqual([[], [expect.stringContaining("using long polling")]]);
  },
);

test("an agent soon moves to a socket that opens late, and waits for later ones", async () => {
  const { machine, pass, relay } = await linked("auto", { proxy: { delays101Ms: 4_000 } });
  await pass(5_000);
  expect(relay.sleep()).toBe(true);
  machine.sent.length = 0;
  await relay.call(() => {});
  relay.evict();
  await pass(10_000);
  expect([machine.sent.length, machine.logged]).toEqual([1, []]);
});

test.each([{ cutsSocketsMs: 3_000 }, { cutsSocketsMs: 60_000 }, { stallsSocketsMs: 1 }])(
  "behind a proxy with %o the agent polls, says so once, and tries ever less often",
  async (proxy) => {
    const { machine, pass, relay, errors } = await linked("auto", { proxy });
    await pass(10 * MINUTE_MS);
    expect(machine.logged).toEqual([expect.stringContaining("using long polling")]);
    expect(errors.length).toBeLessThan(8);
    expect(machine.row?.connection.state).toBe("CONNECTED");
    machine.proxy = {};
    await pass(10 * MINUTE_MS);
    expect(machine.logged.slice(1)).toEqual([expect.stringContaining("works now")]);
    expect(relay.sleep()).toBe(true);
  },
);

test.each([
  ["auto", 121_000],
  ["socket", 60_000],
] as const)("--link %s keeps to sockets that last %i ms", async (link, cutsSocketsMs) => {
  const { machine, pass } = await linked(link, { proxy: { cutsSocketsMs } });
  await pass(4 * cutsSocketsMs);
  expect(machine.sent.filter(({ path }) => path.endsWith("/poll"))).toEqual([]);
});

test("a control plane that crashes again and again is not taken for a proxy", async () => {
  const { machine, pass, relay } = await linked("auto");
  for (let round = 0; round < 4; round++) {
    machine.network = "DOWN";
    relay.evict();
    await pass(3_000);
    machine.network = "OPEN";
    await pass(3_000);
  }
  expect(machine.logged).toEqual([]);
});

test("nor is one that is back before the agent has tried again", async () => {
  const { machine, pass, relay } = await linked("auto");
  for (let round = 0; round < 4; round++) {
    relay.evict();
    await pass(6_000);
  }
  expect(machine.logged).toEqual([]);
});

test("an idle agent polls every 28.5 s, which a proxy's limit of 30 s allows", async () => {
  const { machine, pass, errors } = await linked("poll", { proxy: { cutsPollsMs: 30_000 } });
  const before = machine.sent.length;
  await pass(290_000);
  expect([machine.sent.length - before, errors]).toEqual([10, []]);
});

test("one poll that is cut shortens only the next", async () => {
  const { machine, pass, relay } = await linked("poll");
  relay.evict();
  await pass(10_000);
  const holds = machine.sent.slice(-3).map(({ body }) => JSON.parse(body).hold_ms);
  expect(holds).toEqual([28_500, expect.closeTo(4_000, -3.5), 28_500]);
});

test.each([10_000, 27_000])("polls get shorter than a proxy's limit of %i ms", async (ms) => {
  const { machine, pass, errors } = await linked("poll", { proxy: { cutsPollsMs: ms } });
  await pass(6 * ms);
  expect([errors.length, machine.logged]).toEqual([2, [expect.stringContaining("shorter")]]);
});
