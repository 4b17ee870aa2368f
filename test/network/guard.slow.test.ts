/**
 * Projects' isolation from containers with NET_RAW and NET_ADMIN, on machines made of namespaces.
 * `blog` starts before its agent allows those capabilities, so it has only its own rules.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { ROOT, says, textOf } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { type Machine, PATH } from "../workloads/machine.ts";
import { pidOnHost, TestBed } from "./bed.ts";
import { deploy, on, routerFlags } from "./services.ts";

const needs = requirement("wireguard");
const ALLOWED = ["--allowed-capabilities", "NET_RAW,NET_ADMIN"];
const OPEN_UP = "iptables -P INPUT ACCEPT; iptables -F";

interface Container {
  readonly node: Machine;
  readonly ip: string;
  readonly mac: string;
  /** A prefix that runs a command in it, also without the agent. */
  readonly enter: string;
}

describe.skipIf(needs.missing)(needs.title("containers that can forge packets"), () => {
  const bed = new TestBed({
    agentFlags: (it) => (it.name === "node2" ? [...ALLOWED, ...routerFlags(it)] : []),
  });
  const [near, far, lacking] = bed.nodes;
  let blog: Container;
  let blogPeer: Container;
  let blogFar: Container;
  let shop: Container;
  let web: Container;
  let webFar: Container;
  let bridged: Container;

  const service = (id: string, node: Machine, more = {}): AppFile => ({
    ...{ id, cpus: 0.1, mem: 32, networks: [{ name: "rimrock-private" }], ports: [] },
    cmd: `echo ${id} >index.html; exec busybox httpd -f -p 80 -r ${id}`,
    ...on(node),
    ...more,
  });
  const run = async ({ node, enter }: Pick<Container, "node" | "enter">, script: string) =>
    (await node.sh(`${enter} sh -c '${script}' 2>&1 || :`)).trim();
  const ping = (target: string, flags = "") => `busybox ping -c1 -W1 ${flags} ${target}`;
  const get = (from: Container, host: string) => run(from, `curl -sS -m 20 ${host}`);

  async function start(id: string, node: Machine, more = {}): Promise<Container> {
    await deploy(bed, service(id, node, more));
    const enter = `nsenter -t $(pgrep -of '^busybox httpd .* ${id}$') -m -n`;
    const [{ address, addr_info }] = JSON.parse(await run({ node, enter }, "ip -j a show eth0"));
    return { node, enter, mac: address, ip: addr_info[0].local };
  }

  /** The packets that arrive during `act`, before the container's own firewall sees them. */
  async function arrivals(at: Container, filter: string, act: () => Promise<unknown>) {
    const tcpdump = `tcpdump -Z root --immediate-mode -lnQ in -i eth0 '${filter}'`;
    const capture = at.node.start(["sh", "-c", `exec ${at.enter} ${tcpdump}`], { PATH });
    await says(capture, /listening on/);
    await act();
    process.kill(pidOnHost(capture), "SIGINT");
    await capture.ended;
    return textOf(capture).match(/^\d\d:.*/gm) ?? [];
  }

  /** Pings with the address of `source`, which the sender has only for that time. */
  function pingAs(from: Container, source: Container, { ip }: Container): Promise<string> {
    const address = `${source.ip}/32 dev lo`;
    return run(from, `ip a add ${address}; ${ping(ip, `-I ${source.ip}`)}; ip a del ${address}`);
  }

  async function expectUnreachable(target: Container): Promise<void> {
    const attempts = () =>
      Promise.all(
        [shop, bridged].map(async (from) => {
          await run(from, ping(target.ip));
          await pingAs(from, blogPeer, target);
          if (from === shop) await pingAs(from, web, target);
        }),
      );
    expect(await arrivals(target, "icmp", attempts)).toEqual([]);
    expect(await arrivals(target, "icmp", () => run(blogPeer, ping(target.ip)))).toHaveLength(1);
  }

  beforeAll(async () => {
    await bed.open();
    const port = (hostPort: number) => ({ ports: [{ port: 80, hostPort }] });
    [blog, blogPeer] = await Promise.all([
      start("/blog/web", near, port(31_001)),
      start("/blog/peer", near),
    ]);
    await bed.killAgent(near);
    await says(bed.startAgent(near, ...ALLOWED), /registered as/);
    const rimrock = { publish: [{ port: 8001, containerPort: 80 }] };
    [shop, web, webFar, blogFar, bridged] = await Promise.all([
      start("/shop/vpn", near, { ...port(0), rimrock }),
      start("/shop/web", near, port(31_002)),
      start("/shop/far", far),
      start("/blog/far", far),
      start("/bridged", near, { networks: [{ mode: "container/bridge" }], ...port(31_003) }),
    ]);
    await run(shop, OPEN_UP);
  }, 240_000);
  afterAll(() => bed.close());

  test("their own project, host ports, published ports and the outside work", async () => {
    for (const name of ["web", "far", "vpn", web.ip, webFar.ip, bed.control.address])
      expect(await run(shop, ping(name, "-W20"))).toMatch(/1 packets received/);
    expect(await get(webFar, "vpn")).toBe("/shop/vpn");
    expect(await get(blog, "far")).toBe("/blog/far");
    for (const from of [shop, web, blogPeer, blogFar, bridged]) {
      const ports = [31_001, 31_002, 31_003].map((port) => `${near.address}:${port}`);
      expect(await get(from, ports.join(" "))).toBe("/blog/web\n/shop/web\n/bridged");
    }
    expect(await bed.sh(`curl -sS -m 20 ${far.address}:8001`)).toBe("/shop/vpn");
    expect(await run(shop, "getent -s dns hosts web")).toMatch(/^10\.239\./);
  });

  test("a container without those capabilities has no filter", async () => {
    expect((await near.sh("tc qdisc show")).match(/clsact/g)).toHaveLength(3);
  });

  test("they reach no other project on their machine", () => expectUnreachable(blog));

  test("they reach no other project through the tunnel", () => expectUnreachable(blogFar));

  test("they cannot claim another container's address", async () => {
    const claim = `ip a add ${blogPeer.ip}/32 dev eth0
      busybox arping -c1 -w1 -U -I eth0 -s ${blogPeer.ip} ${blogPeer.ip}
      ip a del ${blogPeer.ip}/32 dev eth0`;
    await run(blog, ping(blogPeer.ip));
    await run(shop, claim);
    expect(await run(blog, `ip neighbor show ${blogPeer.ip}`)).toContain(blogPeer.mac);
    const portOfBlog = () => near.sh(`bridge fdb show | grep ${blog.mac}`);
    const before = await portOfBlog();
    // A broadcast needs no ARP request, which a filter could drop for another reason.
    await run(shop, `ip link set eth0 address ${blog.mac}; ${ping("255.255.255.255")}`);
    const after = await portOfBlog();
    await run(shop, `ip link set eth0 address ${shop.mac}`);
    expect(after).toBe(before);
  });

  test("they receive nothing of another project, even if the bridge floods it", async () => {
    const bridge = `$(ip -o route get ${blog.ip} | cut -d" " -f3)`;
    const talk = async (): Promise<void> => {
      await near.sh(`ip link set ${bridge} type bridge ageing_time 0; ip neighbor flush all`);
      await run(blog, `ip neighbor flush all; curl -s peer ${near.address}:31001`);
      await run(blog, `${ping("255.255.255.255")} & ${ping(shop.ip)}; wait`);
      await near.sh(`ip link set ${bridge} type bridge ageing_time 30000`);
    };
    const filter = `host ${blog.ip} and not arp dst ${shop.ip}`;
    expect(await arrivals(shop, filter, talk)).toEqual([]);
  });

  test("IPv6 does not get past their interface", async () => {
    const enable = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6";
    // The container's own /proc/sys is read-only.
    await run({ node: near, enter: shop.enter.replace(" -m", "") }, enable);
    const send = `ip a add fe80::7/64 dev eth0 nodad; ${ping("ff02::1", "-I eth0")}`;
    const sendAll = async () => expect(await run(shop, send)).toMatch(/1 packets transmitted/);
    expect(await arrivals(blog, "ip6 src net fe80::/64 and ip6[40] = 128", sendAll)).toEqual([]);
  });

  test("isolation outlasts the agent and the firewall, and then follows the project", async () => {
    await bed.killAgent(near);
    await near.sh("nft flush ruleset");
    await expectUnreachable(blog);
    await says(bed.startAgent(near, ...ALLOWED), /registered as/);
    const late = await start("/shop/late", near);
    expect(await get(shop, "late")).toBe("/shop/late");
    await bed.sh("rimrock service delete /shop/late --yes --wait");
    // The machine stands in for the address's next holder.
    await near.sh(`ip address add ${late.ip}/32 dev lo`);
    await expect
      .poll(() => run(shop, ping(late.ip)), { timeout: 60_000 })
      .toMatch(/ 0 packets received/);
  });

  test("a machine without tc rejects them, and its check says why", async () => {
    await lacking.sh("rm $(readlink -f $(command -v tc))");
    await start("/shop/plain", lacking);
    await bed.killAgent(lacking);
    await says(bed.startAgent(lacking, ...ALLOWED), /registered as/);
    await bed.operator.services.deploy(service("/shop/raw", lacking));
    await expect
      .poll(() => bed.sh("rimrock service show /shop/raw"), { timeout: 60_000, interval: 500 })
      .toMatch(/NET_RAW or NET_ADMIN.*install iproute2/s);
    expect(await lacking.sh("pgrep -f '^busybox httpd .*/raw' || :")).toBe("");
    const check = `node ${ROOT}/agent/bin/rimrock-agent.mjs check --master ${bed.master} || :`;
    expect(await lacking.sh(check)).toMatch(/warning +networks .*NET_RAW.*install iproute2/s);
  });
});
