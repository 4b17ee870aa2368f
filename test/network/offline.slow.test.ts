/** A site whose uplink drops every packet, with real agents, routers and a real control plane. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says, textOf } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import type { Machine } from "../workloads/machine.ts";
import { TestBed } from "./bed.ts";
import { bridged, deploy, nodeService, on, ROUTER_PORT, routerFlags } from "./services.ts";

const needs = requirement("test-bed");
const PROGRAM = `const life = String(Date.now());
require("http").createServer((request, response) => {
  response.end(life, () => request.url === "/crash" && process.exit(1));
}).listen(80)`;

describe.skipIf(needs.missing)(needs.title("without an uplink"), () => {
  const bed = new TestBed({ agentFlags: routerFlags, reboots: true });
  const [home, neighbor, third] = bed.nodes;
  beforeAll(() => bed.open(), 180_000);
  afterAll(() => bed.close(), 60_000);

  const get = (node: Machine, path = "/"): Promise<string> =>
    node.sh(`curl -fsm 5 -H 'Host: web.test' http://${node.address}:${ROUTER_PORT}${path} || true`);
  const uplink = (node: Machine, action: "cut" | "restore"): Promise<string> => {
    const flag = action === "cut" ? "-A" : "-D";
    return bed.sh(
      `iptables ${flag} INPUT -s ${node.address} -j DROP; iptables ${flag} OUTPUT -d ${node.address} -j DROP`,
    );
  };

  test("a bridged instance restarts, and a neighbor that returns first keeps routing to it", async () => {
    const rimrock = { hosts: ["web.test"] };
    await deploy(bed, nodeService("/web", PROGRAM, { ...on(home), ...bridged(80), rimrock }));
    for (const node of bed.nodes)
      await bed.eventually("it serves", async () => (await get(node)) !== "");
    for (const node of bed.nodes) await uplink(node, "cut");
    const first = await get(home, "/crash");
    await bed.eventually("it serves again", async () => !["", first].includes(await get(home)));
    home.powerOff();
    await bed.powerOn(home);
    await bed.eventually("it serves after a reboot", async () => (await get(home)) !== "");
    await bed.eventually("a neighbor reaches it", async () => (await get(neighbor)) !== "");
    const second = await get(home);
    const shown = () => bed.operator.services.get("/web");
    await bed.eventually("it is unreachable", async () => (await shown()).counts.ready === 0);
    await bed.eventually(
      "all are unreachable",
      async () => !/node\d.* active/i.test(await bed.sh("rimrock agent list")),
    );
    for (const node of [neighbor, home]) {
      await uplink(node, "restore");
      await bed.eventually("the agent is back", async () => {
        expect([await get(neighbor), await get(home)]).toEqual([second, second]);
        return /cannot connect.*(reachable again|registered as)/s.test(textOf(bed.agentOf(node)));
      });
    }
    await bed.eventually("it is running", async () => (await shown()).state === "running");
    expect(await get(neighbor)).toBe(second);
  }, 300_000);

  test.each([
    ["a bridge", bridged(80)],
    [
      "the private network",
      {
        networks: [{ name: "rimrock-private" }],
        ports: [{ port: 80, hostPort: 0 }],
        container: undefined,
        portDefinitions: undefined,
      },
    ],
  ])(
    "an instance on %s returns if the uplink fails after its crash was reported",
    async (_, network) => {
      await bed.sh("printf x | rimrock secret set key");
      const secret = { env: { KEY: { secret: "key" } }, secrets: { key: { source: "key" } } };
      const more = { ...on(home), ...network, ...secret, backoffSeconds: 15 };
      await deploy(
        bed,
        nodeService("/web", PROGRAM, { ...more, rimrock: { hosts: ["web.test"] } }),
      );
      await bed.eventually("it serves", async () => (await get(neighbor)) !== "");
      const instances = async () => (await bed.operator.services.get("/web")).instances;
      await get(neighbor, "/crash");
      await bed.eventually("the crash is reported", async () => !(await instances())[0].tasks[0]);
      await bed.setUplink("down");
      const standIn = await bed.eventually(
        "it serves again",
        async () => (await get(home)) || false,
      );
      await bed.eventually("a neighbor reaches it", async () => (await get(neighbor)) === standIn);
      await bed.setUplink("up");
      await bed.eventually(
        "its successor serves",
        async () => !["", standIn].includes(await get(neighbor)),
      );
      expect(await home.sh("pgrep -cf '^[^ ]*node -e const life'")).toBe("1");
    },
    300_000,
  );

  test("an agent that starts before its network waits for its previous address", async () => {
    await bed.killAgent(third);
    await third.sh("ip address flush dev eth0");
    const agent = bed.startAgent(third);
    await says(agent, /waiting up to 120 s for this machine's previous address 10.77.0.13/);
    await third.sh(`ip address add ${third.address}/24 dev eth0`);
    await bed.sh("iptables -F");
    await bed.untilConnected(third);
    expect(await bed.sh("rimrock agent show node3 --json")).toContain(third.address);
  }, 120_000);
});
