/** Stable addresses and published ports. test/network has the same on real agents. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import type { Member } from "../../agent/containerizer/network/projects.ts";
import type { Listed } from "../../agent/endpoints/copy.ts";
import { PortServer } from "../../agent/gateway/port-server.ts";
import { Publisher } from "../../agent/gateway/publisher.ts";
import { describeProject } from "../../agent/private-network/project.ts";
import { LIMITS } from "../../agent/router/limits.ts";
import { whyApart } from "../../worker/protocol/link/peers.ts";
import type { Address, PortKey } from "../../worker/protocol/services/endpoints.ts";
import { projectOf } from "../../worker/protocol/tasks/networks.ts";
import { segmentationOf } from "../../worker/protocol/tasks/segments.ts";
import { err, ok } from "../../worker/std/result.ts";

const RANGE = "10.238.0.0/15";
const SHOP = projectOf({ id: "/shop/web", role: "marathon" });

function listed(id: string, entry = {}, role = "marathon"): Listed {
  const own = { aliases: [], published: [], running: [], ready: [], ...entry };
  return { id, role, number: 1, service: "UNKNOWN", private: own };
}

test("a stable address leads to ready instances, or else to running ones", () => {
  const members = ["a", "b"].map(
    (ip) => ({ service: "/shop/web", launch: `${ip}.1`, ip }) as Member,
  );
  const backends = (...services: Listed[]) => [
    ...describeProject(SHOP, members, services, RANGE).backends.values(),
  ];
  expect(backends(listed("/shop/web", { ready: ["b.1"] }))).toEqual([["b"]]);
  expect(backends(listed("/shop/web", { ready: ["b.0"] }))).toEqual([["a", "b"]]);
  expect(backends()).toEqual([["a", "b"]]);
  expect(backends(listed("/shop/web", { running: ["a.1"] }))).toEqual([["a"]]);
  Object.assign(members[0], { isDown: true });
  expect(backends(listed("/shop/web", { ready: ["a.1", "b.1"] }))).toEqual([["b"]]);
});

test("services keep their own names and addresses, despite aliases and equal hashes", () => {
  const { names } = describeProject(
    SHOP,
    [],
    [
      listed("/shop/an", { aliases: ["C0", "Both"] }),
      listed("/shop/c0", { aliases: ["an", "both"] }),
      listed("/shop/rival", {}, "*"),
      listed("/shop/inner/db"),
    ],
    RANGE,
  );
  expect([...names.keys()]).toEqual(["an", "c0", "both"]);
  expect(names.get("c0")).not.toBe(names.get("an"));
  expect(names.get("both")).toBe(names.get("an"));
});

const inSegments = (id: string, segments: object, more = {}) =>
  listed(id, {
    segments: Object.entries(segments).map(([name, aliases]) => ({ name, aliases })),
    ...more,
  });
const member = (service: string | undefined, ip: string, segments?: string[]) =>
  ({ service, launch: `${ip}.1`, ip, segments }) as Member;

/** Where each name leads. */
function viewOf(viewer: Member, members: Member[], services: Listed[]) {
  const { names, backends, ...rest } = describeProject(SHOP, members, services, RANGE, viewer);
  const leads = [...names].map(([name, address]) => [name, backends.get(address) ?? address]);
  return { ...rest, names: Object.fromEntries(leads) };
}

test("a member reaches the segments that it was launched in, whatever the endpoints say", () => {
  const [web, db, job] = [
    member("/shop/web", "w", ["front"]),
    member("/shop/db", "d", ["back"]),
    member(undefined, "j"),
  ];
  const moved = [inSegments("/shop/web", { back: [] }), inSegments("/shop/db", { back: [] })];
  for (const services of [[], moved]) {
    expect(viewOf(web, [web, db, job], services).peers).toEqual(["w", "j"]);
    expect(viewOf(db, [web, db, job], services).peers).toEqual(["d", "j"]);
  }
  expect(viewOf(web, [web, db], moved)).toMatchObject({ hidden: ["db"], names: { web: "w" } });
  expect(viewOf(db, [web, db], moved).names.web).toEqual([]);
  expect(viewOf(job, [web, db, job], moved).peers).toEqual(["w", "d", "j"]);
  const alone = [member("/shop/a", "1", []), member("/shop/a", "2", [])];
  expect(viewOf(alone[0], alone, []).peers).toEqual(["1"]);
});

test("a set's member has a stable address, even before it runs, and finds itself at its own", () => {
  const hosts = ["a", "b", "c"].map((id, at) => ({ id, member: at }));
  const set = { ...listed("/shop/db", { ready: ["b.1"] }), service: { members: hosts } } as Listed;
  const [first, second] = [member("/shop/db", "a"), member("/shop/db", "b")];
  const web = member("/shop/web", "w");
  expect(viewOf(web, [first, second, web], [set]).names).toMatchObject({
    db: ["b"],
    ...{ "0.db.stable": ["a"], "1.db.stable": ["b"], "2.db.stable": [] },
  });
  expect(viewOf(first, [first, second], [set]).names).toMatchObject({
    db: ["b"],
    ...{ "0.db.stable": "a", "1.db.stable": ["b"] },
  });
  // DNS gives a member's other names its own address, which is the source of its connections.
  expect(Object.keys(viewOf(web, [first, second, web], [set]).names)).not.toEqual(
    expect.arrayContaining([expect.stringMatching(/^0\.db($|-shop)/)]),
  );
  const addressWith = (...members: Member[]) =>
    describeProject(SHOP, members, [set], RANGE).names.get("0.db.stable");
  expect(addressWith({ ...first, ip: "z", launch: "a.2" })).toBe(addressWith());
});

test("the members of a set in another segment have no names", () => {
  const service = { members: [{ id: "a", member: 0 }] };
  const set = { ...inSegments("/shop/db", { back: [] }), service } as Listed;
  const web = member("/shop/web", "w", ["front"]);
  expect(viewOf(web, [web, member("/shop/db", "a", ["back"])], [set]).names).toEqual({ web: "w" });
});

test("in segments, services share names, instances have numbers, and links are private", () => {
  const members = [
    { ...member("/shop/a", "a1", ["net"]), links: [["to", "b"]] },
    ...[member("/shop/a", "a2", ["net"]), member("/shop/b", "b", ["net"])],
    member("/shop/c", "c", ["net"]),
  ] as Member[];
  const services = [
    inSegments("/shop/a", { net: ["Both", "a-*"] }, { numbered: ["a1", "a2", ""] }),
    inSegments("/shop/b", { net: ["both", "b-*"], other: ["unseen"] }),
    inSegments("/shop/c", { net: [] }),
  ];
  const [own, , , other] = members.map((it) => viewOf(it, members, services).names);
  expect(own).toMatchObject({ a: "a1", both: "a1", "a-1": "a1", "a-2": ["a2"], to: ["b"] });
  expect(other).toMatchObject({ "both.net": ["a1", "a2", "b"], "a-3": [], "b-1": ["b"] });
  expect([other.to, other.unseen]).toEqual([undefined, undefined]);
});

test("in segments, a service's aliases for the whole project are only for tasks without any", () => {
  const [web, db, old] = [
    member("/shop/web", "w", ["net"]),
    member("/shop/db", "d", ["net"]),
    member("/shop/old", "o"),
  ];
  const services = [
    inSegments("/shop/db", { net: [] }, { aliases: ["pg"] }),
    listed("/shop/old", { aliases: ["legacy"] }),
  ];
  expect(viewOf(old, [web, db, old], services).names.pg).toEqual(["d"]);
  const { names } = viewOf(web, [web, db, old], services);
  expect([names.pg, names.legacy]).toEqual([undefined, ["o"]]);
});

test("a label cannot make a report longer than the control plane accepts", () => {
  const value = [..."abcde"].map((it) => it.repeat(250)).join(" ");
  const labels = [{ key: "rimrock.segments", value }];
  expect(segmentationOf({ labels: { labels } })?.segments).toHaveLength(4);
});

test("malformed labels cannot get into a report, a hosts file or a rule", () => {
  const labels = Object.entries({
    segments: "ok a\nb",
    links: "x\ny=db",
    domain: "a\nb",
    ports: "80/tcp -j/tcp",
  }).map(([key, value]) => ({ key: `rimrock.${key}`, value }));
  expect(segmentationOf({ labels: { labels } })).toEqual({
    ...{ segments: ["ok"], isInternal: false, links: [] },
    ports: [{ port: 80, protocol: "tcp" }],
  });
});

async function program(serve: (socket: Socket) => void = () => {}) {
  const server = createServer({ allowHalfOpen: true }, serve).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  return { server, ip: "127.0.0.1", port: (server.address() as AddressInfo).port };
}

async function clientOf(targets: readonly Address[], limits = {}): Promise<Socket> {
  const { server, ip, port } = await program();
  const published = new PortServer("80/tcp", () => targets, { ...LIMITS, ...limits });
  published.adopt(server);
  return connect(port, ip);
}

test.each([0, 8_000_000])(
  "a published port skips a stopped instance, and passes %d bytes and a half-close",
  async (size) => {
    const [stopped, echo] = [await program(), await program((it) => it.pipe(it))];
    stopped.server.close();
    const sent = randomBytes(size);
    expect((await buffer((await clientOf([stopped, echo])).end(sent))).equals(sent)).toBe(true);
  },
);

test("a published port resets a connection that breaks, has no instance or is one too many", async () => {
  const crashing = await program((it) => it.once("data", () => it.resetAndDestroy()));
  const client = await clientOf([crashing]);
  client.write("request");
  await expect(buffer(client)).rejects.toThrow("ECONNRESET");
  await expect(buffer(await clientOf([], { emptyWaitMs: 0 }))).rejects.toThrow("ECONNRESET");
  await expect(buffer(await clientOf([crashing], { connections: 0 }))).rejects.toThrow(
    "ECONNRESET",
  );
});

test("another program keeps its port while it or the agent restarts", async () => {
  const { server, port } = await program();
  const folder = mkdtempSync(join(tmpdir(), "publisher-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const key: PortKey = `${port}/tcp`;
  let nowMs = 0;
  const redirected: string[] = [];
  function agent(ownPorts: PortKey[] = [], publishedPorts: PortKey[] = []) {
    const publisher = new Publisher({
      gateway: { publishedPorts, listen: async (_, at) => ok(at ? publishedPorts.push(key) : 0) },
      services: () => [listed("/web", { published: [{ key, port: 0 }] })],
      projects: { hosts: () => true, redirect: async (open) => void redirected.push(...open) },
      isMapped: () => false,
      ownPorts,
      ip: "127.0.0.1",
      master: new URL("http://cluster.test"),
      file: join(folder, "busy"),
      monotonicMs: () => nowMs,
      log() {},
    });
    return () => publisher.update().then(() => publisher.warningOf("/web") ?? publishedPorts);
  }
  expect(await agent()()).toMatch(/another program uses it/);
  server.close();
  const restarted = agent();
  nowMs = 59_999;
  expect(await restarted()).toMatch(/another program uses it/);
  expect(redirected).toEqual([]);
  nowMs = 60_000;
  expect(await restarted()).toEqual([key]);
  expect(redirected).toEqual([key]);
  // A second agent of the cluster on this machine has nothing to open or report.
  await once(server.listen(port), "listening");
  expect(await agent()()).toEqual([]);
  // Any program can hold the marker, so it must not lead to a redirect.
  expect(redirected).toEqual([key]);
  // The agent's own port is not served, even if an earlier agent opened it.
  expect(await agent([key], [key])()).toMatch(/the agent needs it/);
  expect(redirected).toEqual([key]);
});

test("a published port counts as lost only if it has been open", async () => {
  const { server, port } = await program();
  server.close();
  const folder = mkdtempSync(join(tmpdir(), "publisher-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const key: PortKey = `${port}/tcp`;
  const publishedPorts: PortKey[] = [];
  let isTaken = true;
  const start = () =>
    new Publisher({
      gateway: {
        publishedPorts,
        listen: async (_, at) =>
          isTaken ? err("EADDRINUSE") : ok(at ? publishedPorts.push(key) : 0),
      },
      services: () => [listed("/web", { published: [{ key, port: 0 }] })],
      projects: { hosts: () => true, redirect: async () => {} },
      isMapped: () => false,
      ownPorts: [],
      ip: "127.0.0.1",
      master: new URL("http://lost.test"),
      file: join(folder, "busy"),
      monotonicMs: () => 0,
      log() {},
    });
  const lost = [];
  let publisher = start();
  for (isTaken of [true, false, true, true, false]) {
    publishedPorts.length = 0;
    // The agent restarts before and after it has lost the port.
    if (lost.length >= 2) publisher = start();
    await publisher.update();
    lost.push(publisher.lostPorts.length);
  }
  expect(lost).toEqual([0, 0, 1, 1, 0]);
});

test("neither a dead machine nor a failed command separates peers", () => {
  const peer = (name: string, more: object) =>
    ({
      hostname: name,
      machine: name,
      subnet: name,
      publicKey: name,
      heard: [],
      silent: [],
      ...more,
    }) as never;
  const why = (a: object, b: object) =>
    whyApart(peer("a", a), peer("b", b), [peer("a", a), peer("b", b)]);
  expect(why({ silent: ["b"] }, { heard: ["a"] })).toBeUndefined();
  expect(why({ silent: ["b"] }, { silent: ["a"] })).toContain("allow UDP");
  expect(why({ problem: "wg failed" }, { heard: ["a"] })).toBeUndefined();
  expect(why({ problem: "wg failed" }, {})).toBe("on a, wg failed");
});
