import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decode, encode } from "dns-packet";
import { expect, onTestFinished, test, vi } from "vitest";
import { finderOf } from "../../../agent/dns/finder.ts";
import { forwarderOf } from "../../../agent/dns/forwarder.ts";
import { nsswitchWithDns, parseResolvConf } from "../../../agent/dns/host-resolver.ts";
import { leaderOf } from "../../../agent/dns/leader.ts";
import { candidateIps, keepIp, OTHER_PORT } from "../../../agent/dns/own-address.ts";
import { searchDomainOf } from "../../../agent/dns/search-domain.ts";
import { listenForDns } from "../../../agent/dns/server.ts";
import { listenOnOwnIp } from "../../../agent/dns/task-server.ts";
import { lookUp } from "../../../agent/dns/zone.ts";
import { EndpointCopy } from "../../../agent/endpoints/copy.ts";
import { storeCopy } from "../../../agent/endpoints/stored-copy.ts";
import type { Poster } from "../../../agent/host/link/poster.ts";
import { dnsLabelOf } from "../../../worker/protocol/services/endpoints.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { sample } from "./sample.ts";

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-dns-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("the machine's resolv.conf is read as the C library reads it", () => {
  const text = `# nameserver 192.0.2.9\ndomain a.test\nsearch b.test c.test # d\nnameserver x
nameserver\t192.0.2.1;c\nnameserver fe80::1%eth0\noptions ndots:2\noptions edns0\nsortlist 10.0.0.0`;
  expect(parseResolvConf(text, "node.e.test")).toEqual({
    servers: ["192.0.2.1", "fe80::1%eth0"],
    search: ["b.test", "c.test"],
    options: ["ndots:2", "edns0"],
    otherLines: ["sortlist 10.0.0.0"],
  });
  expect(parseResolvConf("", "node.e.test")).toMatchObject({
    servers: ["127.0.0.1"],
    search: ["e.test"],
  });
  expect(parseResolvConf("search .", "node.e.test").search).toEqual([]);
});

test("DNS is put before systemd's resolve module, unless it is there", () => {
  const line = (modules: string) =>
    `passwd: files\nhosts: files ${modules} [!UNAVAIL=return] dns\n`;
  expect(nsswitchWithDns(line("resolve"))).toBe(line("dns resolve"));
  for (const text of [line("dns resolve"), line("mdns4"), "hosts: files # resolve\n"])
    expect(nsswitchWithDns(text)).toBeUndefined();
});

test.each([
  ["/shop/web", undefined, "db", "/shop/db", true],
  ["/web", undefined, "db", "/db", true],
  ["/a/b.c/web", undefined, "api-v2", "/a/b.c/api.v2", true],
  ["/shop/web", "red", "db", "/shop/db", true],
  ["/shop/web", "blue", "db", "/shop/db", false],
  ["/shop/web", undefined, "db", "/db-shop", false],
  ["/web", undefined, "db-shop", "/shop/db", false],
  ["/web", undefined, "example.com", "/example-com", false],
])("from %s as %s, the short name %s finds %s: %s", async (from, role, name, id, isFound) => {
  const service = { ...sample(id, [{ ip: "192.0.2.1", port: 80 }]), role: "red" };
  const find = async (label: string) => ok(label === dnsLabelOf(id) ? service : undefined);
  const found = await lookUp(`${name}.${searchDomainOf(from, role)}`, find);
  expect(found).toEqual(
    ok(isFound ? { ips: ["192.0.2.1"], alias: `${dnsLabelOf(id)}.marathon.mesos` } : undefined),
  );
});

test("a task's variable cannot add lines to its resolv.conf", () => {
  expect(searchDomainOf("/a\nnameserver 192.0.2.1/web", undefined)).toBeUndefined();
});

test("the leader's SRV record has the hostname and port of a hosted control plane", async () => {
  const leader = leaderOf(new URL("https://rimrock.example.test"));
  const find = Object.assign(async () => ok(undefined), { leader });
  const targets = [{ name: "rimrock.example.test", port: 443 }];
  expect(await lookUp("_leader._tcp.mesos", find)).toEqual(ok({ targets }));
});

async function server(ip: string, port: number): Promise<Socket> {
  const socket = createSocket("udp4").bind(port, ip);
  await once(socket, "listening");
  onTestFinished(() => void socket.close());
  return socket;
}

const query = (id: number) => encode({ id, questions: [{ type: "MX", name: "example.test" }] });

test("a closed port and a refusal lead to the next server", async () => {
  const refusing = await server("127.0.0.1", 0);
  const { port } = refusing.address();
  for (const [socket, flags] of [
    [refusing, 5],
    [await server("127.0.0.2", port), 3],
  ] as const)
    socket.on("message", (bytes, from) =>
      socket.send(encode({ ...decode(bytes), type: "response", flags }), from.port, from.address),
    );
  const forward = forwarderOf(() => ["127.0.0.3", "127.0.0.1", "127.0.0.2"], port);
  const response = await forward(query(7), "UDP");
  expect(response && decode(response)).toMatchObject({ id: 7, rcode: "NXDOMAIN" });
  expect(await forwarderOf(() => [], port)(query(7), "UDP")).toBeUndefined();
});

test("a query that comes back from the machine's server is not sent again", async () => {
  const upstream = await server("127.0.0.1", 0);
  const servers = vi.fn(() => ["127.0.0.1"]);
  const forward = forwarderOf(servers, upstream.address().port);
  const first = forward(query(1), "UDP");
  const [bytes, from] = await once(upstream, "message");
  const second = forward(bytes, "UDP");
  upstream.send(encode({ ...decode(bytes), type: "response" }), from.port, from.address);
  const ids = (await Promise.all([first, second])).map((it) => it?.readUInt16BE());
  expect([ids, servers.mock.calls.length]).toEqual([[1, bytes.readUInt16BE()], 1]);
});

test("an agent whose address is taken gets another one, and keeps that", async () => {
  const place = { workDirectory: newFolder(), port: OTHER_PORT };
  mkdirSync(join(place.workDirectory, "meta"));
  const listen = async () => {
    const listening = await listenOnOwnIp(place, (at) =>
      listenForDns(at, async () => undefined, expect.fail),
    );
    if (!listening.ok) return expect.fail(listening.error);
    onTestFinished(() => listening.value.listener.close());
    return listening.value.address.ip;
  };
  const [first, second] = [await listen(), await listen()];
  expect(second).not.toBe(first);
  keepIp(place.workDirectory, second);
  expect(candidateIps(place.workDirectory)[0]).toBe(second);
});

test("a stored copy serves only while the control plane cannot, and damage is reported", async () => {
  const path = join(newFolder(), "endpoints.json");
  const open = (log: (line: string) => void = expect.fail) => {
    const copy = new EndpointCopy(expect.fail, { waitsForNeed: true });
    storeCopy(copy, path, log);
    return copy;
  };
  const first = open();
  expect(first.version).toBeUndefined();
  first.follow();
  first.take({ base: "", version: "v1", changes: ['[["/db","",{"number":1,"ports":[]}]]'] });
  await expect.poll(() => readFileSync(path, "utf8"), { timeout: 60_000 }).toContain("/db");
  const find = (answer: Awaited<ReturnType<Poster["post"]>>) =>
    finderOf({ endpoints: open(), poster: { post: async () => answer, close() {} }, log() {} })(
      "db",
    );
  expect(await find(ok('{"services":[]}'))).toEqual(ok(undefined));
  expect(await find(err({ code: "UNREACHABLE", errno: "ECONNREFUSED" }))).toMatchObject(
    ok({ id: "/db" }),
  );
  writeFileSync(path, '[["/db"');
  const log = vi.fn();
  expect(open(log).list()).toBeUndefined();
  expect(log).toHaveBeenCalledWith(expect.stringContaining("damaged"));
});
