/** What only sockets have: sleep, a lifetime, frames, and the way back to polls. */
import { expect, test, vi } from "vitest";
import { wireIn } from "../../agent/testing/hosts/sockets.ts";
import {
  AGENTS_PER_SOCKET,
  FRAME_BYTES,
  FRAME_LINES,
  framesOf,
  linesOf,
} from "../../worker/protocol/link/frames.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { defined } from "../../worker/std/assert.ts";
import { Machine } from "../access/machine.ts";
import { linked } from "./linked.ts";

const PATH = "/agent-link/v1/relay/relay-1/socket";
const headers = { Upgrade: "websocket" };
const MINUTE_MS = 60_000;
type Scene = Awaited<ReturnType<typeof linked>>;

/** A further socket of the machine. `heard` collects its frames, and why it closed. */
async function rawSocket({ deployment, machine }: Scene, as = machine.token) {
  const answer = await deployment.request(PATH, { as, headers });
  const wire = defined(wireIn(answer), "the socket opens");
  const heard: string[] = [];
  wire.listen(
    (frame) => heard.push(frame),
    (why) => heard.push(why),
  );
  return { ...wire, heard };
}

test("with an idle agent the master sleeps, and the relay wakes every 50 s", async () => {
  const { plane, relay, machine, pass, errors } = await linked("socket");
  await pass(6 * MINUTE_MS);
  const costs = () => [
    plane.turns,
    plane.master.awakeMs,
    relay.awakeMs,
    plane.relayRowsWritten,
    machine.sent.length,
  ];
  const before = { costs: costs(), starts: relay.starts, alarms: relay.billed.alarmsSet };
  await pass(10 * MINUTE_MS);
  expect(costs()).toEqual(before.costs);
  expect(relay.starts - before.starts).toBe(12);
  expect(relay.billed.alarmsSet - before.alarms).toBe(relay.starts - before.starts);
  expect([machine.row?.connection.state, errors]).toEqual(["CONNECTED", []]);
});

test("a sleeping relay finds silence, and a lost machine keeps nothing awake", async () => {
  const { plane, relay, machine, pass } = await linked("socket");
  await pass(6 * MINUTE_MS);
  machine.network = "DOWN";
  await pass(76_000);
  expect(machine.row?.connection.state).toBe("UNREACHABLE");
  await pass(6 * MINUTE_MS);
  expect([plane.master.sleep(), relay.sleep()]).toEqual([true, true]);
});

test("an agent is out of service from the moment its socket closes until it polls again", async () => {
  const { deployment, machine, sockets, pass } = await linked("socket");
  const listed = async () => (await deployment.json("/agents/search")).agents[0];
  await pass(6 * MINUTE_MS);
  machine.network = "DOWN";
  [...sockets.open].at(-1)?.client.close();
  await pass(1_000);
  expect(await listed()).toMatchObject({
    state: "OBSTRUCTED",
    obstacle: "it has lost its connection to the master",
  });
  machine.network = "OPEN";
  await pass(MINUTE_MS);
  expect(await listed()).toMatchObject({ state: "ACTIVE" });
  // A search needs virtual time to pass.
  vi.mocked(deployment.settle).mockRestore();
  const { events } = await deployment.json("/events/search?types=agent");
  expect(events.map(({ type }) => type)).not.toContain("agent.obstructed");
});

test("a master that was woken once is not woken again by its own alarm", async () => {
  const { plane, pass } = await linked("socket");
  await pass(6 * MINUTE_MS);
  await plane.wake();
  await pass(6 * MINUTE_MS);
  expect(plane.master.starts).toBe(2);
});

test.each([0, 200_000])(
  "a command arrives if the master crashes %i ms into its delivery",
  async (ms) => {
    const { deployment, plane, relay, pass, drain, commands } = await linked("socket");
    await pass(6 * MINUTE_MS);
    await deployment.json("/api/v1", { body: { type: "GET_LOGGING_LEVEL" } });
    await pass(2 * MINUTE_MS);
    const cut = vi.spyOn(relay, "stub").mockReturnValue({ fromMaster: () => Promise.reject() });
    await drain();
    await pass(ms);
    plane.master.evict();
    cut.mockRestore();
    await pass(2 * MINUTE_MS + 1_000);
    expect(commands).toMatchObject([{ type: "DRAIN" }]);
  },
);

test("a master that is scraped stays awake, and so keeps its counters", async () => {
  const { deployment, plane, pass } = await linked("socket");
  for (let minute = 0; minute < 8; minute++) {
    await deployment.json("/api/v1", { body: { type: "GET_LOGGING_LEVEL" } });
    await pass(MINUTE_MS);
  }
  expect(plane.master.starts).toBe(1);
});

test("an agent whose socket vanishes during sleep is not forgotten", async () => {
  const scene = await linked("socket");
  const other = await Machine.joined(scene.deployment, {}, { link: "socket" });
  void other.poll();
  await scene.pass(5_000);
  expect(scene.relay.sleep()).toBe(true);
  other.network = "DOWN";
  [...scene.sockets.open].at(-1)?.close(1_006, "");
  await scene.pass(136_000);
  expect([scene.machine, other].map(({ row }) => row?.connection.state)).toEqual([
    "CONNECTED",
    "UNREACHABLE",
  ]);
  expect(scene.errors).toEqual([]);
});

test("an agent replaces its socket in time, and one that is kept ends with its token", async () => {
  const scene = await linked("socket");
  const first = scene.machine.token;
  await scene.pass(59 * MINUTE_MS - 5_000);
  const kept = await rawSocket(scene, first);
  await scene.pass(62_000);
  kept.send("1 report {}");
  await scene.pass(1_000);
  expect(kept.heard.slice(1)).toEqual(["the socket has expired"]);
  expect(await scene.deployment.status(PATH, { as: first, headers })).toBe(401);
  expect([await scene.machine.report(), scene.errors, scene.sockets.open.size]).toEqual([
    "ok",
    [],
    1,
  ]);
});

test("a new deployment checks every socket's caller again", async () => {
  const { sockets, errors, pass, machine } = await linked("socket");
  sockets.version = "second";
  await pass(3 * MINUTE_MS);
  expect(errors).toEqual([{ code: "FAILED", why: "the control plane was redeployed" }]);
  expect(machine.row?.connection.state).toBe("CONNECTED");
});

test("an agent notices a dead connection in time, and an outage causes no fallback", async () => {
  const { machine, pass, errors } = await linked("auto");
  machine.network = "DOWN";
  await pass(55_000);
  machine.network = "OPEN";
  await pass(2 * MINUTE_MS);
  expect(errors[0]).toEqual({ code: "FAILED", why: "ETIMEDOUT" });
  expect([machine.row?.connection.state, machine.logged]).toEqual(["CONNECTED", []]);
});

test.each([
  ["DROPS_UPGRADES", "a proxy drops the Upgrade header"],
  ["DROPS_FRAMES", "no data received"],
] as const)(
  "behind a proxy that %s, auto polls, says so once, and tries again",
  async (network, why) => {
    const { machine, pass, drain, commands, relay } = await linked("auto", { network });
    await drain();
    await pass(2 * MINUTE_MS);
    expect([commands.length, machine.logged]).toEqual([1, [expect.stringContaining(why)]]);
    machine.network = "OPEN";
    await pass(4 * MINUTE_MS);
    expect([machine.logged.slice(1), relay.sleep()]).toEqual([
      [expect.stringContaining("works now")],
      true,
    ]);
  },
);

test("--link socket never polls, and does not register again either", async () => {
  const { errors } = await linked("socket", { network: "DROPS_UPGRADES" });
  expect(errors.at(-1)).toEqual({ code: "FAILED", why: expect.stringContaining("--link auto") });
});

test("a bad request is refused, and a bad frame ends only its own socket", async () => {
  const scene = await linked("socket");
  const polls = (count: number, name: string) =>
    Array.from({ length: count }, (_, at) => {
      const ids = { agent_id: { value: name + at }, session_id: name };
      return `${at} poll ${JSON.stringify({ ...ids, poll_number: 1, acknowledged_command: 0 })}`;
    }).join("\n");
  const cases = [
    ["7 report {", /^7 400 .*BAD_REQUEST/],
    ["7 register {}", /^7 404 /],
    [`7 call-reply "${"x".repeat(500_000)}"`, /^7 413 /],
    ["hello", /malformed/],
    [`7 report "${"é".repeat(FRAME_BYTES / 2)}"`, /too long/],
    [polls(FRAME_LINES + 1, "a"), /too long/],
    [polls(AGENTS_PER_SOCKET, `€${"a".repeat(50)}`), /^0 409 /],
    [polls(AGENTS_PER_SOCKET + 1, "a"), /too many agents/],
    [polls(20, `€${"a".repeat(240)}`), /too many agents/],
  ] as const;
  for (const [frame, answer] of cases) {
    const socket = await rawSocket(scene);
    socket.send(frame);
    await scene.pass(1_000);
    expect(socket.heard[1]).toMatch(answer);
    socket.close();
  }
  expect(scene.errors).toEqual([]);
});

const longCommand = (number?: bigint): link.Command => ({
  type: "RESUME_UPDATES",
  number,
  traceparent: "x".repeat(2 * 1024 * 1024),
});

test.each([1, 10])(
  "a socket that asks %i times at once and never reads is closed",
  async (lines) => {
    const scene = await linked("socket");
    const socket = await rawSocket(scene);
    scene.machine.network = "DOWN";
    await scene.deliver(longCommand(9n));
    const poll = JSON.stringify({
      ...scene.machine.sender,
      poll_number: 9,
      acknowledged_command: 0,
    });
    for (let asked = 0; asked < 10; asked += lines) {
      socket.send(`0 receipt "guessed"${`\n1 poll ${poll}`.repeat(lines)}`);
      await scene.pass(1_000);
    }
    expect(socket.heard.filter(({ length }) => length > 1_000).length).toBe(7);
    expect(socket.heard.at(-1)).toBe("the agent is not acknowledging messages");
  },
);

test("an agent that reads keeps its socket, however much it is sent", async () => {
  const { deliver, pass, commands, errors } = await linked("socket");
  for (let count = 0; count < 8; count++) {
    await deliver(longCommand());
    await pass(3_000);
  }
  expect([commands.length, errors]).toEqual([8, []]);
});

const acknowledgement: link.Command = {
  type: "ACKNOWLEDGE",
  acknowledge: { framework_id: { value: "f" }, task_id: { value: "t" }, uuid: new Uint8Array(16) },
};

test.each([
  [true, ["7 push ACKNOWLEDGE", "7 push ACKNOWLEDGE", "7 200 ACKNOWLEDGE,RESUME_UPDATES"]],
  [false, ["7 200 ACKNOWLEDGE"]],
])(
  "acknowledgements alone leave a poll standing, also over sleep, if it accepts pushes: %s",
  async (accepts_pushes, expected) => {
    const scene = await linked("socket");
    const socket = await rawSocket(scene);
    scene.machine.network = "DOWN";
    const poll = { ...scene.machine.sender, poll_number: 9, acknowledged_command: 0 };
    socket.send(`7 poll ${JSON.stringify({ ...poll, accepts_pushes })}`);
    for (const more of [[], [], [{ type: "RESUME_UPDATES" } as const]]) {
      await scene.pass(5_000);
      await scene.deliver(acknowledgement, ...more);
    }
    await scene.pass(1_000);
    const lines = socket.heard.slice(1).flatMap(linesOf);
    const typesIn = (body) => JSON.parse(body).commands.map(({ type }) => type);
    expect(lines.map(({ id, head, body }) => `${id} ${head} ${typesIn(body)}`)).toEqual(expected);
  },
);

test("a web page gets no socket, and a machine only a few", async () => {
  const scene = await linked("socket");
  const fromPage = {
    as: scene.machine.token,
    headers: { ...headers, Origin: "https://page.example" },
  };
  expect(await scene.deployment.status(PATH, fromPage)).toBe(403);
  for (let count = 0; count < 6; count++) await rawSocket(scene);
  expect(scene.sockets.open.size).toBe(4);
});

test("lines share frames within the limits", () => {
  const lines = Array.from({ length: 300 }, (_, id) => ({
    id,
    head: "200",
    body: "€ ".repeat(id < 297 ? 1 : 200_000),
  }));
  const frames = framesOf(lines);
  expect(frames.map((frame) => linesOf(frame)?.length)).toEqual([256, 42, 1, 1]);
  expect(frames.flatMap(linesOf)).toEqual(lines);
});
