/** Uses `rimrock/testing` from the installed package, for `package.slow.test.ts`. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { ROOT, startProcess, succeed, textOf } from "../harness.ts";
import { blocksOf } from "../page.ts";

/** `folder`: where the package is installed. */
export async function expectWorkingTestKit(folder: string): Promise<void> {
  const node = (...args: string[]) =>
    succeed(startProcess(process.execPath, args, { cwd: folder, env: { NO_COLOR: "1" } }));
  const write = (name: string, text: string) => writeFileSync(join(folder, name), text);
  cpSync(join(ROOT, "test/e2e/packaging/package-user"), folder, { recursive: true });

  const tsc = (...args: string[]) =>
    node(join(ROOT, "node_modules/typescript/bin/tsc"), "--strict", "--target", "es2022", ...args);
  const nodeTypes = ["--types", "node", "--typeRoots", join(ROOT, "node_modules/@types")];
  await tsc("--module", "nodenext", "--lib", "es2022", ...nodeTypes, "cases.mts", "wrong.mts");
  await tsc("--module", "esnext", "--moduleResolution", "bundler", "--noEmit", "wrong.mts");

  const suite = `import { cases } from "./cases.mjs";
    for (const [name, run] of Object.entries(cases)) test(name, run);`;
  write("node.mjs", `import { test } from "node:test"; ${suite}`);
  write("guide.mjs", blocksOf("docs/guides/testing.md", "js").join(""));
  write("kit.test.mjs", suite);
  const vitest = join(ROOT, "node_modules/vitest/vitest.mjs");
  const [underNode, underVitest] = await Promise.all([
    node("--test", "--test-reporter=tap", "node.mjs", "guide.mjs"),
    node(vitest, "run", "--globals", "--testTimeout=120000", "kit.test.mjs"),
  ]);
  expect(underNode.out).toContain("# pass 5");
  expect(textOf(underVitest)).toMatch(/Tests +4 passed \(4\)/);

  // Node's permission model forbids processes, threads and reading any other package, such as
  // Miniflare. It does not cover sockets in every version, but each one is an async resource.
  write(
    "confined.mjs",
    `import { createHook } from "node:async_hooks";
     const seen = new Set();
     createHook({ init: (_id, type) => seen.add(type) }).enable();
     const { simulated } = await import("./cases.mjs");
     for (const run of Object.values(simulated)) await run();
     console.log([...seen].join("\\n"));`,
  );
  const isStable = process.allowedNodeEnvironmentFlags.has("--permission");
  const readable = ["confined.mjs", "cases.mjs", "package.json", "node_modules/rimrock/*"];
  const { out } = await node(
    isStable ? "--permission" : "--experimental-permission",
    ...readable.map((path) => `--allow-fs-read=${join(folder, path)}`),
    "confined.mjs",
  );
  expect(out).toContain("PROMISE");
  expect(
    out.filter((type) => /TCP|UDP|PIPESERVER|PIPECONNECT|PROCESS|DNS|ADDRINFO/.test(type)),
  ).toEqual([]);
}
