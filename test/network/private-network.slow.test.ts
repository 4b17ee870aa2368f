/** The private network with nginx and Redis, on machines made of namespaces. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { says } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { TestBed } from "./bed.ts";
import { deploy, on, portForward, routerFlags } from "./services.ts";

const needs =
  [requirement("proxies"), requirement("redis"), requirement("nftables")].find(
    (it) => it.missing,
  ) ?? requirement("test-bed");

const NGINX = `daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((it) => `${it}_temp_path .;`).join(" ")}
  server {
    listen 80;
    location / { proxy_pass http://web:8000; }
    location /late { resolver 127.0.0.11; set $name Web_App; proxy_pass http://$name:8000; }
  }
}`;
/** It has no health check, and does not listen at once. */
const WEB = `const udp = dgram.createSocket("udp4", (_, from) => udp.send(process.env.V, from.port, from.address));
udp.bind(8125);
setTimeout(() => http.createServer((_, response) => response.end(process.env.V + "\\n")).listen(8000), 300)`;
/** Keeps sending from one port. */
const UDP_CLIENT = `const udp = dgram.createSocket("udp4", (reply) => console.log("got " + reply));
setInterval(() => udp.send("?", process.argv[2], process.argv[1], () => {}), 100)`;

describe.skipIf(needs.missing)(needs.title("the private network"), () => {
  const bed = new TestBed({
    reboots: true,
    agentFlags: (it) => (it.name === "node2" ? routerFlags(it) : []),
    // As on a machine with Docker.
    prepare: async (it) => void (await it.sh("iptables -P FORWARD DROP")),
  });
  const [node, router, bystander] = bed.nodes;
  const soon = <T>(look: () => Promise<T>) => expect.poll(look, { interval: 250, timeout: 90_000 });
  const service = (id: string, more: object): AppFile => ({
    ...{ id, cpus: 0.1, mem: 128, networks: [{ name: "rimrock-private" }], ports: [] },
    ...on(node),
    ...more,
  });
  const redis = (id: string, port: number, more = {}) =>
    service(id, { cmd: `exec redis-server --port ${port} --protected-mode no`, ...more });
  const web = (V: string, instances = 2) =>
    service("/shop/web", {
      ...{ args: [process.execPath, "-e", WEB], env: { V }, instances },
      ports: [
        { port: 8000, hostPort: 0 },
        { port: 8125, hostPort: 0, protocol: "udp" },
      ],
      rimrock: {
        aliases: ["Web_App", "api.local"],
        publish: [
          { port: 8001, containerPort: 8000 },
          { port: 53, containerPort: 8125, protocol: "udp" },
        ],
      },
    });
  const front = (...ports: number[]) =>
    service("/shop/front", {
      cmd: 'echo "$CONF" >nginx.conf; exec nginx -e stderr -p . -c nginx.conf',
      ...{ env: { CONF: NGINX }, user: "nobody", ports: [{ port: 80, hostPort: 0 }] },
      rimrock: { publish: ports.map((port) => ({ port, containerPort: 80 })) },
    });
  /** Prefixes that run a command in a container, also without the control plane. */
  const enter = (pattern: string) => `nsenter -t $(pgrep -of '^${pattern}') -m -n`;
  const [inDb, inBlog, inRival, inBridge] = [6379, 6380, 6381, 6382].map((port) =>
    enter(`redis-server .*${port}`),
  );
  const inFront = enter("nginx");
  const run = async (script: string) => (await node.sh(`${script} 2>&1 || :`)).trim();
  const get = async (url: string) => (await bed.sh(`curl -sS -m 20 ${url} 2>&1 || :`)).trim();

  async function expectIsolation(): Promise<void> {
    const ip = await run(`${inDb} hostname -I`);
    expect(await run(`${inFront} redis-cli -h ${ip} ping`)).toBe("PONG");
    for (const outsider of [inBlog, inRival, inBridge, ""])
      expect(await run(`${outsider} redis-cli -h ${ip} ping`)).toMatch(/Connection refused/);
    expect(await run(`${inDb} ip -6 address show eth0`)).toBe("");
  }

  beforeAll(async () => {
    await bed.open();
    const services = [
      web("v1", 0),
      redis("/shop/db", 6379),
      redis("/blog/db", 6380),
      redis("/shop/rival", 6381, { role: "rival" }),
      redis("/shop/bridged", 6382, { networks: [{ mode: "container/bridge" }] }),
    ];
    await Promise.all(services.map((it) => deploy(bed, it)));
  }, 240_000);
  afterAll(() => bed.close());

  test("nginx starts before its backend has an instance, and then reaches it", async () => {
    await deploy(bed, front(80));
    expect(await get(node.address)).toMatch(/502 Bad Gateway/);
    await deploy(bed, web("v1"));
    expect(await get(node.address)).toBe("v1");
    expect(await get(`${node.address}/late`)).toBe("v1");
  });

  test("names lead to the project's own services, on ports that nobody declared", async () => {
    expect(await run(`${inFront} redis-cli -h db ping`)).toBe("PONG");
    expect(await run(`${inDb} redis-cli -h db ping`)).toBe("PONG");
    expect(await run(`${inBlog} redis-cli -h db -p 6380 ping`)).toBe("PONG");
    expect(await run(`${inDb} curl -sS api.local:8000 front`)).toBe("v1\nv1");
    expect(await run(`${inDb} getent -s dns hosts web_app`)).toMatch(/^10\.239\./);
    for (const outsider of [inBlog, inRival])
      expect(await run(`${outsider} getent hosts web`)).toBe("");
    expect(await run(`${inBridge} getent hosts web-shop.marathon.mesos`)).toContain(node.address);
    await portForward(bed, "/shop/db", { local: 7000, remote: "6379" });
    expect(await bed.sh("redis-cli -p 7000 ping")).toBe("PONG");
  });

  test("other groups, other roles, the bridge and the machine cannot connect", expectIsolation);

  test("a pod's containers reach the project at once", async () => {
    const containers = ["a", "b"].map((name) => ({
      name,
      resources: { cpus: 0.1, mem: 32 },
      exec: { command: { shell: "redis-cli -h db incr pods; exec sleep 1000" } },
    }));
    const networks = [{ name: "rimrock-private" }];
    const constraints = [{ fieldName: "hostname", operator: "IS", value: node.name }];
    const scheduling = { placement: { constraints } };
    bed.control.write(
      "/tmp/pod.json",
      JSON.stringify({ id: "/shop/pod", containers, networks, scheduling }),
    );
    await bed.sh("rimrock service deploy /tmp/pod.json --wait");
    await soon(() => run(`${inDb} redis-cli get pods`)).toBe("2");
  });

  test("a tenant's service reaches its own address under strict isolation", async () => {
    await bed.operator.isolation.set({ mode: "strict" });
    const healthChecks = [{ protocol: "COMMAND", command: { value: "redis-cli -h db -p 7 ping" } }];
    bed.control.write(
      "/tmp/db.json",
      JSON.stringify(redis("/team/db", 7, { healthChecks, role: "team" })),
    );
    await bed.sh(`token=$(rimrock token create --kind framework --principal team --role team)
      RIMROCK_TOKEN=$token rimrock service deploy /tmp/db.json --wait`);
    expect(await run("pgrep -u nobody -cf '^redis-server'")).toBe("1");
  });

  test("a published port opens on the service's machine and on routers only", async () => {
    expect(await get(router.address)).toBe("v1");
    expect(await run("curl -sS localhost")).toBe("v1");
    expect(await get(bystander.address)).toMatch(/Failed to connect/);
    expect(await bystander.sh("ip link; iptables-save")).not.toMatch(/rimrock/i);
  });

  test("an update loses no request, and moves UDP clients", async () => {
    const loop = `until [ -e /tmp/stop ]; do curl -sS ${node.address} ${router.address}:8001 2>&1 || :; done`;
    const responses = bed.sh(loop);
    const clients = [
      bed.start(process.execPath, "-e", UDP_CLIENT, router.address, "53"),
      node.start(
        ["sh", "-c", `${inDb} -p "$@"`, "sh", process.execPath, "-e", UDP_CLIENT, "web", "8125"],
        { PATH },
      ),
    ];
    for (const client of clients) await says(client, /got v1/);
    await deploy(bed, web("v2"));
    for (const client of clients) await says(client, /got v2/);
    await bed.sh("touch /tmp/stop");
    expect(new Set((await responses).trim().split("\n"))).toEqual(new Set(["v1", "v2"]));
  });

  test("a port that the machine uses stays with its program, and the service says so", async () => {
    await says(
      node.start(["redis-server", "--port", "22", "--bind", "127.0.0.1"], { PATH }),
      /Ready/,
    );
    await deploy(bed, front(80, 22));
    const shown = () => bed.sh("rimrock service show /shop/front");
    await soon(shown).toMatch(/On node1: Port 22\/tcp is not open: another program/);
    expect(await run("redis-cli -p 22 ping")).toBe("PONG");
    expect(await get(`${router.address}:22`)).toBe("v2");
    await deploy(bed, front(80));
    await soon(shown).not.toMatch(/not open/);
    expect(await get(`${router.address}:22`)).toMatch(/Failed to connect/);
  });

  test("names and isolation outlast the agent and the machine's firewall", async () => {
    await bed.killAgent(node);
    expect(await get(`${node.address}/late`)).toBe("v2");
    await node.sh("nft flush ruleset");
    expect(await run(`${inDb} curl -sS front`)).toBe("v2");
    await expectIsolation();
    // As after an upgrade, a new gateway process takes over the published ports.
    await node.sh(
      `sed -i 's/"digest":"/&old/' /proc/$(pgrep -f 'rimrock-gateway[.]mjs')/cwd/process.json`,
    );
    await says(bed.startAgent(node), /gateway process \d+ now serves/);
    await deploy(bed, web("v3", 1));
    await soon(() => get(node.address)).toBe("v3");
    await says(bed.start(process.execPath, "-e", UDP_CLIENT, node.address, "53"), /got v3/);
  });

  test("a project comes back after a reboot without the control plane", async () => {
    await bed.stopControlPlane();
    node.powerOff();
    await bed.powerOn(node);
    await soon(() => get(`${node.address}/late`)).toBe("v3");
    await soon(() => run("pgrep -cf '^redis-server .:'")).toBe("5");
    await expectIsolation();
  });
});
