/** What our clients send to get past Cloudflare's checks, and what they say when one stops them. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type OutgoingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { errorLine } from "../../agent/cli/toolkit/terminal/error-line.ts";
import { createDialer } from "../../agent/host/link/dialer.ts";
import { linkError } from "../../agent/host/link/poll.ts";
import { createPoster, postErrorText } from "../../agent/host/link/poster.ts";
import { Outward } from "../../agent/http-client/outward.ts";
import { version } from "../../package.json";
import { installScript } from "../../worker/http/install-script.ts";
import { explainBlock } from "../../worker/protocol/cloudflare/cloudflare-blocks.ts";
import { Operator } from "../../worker/sdk/index.ts";

const OURS = `rimrock/${version}`;
const HTML = { "Content-Type": "text/html" };

/** A server that responds to everything with an error, and the clients that call it. */
async function blocking(body: string, headers: OutgoingHttpHeaders = {}, status = 403) {
  const userAgents: unknown[] = [];
  const server = createServer((request, response) => {
    userAgents.push(request.headers["user-agent"]);
    response.writeHead(status, headers).end(body);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const master = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const outward = new Outward({ keepAlive: false });
  const poster = createPoster(master, outward);
  const options = { timeoutMs: 60_000 };
  const dialer = createDialer(
    { master, outward, headers: new Map() },
    { ...poster, withFreshToken: (_timeoutMs, send) => send(options) },
  );
  const operator = new Operator({ master: master.href });
  const callAll = async () => [
    await operator.whoami().catch(errorLine),
    await operator.change({ type: "TEARDOWN" }).catch(errorLine),
    JSON.stringify(linkError((await poster.post("/link", "{}", options)).error)),
    JSON.stringify(linkError((await dialer.dial("/link")).error)),
  ];
  return { master: master.href, userAgents, callAll };
}

test.each([
  ["error code: 1010", {}, "Browser Integrity Check"],
  ["<html><h1><span>Error</span>\n<span>1010</span></h1>", HTML, "Browser Integrity Check"],
  ['{"status":403,"error_code":1010}', {}, "Browser Integrity Check"],
  ["<html>Just a moment...", { ...HTML, "cf-mitigated": "challenge" }, "Bot Fight Mode"],
  ["error code: 1020", {}, "security events"],
  ["<html><h1>Sorry, you have been blocked</h1>", HTML, "security events"],
])("SDK and agent name themselves, and the setting behind %j", async (body, headers, setting) => {
  const { userAgents, callAll } = await blocking(body, headers);
  for (const message of await callAll()) {
    expect(message).toContain(setting);
    expect(message).not.toMatch(/sign-in|administrator/);
  }
  expect(userAgents).toEqual([OURS, OURS, OURS, OURS]);
});

test.each([
  ["error code: 1027", {}],
  ["<html><h1>Please check back later</h1><h3>Error 1027</h3>", HTML],
])("SDK and agent name the limit behind %j, and its end", async (body, headers) => {
  for (const message of await (await blocking(body, headers, 429)).callAll()) {
    expect(message).toMatch(/100,000 Worker requests.* until midnight UTC/);
    // A refusal would fail the launches that wait for their secrets.
    expect(message).not.toContain("REFUSED");
  }
  // Upgrades, DNS lookups and downloads use this text.
  expect(postErrorText({ code: "STATUS", status: 429, body })).toContain("until midnight UTC");
});

// Cloudflare does not document this error's status.
test.each([
  [500, "error code: 1103", {}],
  [403, "error code: 1103", {}],
  [402, "<html><h1><span>Error</span>\n<span>1103</span></h1>", HTML],
])(
  "SDK and agent name the spending limit behind %i %j, and retry",
  async (status, body, headers) => {
    const { master, callAll } = await blocking(body, headers, status);
    for (const message of await callAll()) {
      expect(message).toMatch(/spending limit for Workers.*Spend Management/);
      // The limit may end at any time, and an agent that pauses for long would count as absent.
      expect(message).not.toMatch(/REFUSED|waitMs/);
    }
    await expect(new Operator({ master }).whoami()).rejects.toMatchObject({ retryable: true });
  },
);

test.each([
  [200, "error code: 1103"],
  [403, "The role 'error code: 1010' is not yours."],
  [403, JSON.stringify({ message: '"error_code":1010' })],
  [403, "<html>Error 10100"],
  [400, "error code: 1010"],
])("%i %j is not blamed on Cloudflare", (status, body) => {
  expect(explainBlock({ status, mitigated: null, body })).toBeUndefined();
});

test("the SDK leaves the User-Agent to a browser, and to a caller that sets it", async () => {
  const { master, userAgents } = await blocking("");
  const headers = { "User-Agent": "mine/1" };
  await expect(new Operator({ master, headers }).whoami()).rejects.toThrow("403");
  vi.stubGlobal("navigator", { userAgent: "Mozilla/5.0" });
  onTestFinished(() => void vi.unstubAllGlobals());
  await expect(new Operator({ master }).whoami()).rejects.toThrow("403");
  expect(userAgents).toEqual(["mine/1", "node"]);
});

test("the installer and the examples send this release's User-Agent", () => {
  const examples = [
    "../../worker/sdk/cpp/include/rimrock/http.h",
    "../../worker/sdk/python/rimrock/_http.py",
    "curl/offers.sh",
  ];
  for (const path of examples)
    expect(readFileSync(`docs/examples/${path}`, "utf8"), path).toContain(OURS);
  expect(installScript({ controlPlane: "", digest: "" })).toContain(`user_agent=${OURS}\n`);
});
