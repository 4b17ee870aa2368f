/** Machines notice a dead peer themselves, and witnesses get its instances replaced. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { says, type TestProcess, textOf } from "../e2e/harness.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { FailoverShop, PATHS } from "./failover-shop.ts";
import { soon } from "./spread-shop.ts";

const needs = requirement("wireguard");

describe.skipIf(needs.missing)(needs.title("a project that loses a machine"), () => {
  const shop = new FailoverShop();
  const { bed } = shop;
  const [node1, node2, node3] = bed.nodes;
  const logOf = (node) => textOf(bed.agentOf(node));
  let capture: TestProcess;
  beforeAll(async () => {
    await shop.open();
    capture = bed.start("tcpdump", "-lni", "lan", "net", "10.238.0.0/15");
    await says(capture, /listening on/);
    await shop.untilServed(Date.now());
  }, 300_000);
  afterEach(({ task }) => void (task.result?.state === "fail" && console.error(bed.logs())));
  afterAll(() => bed.close());

  if (runsAllCases)
    test("a link that fails in one direction is relayed, and nothing is replaced", async () => {
      const tasks = await shop.taskIds();
      // A stopped agent does not look dead to its peers.
      await bed.killAgent(node3);
      const unblock = await shop.block(node2, node1);
      await soon(() => logOf(node1)).toContain("node2 responds again, through a relay");
      const sinceMs = Date.now();
      const results = async () => (await shop.callsSince(sinceMs)).map(({ result }) => result);
      await soon(results).toEqual(expect.arrayContaining(["node2", "node3"]));
      await unblock();
      await soon(() => node1.sh("wg show rimrock-wg allowed-ips")).not.toContain("(none)");
      bed.startAgent(node3);
      await bed.untilConnected(node3);
      expect(logOf(node1)).not.toContain("node3 does not respond");
      expect(await shop.taskIds()).toEqual(tasks);
    });

  if (runsAllCases)
    test("without the control plane, calls leave a dead machine, and none waits for it", async () => {
      await bed.setUplink("down");
      await shop.untilServed(Date.now());
      const cutMs = Date.now();
      node3.powerOff();
      await shop.untilServed(cutMs);
      // Each of the six kept connections of a path has ended a call, which takes a reset.
      const keptCalls = async () => {
        const late = (await shop.callsSince(Date.now() - 2_500)).filter((it) => it.kind === "kept");
        return PATHS.every((path) => late.filter((it) => it.path === path).length >= 11);
      };
      await soon(keptCalls).toBe(true);
      const patient = (await shop.callsSince(cutMs)).filter(({ kind }) => kind !== "probing");
      expect(patient.filter(({ result }) => result === "timed out")).toEqual([]);
      await bed.powerOn(node3);
      const bootMs = Date.now();
      await soon(() => shop.callsSince(bootMs)).toContainEqual(
        expect.objectContaining({ path: "stable address", result: "node3" }),
      );
      await bed.setUplink("up");
      await soon(() => shop.instances()).toEqual(["node2 running", "node3 running"]);
    });

  test("its instance is replaced before the master gives the machine up", async () => {
    await shop.untilServed(Date.now());
    node2.powerOff();
    // The master's verdict would remove the old instance once its replacement runs.
    await soon(() => shop.instances()).toEqual([
      "node1 running",
      "node2 unreachable",
      "node3 running",
    ]);
    await bed.powerOn(node2);
    await soon(() => shop.instances()).toEqual(["node1 running", "node3 running"]);
  });

  if (runsAllCases)
    test("a firewall that drops the probes costs neither traffic nor an instance", async () => {
      const tasks = await shop.taskIds();
      await node3.sh("iptables -t mangle -I INPUT -i rimrock-wg -p tcp --dport 51837 -j DROP");
      await soon(() => logOf(node1)).toContain(
        "node3 is up, but its firewall drops TCP port 51837",
      );
      const sinceMs = Date.now();
      await soon(() => shop.callsSince(sinceMs)).toContainEqual(
        expect.objectContaining({ path: "stable address", kind: "probing", result: "node3" }),
      );
      expect(await shop.taskIds()).toEqual(tasks);
    });

  test("no packet leaves unencrypted, even while the router's machine boots", async () => {
    await bed.setUplink("down");
    node1.powerOff();
    await bed.powerOn(node1);
    const curl = `curl -sS -m 0.2 -H 'Host: shop.test' ${node1.address}:8080`;
    await bed.sh(`timeout 120 sh -c "until ${curl} 2>&1 | grep -qx node3; do :; done"`);
    expect(capture.out).toEqual([]);
  });
});
