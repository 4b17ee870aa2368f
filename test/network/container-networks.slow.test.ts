/**
 * The guide to container networks, on three machines with the real plugins. node1 and node2 have
 * the guide's network `lan`; node3 has no plugins, and only routes to it.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../e2e/harness.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { shellImage } from "../support/shell-image.ts";
import type { Machine } from "../workloads/machine.ts";
import { TestBed } from "./bed.ts";

const machines = requirement("test-bed");
const needs = machines.missing ? machines : requirement("cni");
const title = needs.title("container networks");

const EXAMPLE = join(ROOT, "docs/examples/named-network");
const GUIDE = readFileSync(join(EXAMPLE, "README.md"), "utf8");
const LAN = readFileSync(join(EXAMPLE, "lan.conflist"), "utf8");
/** From Mesos' docs/cni.md. */
const MESOS_FILE = {
  name: "port-mapper-test",
  type: "mesos-cni-port-mapper",
  excludeDevices: ["mesos-cni0"],
  chain: "MESOS-TEST-PORT-MAPPER",
  delegate: {
    ...{ type: "bridge", bridge: "mesos-cni0", isGateway: true, ipMasq: true },
    ipam: { type: "host-local", subnet: "192.168.0.0/16", routes: [{ dst: "0.0.0.0/0" }] },
  },
};
const NO_PLUGINS = ["--network-cni-plugins-dir", "/nonexistent"];
const IMAGES = ["--docker-registry", "/srv/images", "--docker-store-dir", "/srv/images/store"];
const SMALL = { cpus: 0.1, mem: 32 };
const BRIDGED = [{ mode: "container/bridge" }];

/** Responds with the container's address. */
const serve = (port: string | number) =>
  `mkdir -p www; echo $MESOS_CONTAINER_IP >www/index.html; exec busybox httpd -f -p ${port} -h www`;

const bed: TestBed = new TestBed({
  agentFlags: (node) => (node.name === "node3" ? NO_PLUGINS : IMAGES),
  prepare: async (node) => {
    for (const [at, other] of bed.nodes.slice(0, 2).entries()) {
      const subnet = `10.50.${at + 1}.0/24`;
      if (other !== node) await node.sh(`ip route add ${subnet} via ${other.address}`);
      else node.write("/etc/rimrock/cni/lan.conflist", LAN.replace("10.50.1.0/24", subnet));
    }
    await node.sh(`iptables -P FORWARD DROP\n${GUIDE.match(/^iptables .*/gm)?.join("\n")}`);
    // The machine's root is an overlay, which cannot hold the layers of another.
    await node.sh("mkdir -p /srv/images; mount -t tmpfs tmpfs /srv/images");
    writeFileSync(node.pathOf("/srv/images/shell.tar"), shellImage());
    if (node.name === "node1") node.write("/etc/rimrock/cni/mesos", JSON.stringify(MESOS_FILE));
  },
});
const [, , outsider] = bed.nodes;

type Definition = { readonly id: string; readonly [field: string]: unknown };

async function rimrock(line: string, definition: Definition): Promise<string> {
  const path = `/srv/${definition.id}.json`;
  bed.control.write(path, JSON.stringify(definition));
  return await bed.sh(`rimrock ${line} ${path} 2>&1 || true`);
}

/** Returns the endpoints once `count` instances are ready. */
async function deploy(definition: Definition, count: number) {
  const options = { rimrock: { proofSeconds: 0, drainSeconds: 0 } };
  const said = await rimrock("service deploy", { ...definition, ...options });
  expect(said).toContain(`Saved /${definition.id}`);
  return await bed.eventually(`${definition.id} is ready`, async () => {
    const all = await bed.operator.services.endpoints();
    const instances = all.find(({ id }) => id === `/${definition.id}`)?.instances;
    return instances?.length === count && instances;
  });
}

function get(from: Machine, address: { ip: string; port: number } | null | undefined) {
  return from.sh(`curl -fsS -m 60 http://${address?.ip}:${address?.port}/`);
}

function pod(id: string, networks: readonly object[]) {
  const check = { intervalSeconds: 1, maxConsecutiveFailures: 100 };
  const web = {
    name: "web",
    exec: { command: { shell: serve("$ENDPOINT_HTTP") } },
    endpoints: [{ name: "http", containerPort: 80 }],
    healthCheck: { ...check, http: { endpoint: "http" } },
  };
  const side = {
    name: "side",
    exec: { command: { shell: "sleep 1000" } },
    healthCheck: { ...check, exec: { command: { shell: "curl -fsS -m 60 127.0.0.1:80" } } },
  };
  return { id, networks, containers: [web, side].map((it) => ({ ...it, resources: SMALL })) };
}

describe.skipIf(needs.missing)(title, { concurrent: true, timeout: 300_000 }, () => {
  beforeAll(() => bed.open(), 300_000);
  afterAll(() => bed.close(), 120_000);

  const web = {
    ...SMALL,
    command: serve(80),
    ports: [{ name: "http", port: 80 }],
    healthChecks: [{ protocol: "HTTP", intervalSeconds: 1 }],
  };

  test("instances in bridge mode share a port number, and other machines reach each", async () => {
    const instances = await deploy({ id: "bridged", ...web, instances: 3, networks: BRIDGED }, 3);
    expect(new Set(instances.map(({ hostname }) => hostname))).toEqual(new Set(["node1", "node2"]));
    const shown = await bed.sh("rimrock service show bridged");
    for (const { ip, agentIp, addresses } of instances) {
      const own = await get(outsider, addresses[0]);
      expect([ip, own]).toEqual([agentIp, expect.stringMatching(/^10\.237\./)]);
      expect(shown).toContain(own);
    }
  });

  test("an image with a port number runs in bridge mode without Docker", async () => {
    const [instance] = await deploy({ id: "image", ...web, image: "shell" }, 1);
    expect(await get(outsider, instance?.addresses[0])).toMatch(/^10\.237\./);
  });

  test("a named network spans machines, and its names resolve to the tasks", async () => {
    const instances = await deploy(
      { id: "db", ...web, instances: 2, networks: [{ name: "lan" }] },
      2,
    );
    expect(instances.map(({ ip }) => ip.replace(/\.\d+$/, "")).sort()).toEqual([
      "10.50.1",
      "10.50.2",
    ]);
    const hosts = ["db.marathon.mesos", ...instances.map(({ ip }) => ip)];
    const script = `for host in ${hosts.join(" ")}; do curl -fsS -m 60 $host:80 || exit; done`;
    const [named, ...direct] = (await bed.sh(`rimrock run --network lan '${script}'`)).split("\n");
    expect(direct).toEqual(hosts.slice(1));
    expect(direct).toContain(named);
    for (const { ip, addresses } of instances) expect(await get(outsider, addresses[0])).toBe(ip);
  });

  test("a pod's containers share an address, on the bridge and on a named network", async () => {
    const [[bridged], [named]] = await Promise.all([
      deploy(pod("bridged-pod", BRIDGED), 1),
      deploy(pod("named-pod", [{ name: "lan" }]), 1),
    ]);
    expect(await get(outsider, bridged?.addresses[0])).toMatch(/^10\.237\./);
    expect(named?.addresses).toEqual([{ ip: expect.stringMatching(/^10\.50\./), port: 80 }]);
    expect(await get(outsider, named?.addresses[0])).toBe(named?.ip);
  });

  if (runsAllCases)
    test("a file for Mesos' port mapper maps a host port", async () => {
      await bed.nodes[0].sh(
        "iptables -I FORWARD -o mesos-cni0 -j ACCEPT; iptables -I FORWARD -i mesos-cni0 -j ACCEPT",
      );
      const fields = {
        ports: [{ port: 80, hostPort: 0 }],
        networks: [{ name: MESOS_FILE.name }],
      };
      const [instance] = await deploy({ id: "mapped", ...web, ...fields }, 1);
      expect(instance?.addresses[0]?.ip).toBe(bed.nodes[0].address);
      expect(await get(outsider, instance?.addresses[0])).toMatch(/^192\.168\./);
    });

  test("the plan and the agent's check name the missing plugins and their package", async () => {
    const missing =
      /bridge, host-local, portmap, firewall are not in \/nonexistent; install containernetworking-plugins/;
    const fields = { networks: BRIDGED, constraints: [["hostname", "IS", outsider.name]] };
    expect(await rimrock("service deploy --plan", { id: "nowhere", ...web, ...fields })).toMatch(
      missing,
    );
    const agent = `${process.execPath} ${ROOT}/agent/bin/rimrock-agent.mjs`;
    expect(
      await outsider.sh(`${agent} check --master ${bed.master} ${NO_PLUGINS.join(" ")} || true`),
    ).toMatch(missing);
    expect(await outsider.sh("ip -o link")).not.toContain("rimrock0");
  });
});
