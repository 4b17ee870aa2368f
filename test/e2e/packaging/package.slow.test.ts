import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { devDependencies, optionalDependencies } from "../../../package.json";
import { brokenLinks } from "../../support/links.ts";
import { strictControl } from "../cloudflare/strict.ts";
import { endEverything, newFolder, ROOT, startProcess, succeed, textOf } from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";
import { repository, serve, useRegistry } from "./package-steps.ts";
import { expectWorkingTestKit } from "./package-test-kit.ts";

afterEach(endEverything);
useRegistry();

/** npm ignores `overrides` in a dependency, so Miniflare would bring an older workerd and ws. */
async function expectCurrentRuntime(installed: string): Promise<void> {
  const folder = newFolder();
  await serve([process.execPath, join(installed, "agent/bin/rimrock.mjs")], folder);
  const miniflare = readFileSync(join(installed, "dist/miniflare/index.cjs"), "utf8");
  expect(miniflare.includes('require("ws")'), "it loads another ws than it bundles").toBe(false);
  const licenses = readFileSync(join(installed, "dist/THIRD-PARTY-LICENSES.txt"), "utf8");
  expect(licenses.match(/^(?:ws|miniflare) \S+/gm)).toEqual(
    ["ws", "miniflare"].map((name) => `${name} ${devDependencies[name]}`),
  );
  const [wrapper] = readdirSync(folder, { recursive: true }).filter((name) =>
    name.endsWith("workerd.sh"),
  );
  const [workerd] = /(?<=^exec )\S+/m.exec(readFileSync(join(folder, wrapper), "utf8"));
  const { stdout } = spawnSync("sh", ["-c", `${workerd} --version`]);
  expect(String(stdout).replaceAll("-", "")).toContain(optionalDependencies.workerd.split(".")[1]);
}

/** Returns the name of the file, and the build's folder. */
async function packInto(folder: string): Promise<{ tarball: string; dist: string }> {
  // In a copy: packing rebuilds dist/, which the test of `wrangler dev` may be building too.
  const cwd = repository();
  symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
  await succeed(startProcess("npm", ["pack", "--pack-destination", folder], { cwd }));
  return { tarball: readdirSync(folder)[0] ?? "", dist: join(cwd, "dist") };
}

function installedMb(cwd: string): number {
  return Number.parseInt(
    execFileSync("du", ["-sm", "node_modules"], { cwd, encoding: "utf8" }),
    10,
  );
}

// A build, two installations and three clusters take five minutes beside other tests.
test("the npm package, in an empty folder: start, run, the SDK, the test kit, the strict mode and the docs' links", async () => {
  const folder = newFolder();
  const { tarball, dist } = await packInto(folder);
  const url = await serve(["npx", "--yes", `./${tarball}`], folder);

  await succeed(startProcess("npm", ["install", "--no-save", `./${tarball}`], { cwd: folder }));
  expect(installedMb(folder)).toBeLessThanOrEqual(200);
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
  const workers = readdirSync(join(installed, "dist"), {
    recursive: true,
    encoding: "utf8",
  }).filter(
    (path) => path.endsWith(".worker.js") && read(`dist/${path}`).includes("node_modules/"),
  );
  expect(workers).toContain("miniflare/workers/core/entry.worker.js");
  for (const name of ["rimrock-agent.mjs", "rimrock-main.js", "worker.mjs", ...workers]) {
    const script = read(`dist/${name}`);
    const notices = name.includes("agent") ? script.slice(script.lastIndexOf("\n/*!\n")) : licenses;
    // The Worker has no comments that name its sources.
    const named =
      name === "worker.mjs"
        ? JSON.parse(readFileSync(join(dist, `${name}.map`), "utf8"))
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

test("without its optional packages, the package is small, and says how to get what is missing", async () => {
  const cwd = newFolder();
  const succeedWith = (program: string, ...args: string[]) =>
    succeed(startProcess(program, args, { cwd }));
  const { tarball } = await packInto(cwd);
  writeFileSync(join(cwd, "package.json"), "{}");
  await succeedWith("npm", "install", "--omit=optional", `./${tarball}`);
  expect(installedMb(cwd)).toBeLessThanOrEqual(40);
  const imports = ["sdk", "compose", "testing"].map((name) => `import "rimrock/${name}";`);
  await succeedWith(process.execPath, "--input-type=module", "--eval", imports.join(""));

  const cli = join(cwd, "node_modules/.bin/rimrock");
  writeFileSync(
    join(cwd, "web.ts"),
    'export default { kind: "service", name: "web", command: "sleep 9" };',
  );
  writeFileSync(join(cwd, "web.yaml"), "{ kind: service, name: web, command: sleep 9 }");
  const { url } = await createClusterWithAgent();
  const plan = (file: string) => ["apply", "--dry-run", "--master", url, "-f", file];
  await succeedWith(cli, ...plan("web.yaml"));
  for (const [line, missing] of [
    [["start", "--port", "0"], "workerd"],
    [["demo"], "workerd"],
    [plan("web.ts"), "esbuild"],
  ]) {
    const refused = startProcess(cli, line, { cwd });
    expect(await refused.ended, textOf(refused)).toBe(1);
    expect(textOf(refused)).toContain(
      `needs the optional package ${missing}, which is missing: run "npm install --include=optional"`,
    );
  }
  expect(existsSync(join(cwd, ".rimrock"))).toBe(false);

  await succeedWith("npm", "install", "--include=optional");
  await succeedWith(cli, ...plan("web.ts"));
  await serve([cli], cwd);
}, 600_000);

test("what npm runs after `npm ci` in a checkout builds nothing, and needs nothing built", async () => {
  const folder = repository();
  await succeed(startProcess("npm", ["run", "prepare"], { cwd: folder }));
  expect(existsSync(join(folder, "dist"))).toBe(false);
});
