/** The private network between machines, one of them behind NAT. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { deploy, on } from "./services.ts";
import { db, inside, soon, spreadShop, web } from "./spread-shop.ts";

const needs = requirement("wireguard");

describe.skipIf(needs.missing)(needs.title("WireGuard"), () => {
  const { bed, visit } = spreadShop(["node3"]);
  const [router, node2, node3] = bed.nodes;
  beforeAll(() => bed.open(), 240_000);
  afterAll(() => bed.close());

  test("a project spans machines, and the link carries none of its plain text", async () => {
    expect(await router.sh("ip link; iptables-save")).not.toMatch(/rimrock/);
    await Promise.all(
      [db(node2), web("v1", on(node3)), db(node3, "/blog/db")].map((it) => deploy(bed, it)),
    );
    await soon(() => visit()).toEqual(["v1 secret-row"]);
    const capture = node3.start(["tcpdump", "--immediate-mode", "-lnAi", "eth0", "not port 5050"], {
      PATH,
    });
    await says(capture, /listening on/);
    expect(await visit()).toEqual(["v1 secret-row"]);
    // Shows that the capture has caught up, and that it would reveal plain text.
    await node3.sh(`curl -s ${router.address}:8080/in-the-open`);
    await says(capture, /in-the-open/);
    for (const { address } of [router, node2])
      expect(capture.out.join()).toContain(`${address}.51837: UDP`);
    expect(capture.out.join()).not.toMatch(/secret-row|shop\.test|db:5432/);
  });

  test("other projects and machines cannot connect", async () => {
    const curl = `curl -sS --connect-timeout 2 ${(await inside(node2, "/shop/db", "hostname -I")).trim()}:5432`;
    expect(await inside(node3, "/shop/web", curl)).toBe("secret-row");
    expect(await inside(node3, "/blog/db", curl)).toMatch(/curl: \(28\)/);
    expect(await router.sh(`${curl} 2>&1 || :`)).toMatch(/curl: \(28\)/);
  });

  test("a run reaches the project that it names, and no other", async () => {
    const run = (network) =>
      bed.sh(`rimrock run --network ${network} -- curl -sS db:5432 2>&1 || :`);
    expect(await run("rimrock-private:/shop")).toContain("secret-row");
    expect(await run("rimrock-private")).toContain("Could not resolve host");
  });
});
