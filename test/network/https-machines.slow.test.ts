/** Caddy on several machines, from an installation of 88ec2754. node2 has a newer Caddy. */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { TestBed } from "./bed.ts";
import { askSecurely, installCaddys, startPebble } from "./pebble.ts";
import { deploy, nodeService, on } from "./services.ts";

const SERVER = `http.createServer((_, response) => response.end("web")).listen(process.env.PORT0)`;
const HOSTS = ["old", "one", "two", "late"].map((name) => `${name}.example.test`);
const [OLD, ONE, TWO, LATE] = HOSTS;

const needs = (["test-bed", "proxies", "pebble", "newer-caddy", "openssl"] as const).map(
  requirement,
);
const title = needs.reduce((text, need) => need.title(text), "HTTPS from several machines");

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ agentFlags: () => ["--router", "127.0.0.1:8080"] });
  const [node1, node2, node3] = bed.nodes;
  const ports = new Map();
  /** Of each host's first certificate. */
  const serials = new Map();
  let pebble: Awaited<ReturnType<typeof startPebble>>;
  const enable = (flags) => bed.sh(`rimrock ingress enable ${flags} --timeout 2m`);
  const expectServed = async (node, ...hosts) => {
    for (const host of hosts) {
      const { answer, serial } = await askSecurely(ports.get(node), host, { ca: pebble.ca });
      if (!serials.has(host)) serials.set(host, serial);
      expect([answer, serial], `${host} at ${node.name}`).toEqual(["200 web", serials.get(host)]);
    }
    expect(pebble.issued()).toBe(serials.size);
  };
  const untilShared = () =>
    bed.eventually("every machine has every certificate", async () => {
      const { machines } = JSON.parse(await bed.sh("rimrock ingress status --json"));
      return machines.every((it) => it.certificates === serials.size);
    });

  beforeAll(async () => {
    await bed.open();
    pebble = await startPebble(bed, node1, {});
    installCaddys(bed, { newerOn: node2 });
    for (const node of bed.nodes) ports.set(node, await bed.control.expose(443, node.address));
    await bed.sh("printf caddy | rimrock secret set rimrock-ingress-token");
    const released = readFileSync(`${ROOT}/test/compat/releases/88ec2754-ingress.json`, "utf8");
    await deploy(bed, JSON.parse(released));
    await deploy(bed, nodeService("/web", SERVER, { ...on(node3), rimrock: { hosts: HOSTS } }));
  });
  afterAll(() => bed.close());

  test("a released installation keeps its certificate, and passes it to a second machine", async () => {
    await expectServed(node1, OLD);
    await enable("");
    await expectServed(node1, OLD);
    await enable("--agent node1 --agent node2");
    await untilShared();
    await expectServed(node2, OLD);
    expect(await bed.sh("rimrock ingress status")).toMatch(
      /node1 +running +1 certificate\s+node2 +running +1 certificate/,
    );
  });

  test("either Caddy gets a certificate when the other gets the challenge", async () => {
    await pebble.validateAt(node2);
    await expectServed(node1, ONE);
    await pebble.validateAt(node1);
    await expectServed(node2, TWO);
    await untilShared();
    await expectServed(node1, TWO);
  });

  test("port 80 has a health check, and passes no challenge to a service", async () => {
    for (const { address } of [node1, node2]) {
      const get = (path) =>
        bed.sh(`curl -sw ' %{http_code}' -H 'Host: ${ONE}' '${address}${path}'`);
      expect(await get("/.rimrock/healthz?domain=x")).toMatch(/ 200$/);
      expect(await get("/.well-known/acme-challenge/a-b_c")).toMatch(/^a-b_c\.[\w-]{43} 200$/);
      for (const path of ["", "..%2fkey", "..%2fthumbprint"])
        expect(await get(`/.rimrock/shared/${path}`)).toMatch(/ (?:404|308)$/);
    }
  });

  test("a viewer can read no key", async () => {
    const token = (await bed.sh("rimrock token create --kind viewer --principal eve")).trim();
    const [{ tasks }] = (await bed.operator.services.get("rimrock-ingress")).instances;
    const files = (line) => bed.sh(`RIMROCK_TOKEN=${token} rimrock files ${line}`);
    expect(await files(`cat ${tasks[0].id} certificates.json`)).toContain("digest");
    const key = `data/caddy/certificates/acme.example.test-14000-dir/${OLD}/${OLD}.key`;
    for (const path of ["key", key])
      await expect(files(`cat ${tasks[0].id} ${path}`)).rejects.toThrow(
        /outside the task|cannot find/,
      );
  });

  test("after a power cut and without the control plane, the other machine serves and orders", async () => {
    await bed.setUplink("down");
    node1.powerOff();
    await expectServed(node2, ONE);
    await pebble.validateAt(node2);
    await expectServed(node2, LATE);
    await bed.setUplink("up");
  });

  test("a dead machine is replaced, and another is drained and removed, without an order", async () => {
    await bed.eventually("node1 is unreachable", async () =>
      /node1 +unreachable/.test(await bed.sh("rimrock ingress status")),
    );
    await expect(enable("--agent node3")).rejects.toThrow(/no remaining machine/);
    await enable("--agent node2 --agent node3");
    await untilShared();
    await bed.sh("rimrock agent drain node2 --yes --wait");
    await expectServed(node3, ...HOSTS);
    await enable("--agent node3");
    await expectServed(node3, ...HOSTS);
  });
});
