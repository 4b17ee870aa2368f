import { X509Certificate } from "node:crypto";
import * as fs from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { expiryFault } from "../../../agent/ingress/expiry.ts";
import { CaddyStorage } from "../../../agent/ingress/storage.ts";
import { newFolder } from "../../e2e/harness.ts";
import { makeAuthority } from "../../support/authority.ts";
import { requirement } from "../../support/require.ts";

const HOST = "shop.example.test";
const openssl = requirement("openssl");

function caddy(name = HOST) {
  const volume = newFolder();
  const { key, cert } = makeAuthority(newFolder(), name);
  const { validFrom, validTo } = new X509Certificate(cert);
  const [fromMs, toMs] = [Date.parse(validFrom), Date.parse(validTo)];
  const storage = new CaddyStorage(volume);
  return {
    order: () => storage.put(`ca/${HOST}`, { files: { key, crt: cert, json: "{}" } }),
    give: (file: string) => fs.writeFileSync(join(volume, file), key + cert),
    /** `left`: the share of its lifetime. */
    fault: (left: number, more = {}) =>
      expiryFault(storage, {
        script: "",
        hosts: [HOST],
        nowMs: toMs - left * (toMs - fromMs),
        ...more,
      }),
  };
}

describe.skipIf(openssl.missing)(openssl.title("a certificate's expiry"), () => {
  test("counts well after its renewal was due, and only for a host that is served", () => {
    const { order, fault } = caddy();
    order();
    expect(fault(0.3)).toBeUndefined();
    expect(fault(0.001)).toMatch(/shop.example.test expires at .* DNS/);
    expect(fault(-0.1)).toMatch(/expired at/);
    expect(fault(0.001, { hosts: ["other.example.test"] })).toBeUndefined();
  });

  test("counts for the operator's own wildcard, unless it has been replaced", () => {
    const { give, fault } = caddy("*.example.test");
    give("v1.pem");
    expect(fault(0.001, { script: "data/v1.pem" })).toMatch(/shop.example.test .* its secret/);
    expect(fault(0.001, { script: "data/v2.pem" })).toBeUndefined();
  });
});
