import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endEverything, newFolder, startProcess, succeed } from "../harness.ts";
import { repository, serve, useRegistry } from "./package-steps.ts";

afterEach(endEverything);
useRegistry();

// As in the README: npm 12 refuses git URLs without this flag.
const ALLOW_GIT = "--allow-git=root";

// npm versions prepare a git dependency differently. Any version but the machine's has to be
// installed first, which is slow.
test.each(process.env.RIMROCK_EVERY_NPM === "1" ? ["npm", "npm@10", "npm@11"] : ["npm"])(
  "installed by %s from a git URL: start and run",
  async (npm) => {
    const folder = newFolder();
    writeFileSync(join(folder, "package.json"), "{}");
    const args = ["install", ALLOW_GIT, `git+file://${repository()}`];
    await succeed(
      npm === "npm"
        ? startProcess(npm, args, { cwd: folder })
        : startProcess("npx", ["--yes", npm, ...args], { cwd: folder }),
    );
    await serve([join(folder, "node_modules/.bin/rimrock")], folder);
    // The package is installed twice, the first time to build it.
  },
  300_000,
);

async function npmGlobal(prefix, ...args) {
  await succeed(startProcess("npm", [...args, "--global", "--prefix", prefix], { cwd: prefix }));
}

test("installed globally from a git URL: upgrade, start, run and uninstall", async () => {
  const prefix = newFolder();
  const source = repository();
  const modules = join(prefix, "lib/node_modules");
  const rimrock = join(prefix, "bin/rimrock");
  await npmGlobal(prefix, "install", ALLOW_GIT, `git+file://${source}`);
  await serve([rimrock], newFolder());

  writeFileSync(join(source, "docs/new.md"), "");
  const git = (...args) => execFileSync("git", args, { cwd: source });
  git("add", "--all");
  git("-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--message", "Newer");
  await npmGlobal(prefix, "install", ALLOW_GIT, `git+file://${source}`);
  expect(existsSync(join(modules, "rimrock/docs/new.md"))).toBe(true);
  expect(existsSync(join(modules, "rimrock/node_modules/typescript"))).toBe(false);
  await serve([rimrock], newFolder());

  await npmGlobal(prefix, "uninstall", "rimrock");
  expect([...readdirSync(modules), ...readdirSync(join(prefix, "bin"))]).toEqual([]);
}, 600_000);

test("a checkout that is installed globally stays linked", async () => {
  const prefix = newFolder();
  const checkout = repository();
  await npmGlobal(prefix, "install", checkout);
  expect(realpathSync(join(prefix, "lib/node_modules/rimrock"))).toBe(realpathSync(checkout));
}, 60_000);
