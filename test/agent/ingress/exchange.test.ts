/** Exchanges on loopback addresses, with a file server in place of each Caddy. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer } from "node:http";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFinished, test } from "vitest";
import { CertificateExchange } from "../../../agent/ingress/exchange.ts";
import { newFolder } from "../../e2e/harness.ts";
import { makeAuthority } from "../../support/authority.ts";
import { requirement } from "../../support/require.ts";

const HOST = "shop.example.test";
const PEERS = [{ hostname: "first", agentIp: "127.0.0.1" }];
const openssl = requirement("openssl");

function machine({ peerPort = 0, secret = "secret", directory = undefined } = {}) {
  const [sandbox, volume] = [newFolder(), newFolder()];
  const site = join(volume, "caddy/certificates/ca", HOST);
  const caddy = { sandbox, volume, peerPort, directory, email: "Ops+tls@example.test" };
  const exchange = new CertificateExchange({ ...caddy, secret: Buffer.from(secret) });
  const issue = () => {
    const { key, cert } = makeAuthority(newFolder(), HOST);
    fs.mkdirSync(site, { recursive: true });
    for (const [extension, text] of Object.entries({ key, crt: cert, json: "{}" }))
      fs.writeFileSync(join(site, `${HOST}.${extension}`), text);
    return cert;
  };
  const read = (extension) => fs.readFileSync(join(site, `${HOST}.${extension}`), "utf8");
  const run = (peers = PEERS, nowMs = Date.now()) => exchange.run(peers, nowMs);
  return { sandbox, volume, site, issue, read, run };
}

/** `change` alters the file on its way. */
async function pair({ secret = "secret", change = (data) => data } = {}) {
  const first = machine();
  const cert = first.issue();
  await first.run([]);
  const server = createServer(({ url }, response) =>
    fs.readFile(join(first.sandbox, "shared", basename(url)), (error, data) =>
      error ? response.writeHead(404).end() : response.end(change(data)),
    ),
  ).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  return { first, second: machine({ peerPort: server.address().port, secret }), cert, server };
}

describe.skipIf(openssl.missing)(openssl.title("sharing certificates"), () => {
  test("a certificate travels encrypted, and only its owner can read the key", async () => {
    let sent = "";
    const change = (data) => {
      sent = data.toString();
      return data;
    };
    const { first, second, cert } = await pair({ change });
    expect(await second.run()).toEqual([]);
    expect([second.read("crt"), second.read("key")]).toEqual([cert, first.read("key")]);
    expect(sent).not.toMatch(/PRIVATE|example/);
    expect(fs.statSync(join(second.site, `${HOST}.key`)).mode & 0o777).toBe(0o600);
    for (const name of ["thumbprint", "certificates.json"]) {
      const [a, b] = [first, second].map(({ sandbox }) => fs.readFileSync(join(sandbox, name)));
      expect(a).toEqual(b);
    }
  });

  test("only a newer certificate replaces one", async () => {
    const { first, second } = await pair();
    await sleep(1_100);
    const own = second.issue();
    await second.run();
    expect(second.read("crt")).toBe(own);
    await sleep(1_100);
    const renewed = first.issue();
    await first.run([]);
    await second.run();
    expect(second.read("crt")).toBe(renewed);
  });

  test("a key that does not match its certificate is repaired", async () => {
    const { first, second } = await pair();
    second.issue();
    fs.writeFileSync(join(second.site, `${HOST}.key`), makeAuthority(newFolder(), HOST).key);
    await second.run();
    expect([second.read("crt"), second.read("key")]).toEqual([
      first.read("crt"),
      first.read("key"),
    ]);
  });

  test("an expired certificate is not copied", async () => {
    const { second, cert } = await pair();
    await second.run(PEERS, Date.parse(new X509Certificate(cert).validTo));
    expect(fs.existsSync(second.site)).toBe(false);
  });

  test.for([
    ["has another secret", { secret: "other" }, "status 404"],
    ["sends a damaged file", { change: (data) => data.fill(0, 20, 30) }, "unable to authenticate"],
    ["sends an empty file", { change: () => "" }, "Cannot fetch"],
    ["is down", {}, "ECONNREFUSED"],
  ])(
    "Caddy starts if a machine %s, and a lasting failure is reported",
    async ([how, options, why]) => {
      const { second, server } = await pair(options);
      if (how === "is down") server.close();
      expect(await second.run()).toEqual([]);
      expect(fs.existsSync(join(second.sandbox, "thumbprint"))).toBe(true);
      expect(await second.run(PEERS, Date.now() + 30_000)).toEqual([expect.stringContaining(why)]);
      expect(fs.existsSync(second.site)).toBe(false);
    },
  );

  test("nothing is written through a link", async () => {
    const { second } = await pair();
    const outside = newFolder();
    fs.symlinkSync(outside, join(second.volume, "caddy"));
    await expect(second.run()).rejects.toThrow(/ELOOP|ENOTDIR/);
    expect(fs.readdirSync(outside)).toEqual([]);
  });

  test("Let's Encrypt's staging server, at which Caddy retries, gets the same account", async () => {
    const { volume, run } = machine();
    await run([]);
    const [key, staging] = ["acme-v02", "acme-staging-v02"].map((name) => {
      const folder = `caddy/acme/${name}.api.letsencrypt.org-directory/users`;
      return fs.readFileSync(join(volume, folder, "ops_plus_tls@example.test/ops_plus_tls.key"));
    });
    expect(staging).toEqual(key);
  });
});
