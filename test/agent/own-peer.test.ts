/** The routes of an agent that has no tunnel yet, in a network namespace of its own. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { TEXT_LOADERS } from "../../agent/dev/text-loaders.mjs";
import { requirement } from "../support/require.ts";

const needs = requirement("wireguard");
const ROUTER = `
import { execSync } from "node:child_process";
import { OwnPeer } from "../../agent/private-network/own-peer.ts";
let push;
const endpoints = { peers: [], follow() {}, onChange: (it) => (push = it) };
const facts = { hostname: "a", range: "10.238.0.0/15", endpoint: "10.0.0.1:51837", isRouter: true };
const peer = new OwnPeer({ facts, endpoints, volunteers: true, folder: process.argv[2], log() {} });
const routes = () => String(execSync("ip route show table all")).trim();
peer.members = [];
const idle = await peer.update().then(routes);
endpoints.peers = [{ ...facts, hostname: "b", subnet: "10.238.0.0/24" }];
push();
console.log(JSON.stringify([idle, await peer.update().then(routes), await peer.leave().then(routes)]));`;

test.skipIf(needs.missing)(needs.title("a router that cannot report sends no plain text"), () => {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-peer-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const outfile = join(folder, "router.mjs");
  const stdin = { contents: ROUTER, resolveDir: import.meta.dirname };
  buildSync({
    stdin,
    outfile,
    bundle: true,
    loader: TEXT_LOADERS,
    platform: "node",
    format: "esm",
  });
  const argv = ["--net", process.execPath, outfile, folder];
  const routes = JSON.parse(execFileSync("unshare", argv, { encoding: "utf8" }));
  expect(routes).toEqual(["", "blackhole 10.238.0.0/16 metric 9999", ""]);
});
