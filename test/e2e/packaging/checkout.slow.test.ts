import { cpSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
} from "../harness.ts";

afterEach(endEverything);

test("npx finds both commands in the checkout, without a network or its cache", async () => {
  const env = { npm_config_cache: newFolder(), npm_config_offline: "true" };
  const version = await succeed(startProcess("npx", ["rimrock", "version"], { env }));
  expect(textOf(version)).toMatch(/\d+\.\d+\.\d+/);
  const agent = await succeed(startProcess("npx", ["rimrock-agent", "--help"], { env }));
  expect(textOf(agent)).toContain("--master");
});

test("on an old Node, the error names the required version", async () => {
  const folder = newFolder();
  const script = join(folder, "old.mjs");
  writeFileSync(
    script,
    `Object.defineProperty(process, "versions", { value: { node: "18.20.4" } });
     await import(${JSON.stringify(join(ROOT, "agent/bin/rimrock.mjs"))});`,
  );
  const refused = startProcess(process.execPath, [script, "version"]);
  expect(await refused.ended).toBe(1);
  expect(textOf(refused)).toBe("rimrock needs Node 20.19 or newer; this is Node 18.20.4");
});

test("nothing is bundled while no source has changed", async () => {
  // Every build writes it anew.
  const list = join(ROOT, "node_modules/.cache/rimrock/sources.json");
  const run = (): Promise<TestProcess> =>
    succeed(startProcess(process.execPath, [join(ROOT, "agent/bin/rimrock.mjs"), "help"]));
  await run();
  const builtMs = statSync(list).mtimeMs;
  await run();
  expect(statSync(list).mtimeMs).toBe(builtMs);
});

test("a command notices a change to its own sources, and `start` to the control plane's", async () => {
  const root = newFolder();
  for (const name of [
    "agent",
    "worker",
    "migrations",
    "docs/schemas",
    "package.json",
    "LICENSE",
    "NOTICE",
    "tsconfig.json",
  ])
    cpSync(join(ROOT, name), join(root, name), { recursive: true });
  mkdirSync(join(root, "node_modules"));
  for (const name of readdirSync(join(ROOT, "node_modules")).filter((it) => !it.startsWith(".")))
    symlinkSync(join(ROOT, "node_modules", name), join(root, "node_modules", name));
  await succeed(rimrock(["help"], { root }));
  const expectError = async (args: readonly string[], source: string): Promise<void> => {
    const refused = rimrock(args, { root });
    expect(await refused.ended).toBe(1);
    expect(textOf(refused)).toContain(source);
  };
  writeFileSync(join(root, "worker/index.ts"), "(");
  await succeed(rimrock(["help"], { root }));
  await expectError(["start", "--help"], "worker/index.ts");
  cpSync(join(ROOT, "worker/index.ts"), join(root, "worker/index.ts"));
  writeFileSync(join(root, "agent/cli/commands/help.ts"), "(");
  await expectError(["help"], "commands/help.ts");
});

test("commands that start together leave a code cache, which the next one uses", async () => {
  // Outside a checkout's own cache folder, the bundles behave as a package's do.
  const installed = newFolder();
  const bundles = await bundleIntoCache();
  for (const name of ["rimrock.cjs", "rimrock-main.js"])
    cpSync(join(bundles, name), join(installed, name));
  const env = { XDG_CACHE_HOME: newFolder() };
  const run = (): Promise<TestProcess> =>
    succeed(startProcess(process.execPath, [join(installed, "rimrock.cjs"), "help"], { env }));
  const [first] = await Promise.all([run(), run(), run()]);
  const folder = join(env.XDG_CACHE_HOME, "rimrock/code");
  const files = () => readdirSync(folder).map((name) => statSync(join(folder, name)).ino);
  const written = files();
  expect(written).toHaveLength(1);
  expect(textOf(await run())).toBe(textOf(first));
  expect(files()).toEqual(written);
  expect(readdirSync(installed)).toHaveLength(2);
});
