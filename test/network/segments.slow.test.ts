/** Runs one Compose file on Docker and on two machines, and compares names, networks and ports. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { stringify } from "yaml";
import { startDocker } from "../compose/laptop.ts";
import { says } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { OUTSIDE, TestBed } from "./bed.ts";
import { ROUTER_PORT, routerFlags } from "./services.ts";

const needs =
  [requirement("compose"), requirement("wireguard")].find((it) => it.missing) ??
  requirement("test-bed");

const MAKE_IMAGE = `mkdir -p /run/image && cd /run/image && mkdir bin tmp
cp "$(which busybox)" bin && chroot . /bin/busybox --install -s /bin
tar -c . | docker import - busybox-programs`;
/** Its page has its name, and /cgi-bin/client the client's address. */
const SERVE = `mkdir -p /tmp/cgi-bin; cd /tmp; echo $$0 >index.html
printf '#!/bin/sh\\necho; echo $$REMOTE_ADDR' >cgi-bin/client; chmod +x cgi-bin/client
exec httpd -f -p 0.0.0.0:80`;
const NAMES =
  `web hh cn al bal api shared database db DB My_Job demo-api-1 demo-api-2 demo-api-3 demo-web-1
demo-db-1 demo-my_job-1 web.demo_front al.demo_front cn.custom web.custom al.custom db.demo_front
demo-api-2.demo_front none`.split(/\s+/);
const UDP_SERVER = `const udp = dgram.createSocket("udp4", (_, from) => udp.send(from.address, from.port, from.address));
udp.bind(53, () => console.log("listening"))`;
const UDP_CLIENT = `const udp = dgram.createSocket("udp4", (reply) => console.log("got " + reply));
setInterval(() => udp.send("?", 5353, process.argv[1], () => {}), 100)`;

describe.skipIf(needs.missing)(needs.title("a Compose project's networks"), () => {
  const bed = new TestBed({
    reboots: true,
    agentFlags: (it) => (it.name === "node1" ? routerFlags(it) : []),
    // As on a machine with Docker.
    prepare: async (it) => void (await it.sh("iptables -P FORWARD DROP")),
  });
  const [router, node] = bed.nodes;
  const soon = <T>(look: () => Promise<T>) => expect.poll(look, { interval: 250, timeout: 90_000 });
  const on = (machine: typeof node, more = {}) => ({
    "x-rimrock": { constraints: [["hostname", "IS", machine.name]], ...more },
  });
  const services = {
    web: {
      ...{ build: ".", hostname: "hh", domainname: "dom.test", container_name: "cn" },
      networks: { front: { aliases: ["al"] }, back: { aliases: ["bal"] } },
      links: ["db:database"],
      ports: ["8000:80", "5353:53/udp", `${node.address}:8082:80`],
      ...on(node),
    },
    api: {
      ...{ scale: 2, networks: { front: { aliases: ["shared"] } }, expose: [80] },
      ...on(node, { hosts: ["api.test"] }),
    },
    My_Job: { networks: ["front"], ports: ["127.0.0.1:8081:80"], ...on(router) },
    db: { networks: ["back"], ports: ["8099:80"], ...on(node) },
    none: { network_mode: "none", ...on(node) },
  };
  function writeProject(changes = {}): void {
    const all = Object.entries({ ...services, ...changes }).map(([name, service]) => [
      name,
      { image: "probe", command: ["sh", "-c", SERVE, name], stop_grace_period: "1s", ...service },
    ]);
    const networks = { front: {}, back: { internal: true, name: "custom" } };
    const project = { services: Object.fromEntries(all), networks };
    bed.control.write("/srv/demo/compose.yaml", stringify(project));
  }
  const apply = () => bed.sh("cd /srv/demo; rimrock apply -f compose.yaml --yes --wait 2>&1");
  const inside = async (service: string, script: string, exec = "rimrock exec") => {
    bed.control.write("/tmp/script", script);
    const target =
      exec === "rimrock exec" ? `/demo/${service.replace("_", "-").toLowerCase()} --` : service;
    return (
      await bed.sh(
        `cd /srv/demo; ${exec} ${target} sh -c "$(cat /tmp/script)" </dev/null 2>&1 || :`,
      )
    ).trim();
  };
  const fetchAll = (names: readonly string[]) =>
    `(${names.map((it) => `(echo ${it} $(timeout 4 wget -qO- ${it} 2>/dev/null)) &`).join(" ")} wait) | sort`;
  const ipOf = (service: string) => inside(service, "hostname -i");
  const get = async (url: string, from = bed.control) =>
    (await from.sh(`curl -sS -m 5 ${url} 2>&1 || :`)).trim();
  const docker = new Map<string, string>();
  const probe = `${fetchAll(NAMES)}; hostname -f | grep dom.test`;

  beforeAll(async () => {
    await bed.open();
    await startDocker(bed.control);
    await bed.sh(`iptables -P FORWARD ACCEPT; mkdir -p /srv/demo; ${MAKE_IMAGE}
      echo FROM busybox-programs >/srv/demo/Dockerfile`);
    writeProject({ web: { ...services.web, ports: [] } });
    await bed.sh("cd /srv/demo; docker-compose build >&2; docker-compose up -d >&2");
    for (const name of Object.keys(services))
      docker.set(name, await inside(name, probe, "docker-compose exec -T"));
    await bed.sh("cd /srv/demo; docker-compose down >&2; iptables -P FORWARD ACCEPT");
    writeProject();
    await apply();
  }, 600_000);
  afterAll(() => bed.close());

  test.each(["web", "api", "My_Job", "db"])(
    "the names in %s lead where Docker's do",
    async (name) => {
      expect(docker.get(name)).toContain("web web");
      await soon(() => inside(name, probe)).toBe(docker.get(name));
    },
  );

  test("a container's own names and its hostname lead to its own address", async () => {
    const ip = await ipOf("My_Job");
    const names = ["my_job", "demo-my_job-1.demo_front", await inside("My_Job", "hostname")];
    for (const name of names)
      expect(await inside("My_Job", `nslookup -type=a ${name}.`)).toContain(`Address: ${ip}`);
    expect(await inside("web", `wget -qO- ${names[2]}`)).toBe("My_Job");
  });

  test("separate networks exchange no connection, on one machine or two", async () => {
    const [web, api, job, db] = [
      await ipOf("web"),
      await ipOf("api"),
      await ipOf("My_Job"),
      await ipOf("db"),
    ];
    const reached = async (from: string) =>
      (await inside(from, fetchAll([web, api, job, db]))).match(/(?<= )\S+/g)?.sort();
    expect(await reached("web")).toEqual(["My_Job", "api", "db", "web"]);
    expect(await reached("api")).toEqual(["My_Job", "api", "web"]);
    expect(await reached("My_Job")).toEqual(["My_Job", "api", "web"]);
    expect(await reached("db")).toEqual(["db", "web"]);
    expect(await reached("none")).toBeUndefined();
  });

  test("an internal service reaches nothing outside, even without its own firewall", async () => {
    const outside = `timeout 4 wget -qO- ${bed.master}/health >/dev/null && echo reached`;
    const lookUp = `nslookup -type=a ${OUTSIDE.name}.`;
    expect(await inside("web", outside)).toBe("reached");
    expect(await inside("web", lookUp)).toContain(OUTSIDE.address);
    expect(await inside("db", outside)).toMatch(/unreachable/);
    expect(await inside("db", lookUp)).toMatch(/NXDOMAIN/);
    expect(await inside("db", `wget -qO- ${node.address}:8000`)).toMatch(/unreachable/);
    await node.sh(`for pid in $(pgrep -x httpd); do
      ! grep -qx db /proc/$pid/root/tmp/index.html || nsenter -t $pid -n iptables -F OUTPUT; done`);
    expect(await inside("db", outside)).not.toMatch(/reached|unreachable/);
  });

  test("only the ports of the file are open, on their addresses", async () => {
    expect(await get("127.0.0.1:8081", router)).toBe("My_Job");
    expect(await get(`${node.address}:8082`)).toBe("web");
    expect(await get(`-H 'Host: api.test' ${router.address}:${ROUTER_PORT}`)).toBe("api");
    for (const url of [`${router.address}:8081`, `${router.address}:8082`, `${node.address}:8099`])
      expect(await get(url)).toMatch(/Failed to connect/);
    for (const url of ["127.0.0.1:8081", "127.0.0.1:8082"])
      expect(await get(url, node)).toMatch(/Failed to connect/);
    for (const machine of [router, node])
      expect(await machine.sh("iptables-save; ss -ltn")).not.toMatch(/(?:dport |:)3[12]\d{3}\s/);
    // A neighbor with a route must not get around the loopback address.
    const ip = await ipOf("My_Job");
    expect(await get(ip, router)).toBe("My_Job");
    expect(await get(ip, node)).toMatch(/Failed to connect|timed out/);
    await router.sh("iptables -P FORWARD ACCEPT");
    await bed.sh(`ip route add ${ip} via ${router.address}`);
    expect(await get(ip)).toMatch(/Failed to connect/);
  });

  test("a service sees its clients' addresses on its own machine, also after a reload", async () => {
    const client = (port: number) => get(`${node.address}:${port}/cgi-bin/client`);
    expect([await client(8000), await client(8082)]).toEqual([
      bed.control.address,
      bed.control.address,
    ]);
    expect(await inside("api", `wget -qO- ${node.address}:8000`)).toBe("web");
    const enter = `for pid in $(pgrep -x httpd); do
      ! grep -qx web /proc/$pid/root/tmp/index.html || exec nsenter -t $pid -n "$@"; done`;
    await says(
      node.start(["sh", "-c", enter, "sh", process.execPath, "-e", UDP_SERVER], { PATH }),
      /listening/,
    );
    await says(bed.start(process.execPath, "-e", UDP_CLIENT, node.address), /got 10\.77\.0\.1\n/);
    await node.sh("iptables -t nat -F PREROUTING");
    expect(await get(`${node.address}:8000`)).toBe("web");
    await soon(() => client(8000)).toBe(bed.control.address);
  });

  test("a run reaches its segments, or without any the whole project", async () => {
    const run = (more: object) => {
      const networks = [{ name: "rimrock-private", project: "/demo", ...more }];
      const command = "for name in api db; do curl -sm 20 $name || :; done";
      bed.control.write("/tmp/run.json", JSON.stringify({ command, networks }));
      return bed.sh(`id=$(rimrock runs submit /tmp/run.json --json | jq -r .id)
        rimrock runs wait $id >&2; rimrock runs logs $id`);
    };
    expect(await run({})).toBe("api\ndb");
    expect(await run({ segments: [{ name: "custom" }] })).toBe("db");
  });

  test("a task on the default bridge does not pass for its machine", async () => {
    const command = `for to in ${await ipOf("api")} ${node.address}:8000; do curl -sm 5 $to || :; done`;
    const networks = [{ mode: "container/bridge" }];
    bed.control.write("/tmp/run.json", JSON.stringify({ command, networks }));
    const output = await bed.sh(`id=$(rimrock runs submit /tmp/run.json --json | jq -r .id)
      rimrock runs wait $id >&2; rimrock runs logs $id`);
    expect(output).toBe("web");
  });

  test("a change of networks and ports takes effect, and an update loses no request", async () => {
    const responses = bed.sh(
      `until [ -e /tmp/stop ]; do curl -sS ${node.address}:8000 2>&1 || :; sleep 0.02; done`,
    );
    writeProject({
      web: { ...services.web, ports: ["8000:80"] },
      My_Job: { ...services.My_Job, networks: ["back"] },
    });
    await apply().finally(() => bed.sh("touch /tmp/stop"));
    expect(new Set((await responses).trim().split("\n"))).toEqual(new Set(["web"]));
    await soon(() => inside("My_Job", fetchAll(["api", "db"]))).toBe("api\ndb db");
    expect(await get("127.0.0.1:8081", router)).toMatch(/Failed to connect/);
    expect(await get(`${node.address}:8082`)).toMatch(/Failed to connect/);
    await bed.sh("rimrock service delete /demo --wait");
    await soon(() => node.sh("iptables-save")).not.toMatch(/published/);
  });
});
