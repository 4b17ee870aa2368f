/** With a stand-in for npm; test/e2e/cloudflare/wrangler.slow.test.ts runs the real one. */
import { appendFileSync, cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { chooseWrangler } from "../../../agent/deploy/choose-wrangler.ts";

const PINNED = "agent/deploy/current-wrangler";
const installs = (...names: string[]) =>
  `for name in ${names.join(" ")}; do mkdir -p node_modules/$name
  echo 'exports.transformSync = () => {}' >node_modules/$name/index.js; done`;
const COMPLETE = installs("wrangler", "workerd", "esbuild");

function newCheckout() {
  const root = mkdtempSync(join(tmpdir(), "rimrock-test-"));
  cpSync(PINNED, join(root, PINNED), { recursive: true });
  vi.stubEnv("PATH", `${root}:${process.env.PATH}`);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  const choose = (npm: string, node = "22.19.0") => {
    writeFileSync(join(root, "npm"), `#!/bin/sh\n${npm}\n`, { mode: 0o755 });
    return chooseWrangler(() => {}, { root, node }).path;
  };
  return { root, choose };
}

test.each(["20.19.0", "22.9.0", "22.18.9"])("Node %s uses the checkout's wrangler", (node) => {
  const say = vi.fn();
  expect(chooseWrangler(say, { node }).path).not.toContain("rimrock-wrangler");
  expect(say.mock.calls.join()).toMatch(`4.86.0, because Node ${node} is too old`);
  expect(say.mock.calls.join()).toMatch("With Node 22.19 or newer");
});

test("the current wrangler is installed once for each lock file", () => {
  const { root, choose } = newCheckout();
  const first = choose(COMPLETE);
  expect(first).toContain("node_modules/.cache/rimrock-wrangler-");
  expect(choose("exit 1", "100.0.0")).toBe(first);
  appendFileSync(join(root, PINNED, "package-lock.json"), "\n");
  expect(choose(COMPLETE)).not.toBe(first);
});

test("npm does not get the user's allow-scripts as a variable, which it would reject", () => {
  const { choose } = newCheckout();
  vi.stubEnv("npm_config_allow_scripts", "esbuild");
  expect(choose(`[ -z "$npm_config_allow_scripts" ] || exit 1; ${COMPLETE}`)).toContain("wrangler");
});

test.each([
  ["fails", `${COMPLETE}; exit 1`],
  ["is killed", `${COMPLETE}; kill -KILL $$`],
  ["omits a program", `${COMPLETE}; echo 'process.exit(1)' >node_modules/workerd/index.js`],
])("an installation that %s is an error, and leaves nothing", (_, npm) => {
  const { root, choose } = newCheckout();
  expect(() => choose(npm)).toThrow("Installing wrangler failed");
  expect(readdirSync(join(root, "node_modules/.cache"))).toEqual([]);
  expect(choose(COMPLETE)).toContain("rimrock-wrangler-");
});

test("a run uses the installation that a concurrent run has finished first", () => {
  const { root, choose } = newCheckout();
  expect(choose(`${COMPLETE}; cp -R "$PWD" "\${PWD%-partial-*}"`)).toContain("rimrock-wrangler-");
  expect(readdirSync(join(root, "node_modules/.cache"))).toHaveLength(1);
});
