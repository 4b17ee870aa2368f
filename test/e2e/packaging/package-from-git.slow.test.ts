import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, test } from "vitest";
import { endEverything, newFolder, startProcess, succeed } from "../harness.ts";
import { repository, serve, useRegistry } from "./package-steps.ts";

afterEach(endEverything);
useRegistry();

// npm versions prepare a git dependency differently. Any version but the machine's has to be
// installed first, which is slow.
test.each(process.env.RIMROCK_EVERY_NPM === "1" ? ["npm", "npm@10", "npm@11"] : ["npm"])(
  "installed by %s from a git URL: start and run",
  async (npm) => {
    const folder = newFolder();
    writeFileSync(join(folder, "package.json"), "{}");
    const args = ["install", `git+file://${repository()}`];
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
