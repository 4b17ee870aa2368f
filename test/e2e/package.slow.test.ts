/** The package, installed outside the checkout. Needs the npm registry. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { brokenLinks } from "../support/links.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "./harness.ts";
import { expectWorkingTestKit } from "./package-test-kit.ts";
import { strictControl } from "./strict.ts";

afterEach(endEverything);

process.env.NODE_EXTRA_CA_CERTS = process.env.REGISTRY_CA_CERTS;
// `npm ci` has filled the cache.
process.env.npm_config_prefer_offline = "true";

/** Starts a cluster with `command`, runs a task on it, and returns its URL. */
async function serve(
  command: readonly string[],
  folder: string,
  ...flags: string[]
): Promise<string> {
  const [program = "", ...before] = command;
  const call = (...args: string[]): TestProcess =>
    startProcess(program, [...before, ...args], { cwd: folder });
  const started = call("start", "--port", "0", "--agents", "1", ...flags);
  const url = await until(() => /runs at (http:\S+),/.exec(textOf(started))?.[1], {
    what: () => `the installed cluster is up:\n${textOf(started)}`,
    // npx may have to install the package and workerd first.
    withinMs: 90_000,
    unless: () => started.child.exitCode !== null,
  });
  const run = call(
    ...["run", "--master", url, "--cpus", "0.1", "--mem", "32"],
    ...["--", "sh", "-c", "echo hi from a package; exit 3"],
  );
  expect(await run.ended, textOf(run)).toBe(3);
  expect(run.out).toContain("hi from a package");
  expect(existsSync(join(folder, ".rimrock"))).toBe(true);
  return url;
}

test("the npm package, in an empty folder: start, run, the SDK, the test kit, the strict mode and the docs' links", async () => {
  const folder = newFolder();
  // In a copy: packing rebuilds dist/, which the test of `wrangler dev` may be building too.
  const cwd = repository();
  symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
  await succeed(startProcess("npm", ["pack", "--pack-destination", folder], { cwd }));
  const [tarball = ""] = readdirSync(folder);
  const url = await serve(["npx", "--yes", `./${tarball}`], folder);

  await succeed(startProcess("npm", ["install", "--no-save", `./${tarball}`], { cwd: folder }));
  writeFileSync(
    join(folder, "framework.mjs"),
    `import { Scheduler } from "rimrock/sdk";
     const framework = { user: "", name: "packed" };
     const scheduler = new Scheduler({ master: ${JSON.stringify(url)}, framework });
     for await (const event of scheduler.subscribe()) {
       console.log(event.type);
       if (event.type === "SUBSCRIBED") await scheduler.teardown();
     }
     process.exit();`,
  );
  const framework = startProcess(process.execPath, ["framework.mjs"], { cwd: folder });
  await succeed(framework);
  expect(framework.out[0]).toBe("SUBSCRIBED");
  await expectWorkingTestKit(folder);

  const strictUrl = await serve(
    [join(folder, "node_modules/.bin/rimrock")],
    newFolder(),
    "--strict",
  );
  expect((await strictControl(strictUrl)).meter.calls["master>relay.fromMaster"]).toBeGreaterThan(
    0,
  );

  const installed = join(folder, "node_modules/rimrock");
  const pages = readdirSync(installed, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith(".md") && !path.startsWith("node_modules/"),
  );
  expect(pages).toEqual(expect.arrayContaining(["README.md", "docs/tutorial.md"]));
  expect(brokenLinks(installed, pages)).toEqual([]);
  const javaFiles = (root: string) => readdirSync(`${root}/worker/sdk/java`, { recursive: true });
  expect(javaFiles(installed).sort()).toEqual(javaFiles(ROOT).sort());
});

/** The sources as they are now, committed to a repository of their own. */
function repository(): string {
  const folder = newFolder();
  const git = (cwd: string, ...args: readonly string[]): string =>
    execFileSync("git", ["-c", "user.name=test", "-c", "user.email=test@localhost", ...args], {
      cwd,
      encoding: "utf8",
    });
  const files = git(ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard");
  for (const file of files.split("\0")) {
    if (file !== "" && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(folder, file));
  }
  git(folder, "init", "--quiet");
  git(folder, "add", "--all");
  git(folder, "commit", "--quiet", "--message", "As it is");
  return folder;
}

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

test("what npm runs after `npm ci` in a checkout builds nothing, and needs nothing built", async () => {
  const folder = repository();
  await succeed(startProcess("npm", ["run", "prepare"], { cwd: folder }));
  expect(existsSync(join(folder, "dist"))).toBe(false);
});
