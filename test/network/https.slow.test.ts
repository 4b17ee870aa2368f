/** `rimrock ingress enable` with Debian's Caddy, and Pebble as the certificate authority. */
import { copyFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { newFolder, textOf } from "../e2e/harness.ts";
import { makeAuthority } from "../support/authority.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { newerCaddy, requirement } from "../support/require.ts";
import { TestBed } from "./bed.ts";
import { ACME_FLAGS, askSecurely, installCaddys, startPebble } from "./pebble.ts";
import { deploy, nodeService } from "./services.ts";

const SERVER = `http.createServer(({ headers }, response) =>
  response.end(headers["x-forwarded-proto"] + " " + headers["x-forwarded-for"])).listen(process.env.PORT0)`;
const HOST = "shop.example.test";
const AGENT = "/var/lib/rimrock-agent";
const SERVED = "200 https 10.77.0.1, 127.0.0.1";

const needs = (["test-bed", "proxies", "pebble", "newer-caddy", "openssl"] as const).map(
  requirement,
);
const title = needs.reduce((text, need) => need.title(text), "HTTPS with Caddy");

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ agentFlags: () => ["--router", "127.0.0.1:8080"] });
  const [node, other, newer] = bed.nodes;
  let [port, pebble] = [0, undefined];
  const get = (host = HOST, options = {}) => askSecurely(port, host, { ca: pebble.ca, ...options });
  const enable = (flags) => bed.sh(`rimrock ingress enable ${flags} --timeout 1m`);

  beforeAll(async () => {
    await bed.open();
    pebble = await startPebble(bed, node, { lifeSeconds: 24 });
    port = await bed.control.expose(443, node.address);
    await enable(`${ACME_FLAGS} --agent node1`);
    const hosts = [HOST, "*.apps.example.test"];
    await deploy(bed, nodeService("/web", SERVER, { rimrock: { hosts } }));
  });
  afterAll(() => bed.close());

  test("a service's host gets a certificate at its first request, and HTTP is redirected", async () => {
    const headers = { host: HOST, "x-forwarded-for": "192.0.2.1" };
    expect((await get(HOST, { headers })).answer).toBe(SERVED);
    const curl = `curl -sw '%{redirect_url}' -H 'Host: ${HOST}' '${node.address}/a?b'`;
    expect(await bed.sh(curl)).toBe(`https://${HOST}/a?b`);
  });

  test("no certificate is ordered for an unknown host, or for one under a wildcard", async () => {
    for (const host of ["other.example.test", "a.apps.example.test"]) {
      expect((await get(host)).answer).toContain("alert internal error");
      expect(textOf(pebble.server)).not.toContain(host);
    }
  });

  if (runsAllCases)
    test("a certificate is renewed without the control plane", async () => {
      await bed.setUplink("down");
      const first = await get();
      await bed.eventually("the certificate is renewed", async () => {
        const { answer, serial } = await get();
        return answer === SERVED && serial !== first.serial;
      });
      await bed.setUplink("up");
    });

  test("a secret's certificate is served and replaced, also by a newer Caddy, and a broken one is rolled back", async () => {
    copyFileSync(newerCaddy(), node.pathOf("/run/newer-caddy"));
    for (const program of ["caddy", "/run/newer-caddy"]) {
      const { ca, cert, key } = makeAuthority(newFolder(), "*.apps.example.test");
      bed.control.write("/run/own.pem", cert + key);
      await bed.sh("rimrock secret set apps-tls </run/own.pem");
      await enable(`--certificate apps-tls --program ${program}`);
      expect((await get("a.apps.example.test", { ca })).answer).toBe(SERVED);
    }
    await bed.sh("echo no key | rimrock secret set apps-tls");
    await expect(enable("")).rejects.toThrow(/PEM/);
    await bed.eventually("the other host is served", async () => (await get()).answer === SERVED);
    expect(textOf(pebble.server)).not.toContain("2 accounts");
    expect(await bed.sh("rimrock ingress status")).toMatch(
      /connected.*own certificates +apps-tls/s,
    );
  });

  if (runsAllCases)
    test("Caddys renew without the control plane, wherever the challenge goes, and use each other's renewal", async () => {
      installCaddys(bed, { newerOn: newer });
      await enable('--certificate "" --agent "" --program /run/caddy');
      const [atOther, atNewer] = await Promise.all(
        [other, newer].map(async ({ address }) => {
          const exposed = await bed.control.expose(443, address);
          return () => askSecurely(exposed, HOST, { ca: pebble.ca });
        }),
      );
      const renew = async (ask) => {
        const first = await ask();
        return await bed.eventually("the certificate is renewed", async () => {
          const { answer, serial } = await ask();
          return answer === SERVED && serial !== first.serial && serial;
        });
      };
      const untilCopied = (serial) =>
        bed.eventually("the certificate is copied", async () =>
          (
            await other.sh(
              `find ${AGENT}/volumes -name '*.crt' -exec openssl x509 -noout -serial -in {} ';'`,
            )
          ).includes(serial),
        );
      await pebble.validateAt(newer);
      // The other machine now has a certificate in memory, which the next one must replace.
      await untilCopied(await renew(get));
      await atOther();
      await bed.setUplink("down");
      const serial = await renew(get);
      const issued = pebble.issued();
      await untilCopied(serial);
      await bed.eventually("the copy is served", async () => (await atOther()).serial === serial);
      expect(pebble.issued()).toBe(issued);
      // It renews such a short certificate at every request, so its orders cannot be counted.
      await pebble.validateAt(node);
      await renew(atNewer);
      await bed.setUplink("up");
    });

  test("the generated Caddyfile serves HTTPS by itself", async () => {
    await bed.sh("rimrock ingress disable");
    await bed.eventually("Caddy has stopped", async () => !(await node.sh("ss -Hltn sport :443")));
    const file = await bed.sh("rimrock service proxy --caddy --https");
    node.write(
      "/run/Caddyfile",
      file.replace(/^\{$/m, "{\nacme_ca https://acme.example.test:14000/dir"),
    );
    node.start(["/usr/bin/caddy", "run", "--config", "/run/Caddyfile"]);
    await bed.eventually("it serves", async () => (await get()).answer === "200 https 10.77.0.1");
  });
});
