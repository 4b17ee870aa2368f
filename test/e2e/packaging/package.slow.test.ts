import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { dependencies } from "../../../package.json";
import { brokenLinks } from "../../support/links.ts";
import { strictControl } from "../cloudflare/strict.ts";
import { endEverything, newFolder, ROOT, startProcess, succeed } from "../harness.ts";
import { repository, serve, useRegistry } from "./package-steps.ts";
import { expectWorkingTestKit } from "./package-test-kit.ts";

afterEach(endEverything);
useRegistry();

/** npm ignores `overrides` in a dependency, so Miniflare's own workerd and ws are installed too. */
async function expectCurrentRuntime(installed: string): Promise<void> {
  const folder = newFolder();
  // Records the ws of each module that loads one.
  writeFileSync(
    join(folder, "watch.cjs"),
    `const Module = require("node:module");
     const load = Module._load;
     Module._load = (name, parent, ...rest) => {
       const loaded = load(name, parent, ...rest);
       if (name === "ws" && parent.filename.includes("/miniflare/"))
         require("node:fs").writeFileSync(
           "${folder}/ws",
           Object.values(Module._cache).find(({ exports }) => exports === loaded).path,
         );
       return loaded;
     };`,
  );
  const cli = [process.execPath, "--require", join(folder, "watch.cjs")];
  await serve([...cli, join(installed, "agent/bin/rimrock.mjs")], folder);
  const ws = join(readFileSync(join(folder, "ws"), "utf8"), "package.json");
  expect(JSON.parse(readFileSync(ws, "utf8")).version).toBe(dependencies.ws);
  const [wrapper] = readdirSync(folder, { recursive: true }).filter((name) =>
    name.endsWith("workerd.sh"),
  );
  const [workerd] = /(?<=^exec )\S+/m.exec(readFileSync(join(folder, wrapper), "utf8"));
  const { stdout } = spawnSync("sh", ["-c", `${workerd} --version`]);
  expect(String(stdout).replaceAll("-", "")).toContain(dependencies.workerd.split(".")[1]);
}

// A build, two installations and three clusters take five minutes beside other tests.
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
  await expectCurrentRuntime(installed);
  const pages = readdirSync(installed, { recursive: true, encoding: "utf8" }).filter(
    (path) => path.endsWith(".md") && !path.startsWith("node_modules/"),
  );
  expect(pages).toEqual(expect.arrayContaining(["README.md", "docs/tutorial.md"]));
  expect(brokenLinks(installed, pages)).toEqual([]);
  const read = (path) => readFileSync(join(installed, path), "utf8");
  const licenses = read("dist/THIRD-PARTY-LICENSES.txt");
  expect(await (await fetch(`${url}/ui/assets/licenses.txt`)).text()).toBe(licenses);
  expect(licenses).toContain(read("NOTICE"));
  for (const name of ["rimrock-agent.mjs", "rimrock-main.js", "worker.mjs"]) {
    const script = read(`dist/${name}`);
    const notices = name.includes("agent") ? script.slice(script.lastIndexOf("\n/*!\n")) : licenses;
    // The Worker has no comments that name its sources.
    const named =
      name === "worker.mjs"
        ? JSON.parse(read(`dist/${name}.map`))
            // Drizzle's own source maps point beside its package.
            .sources.map((path) => `// ${path.replace("modules/src/", "modules/drizzle-orm/")}`)
            .join("\n")
        : script;
    const libraries = named.match(
      /(?<=^\/\/ \S*node_modules\/)(?!\S*node_modules)(?:@[^/]+\/)?[^/]+/gm,
    );
    expect(libraries.filter((library) => !notices.includes(`\n${library} `))).toEqual([]);
    expect(notices).toContain("Permission is hereby granted");
  }
  const javaFiles = (root: string) => readdirSync(`${root}/worker/sdk/java`, { recursive: true });
  expect(javaFiles(installed).sort()).toEqual(javaFiles(ROOT).sort());
}, 900_000);

test("what npm runs after `npm ci` in a checkout builds nothing, and needs nothing built", async () => {
  const folder = repository();
  await succeed(startProcess("npm", ["run", "prepare"], { cwd: folder }));
  expect(existsSync(join(folder, "dist"))).toBe(false);
});
