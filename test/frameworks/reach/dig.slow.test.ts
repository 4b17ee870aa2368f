import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { answerMessage } from "../../../agent/dns/message.ts";
import { listenForDns } from "../../../agent/dns/server.ts";
import { dnsLabelOf } from "../../../worker/protocol/services/endpoints.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { requirement } from "../../support/require.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { dig } from "./clients.ts";
import { sample } from "./sample.ts";

const many = (length: number) =>
  Array.from({ length }, (_, n) => ({ ip: "192.0.2.1", port: 31_000 + n }));
const member = { id: "m", member: 0, hostname: "h", agentIp: "192.0.2.7", ip: "192.0.2.8" };
const services = [
  sample("/shop/web", many(2)),
  sample("/idle", []),
  sample("/large", many(100)),
  sample("/huge", many(3_000)),
  sample("/db", [], {
    instances: [{ ...member, addresses: [{ ip: member.ip, port: 5432 }] }],
    members: [member, { ...member, member: 1, ip: "192.0.2.9" }],
  }),
];
const find = async (label: string) =>
  label === "away" ? err("away") : ok(services.find(({ id }) => dnsLabelOf(id) === label));

const needed = requirement("dig");
describe.skipIf(needed.missing)(needed.title("dig"), () => {
  let port = 0;
  let close = (): void => {};
  const listen = () =>
    listenForDns(
      { ip: "127.0.0.1", port },
      (bytes, transport) => answerMessage(bytes, transport, find),
      console.error,
    );
  beforeAll(async () => {
    port = await unusedPort();
    const server = await listen();
    if (!server.ok) throw new Error(server.error);
    close = () => server.value.close();
  });
  afterAll(() => close());

  const ports = ["0 1 31000 192-0-2-1.ip.mesos.", "0 1 31001 192-0-2-1.ip.mesos."];
  test.each([
    ["Web-Shop.marathon.MESOS", ["192.0.2.1"]],
    ["web.shop.marathon.mesos", ["192.0.2.1"]],
    ["_web-shop._tcp.marathon.mesos SRV", ports],
    ["_http._web-shop._tcp.marathon.mesos SRV", ports],
    ["mesos NS", ["ns1.mesos."]],
    ["192-0-2-1.ip.mesos", ["192.0.2.1"]],
    ["+tcp +keepopen db.marathon.mesos db.marathon.slave.mesos", ["192.0.2.7", "192.0.2.8"]],
    ["1.db.marathon.mesos", ["192.0.2.9"]],
    ["_db._tcp.marathon.mesos SRV", ["0 1 5432 0.db.marathon.mesos."]],
  ])("resolves %s", async (question, lines) => {
    expect((await dig(port, `+short ${question}`)).toSorted()).toEqual(lines);
  });

  test.each([
    ["none.marathon.mesos", /NXDOMAIN.*SOA/],
    ["2.db.marathon.mesos", /NXDOMAIN/],
    ["_db._udp.marathon.mesos SRV", /NXDOMAIN/],
    ["_admin._db._tcp.marathon.mesos SRV", /NXDOMAIN/],
    ["idle.marathon.mesos", /NOERROR.*ANSWER: 0/],
    ["db.marathon.mesos AAAA", /NOERROR.*ANSWER: 0/],
    ["_tcp.marathon.mesos", /NOERROR.*ANSWER: 0/],
    ["away.marathon.mesos", /SERVFAIL/],
    ["web.example", /REFUSED/],
    ["+opcode=status mesos", /NOTIMP/],
    ["+edns=1 +noednsnegotiation mesos", /BADVERS/],
    ["+noedns +ignore _large._tcp.marathon.mesos SRV", /aa tc rd.*rcvd: 4\d\d\b/],
    ["_large._tcp.marathon.mesos SRV", /Truncated.*ANSWER: 100,.*\sA\s192.0.2.1/],
    ["+tcp +noanswer _huge._tcp.marathon.mesos SRV", /aa rd;.*ANSWER: 10\d\d,/],
  ])("gets for %s: %s", async (question, pattern) => {
    expect((await dig(port, question)).join(" ")).toMatch(pattern);
  });

  test("a second server on the address says why it cannot start", async () => {
    expect(await listen()).toEqual(err(expect.stringContaining("the address is already in use")));
  });
});
