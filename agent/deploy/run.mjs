/** `npm run deploy`: bundles and runs main.ts. Plain JavaScript: Node 20 runs no TypeScript. */
import { spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { requireNode } from "../bin/launch.cjs";
import { buildFacts } from "../dev/build-facts.mjs";

requireNode("npm run deploy");
const root = fileURLToPath(new URL("../..", import.meta.url));
process.chdir(root);

if (!existsSync("node_modules/wrangler")) {
  process.stderr.write("Installing the dependencies first: npm ci\n");
  const { status } = spawnSync("npm", ["ci", "--include=dev", "--no-dry-run"], {
    stdio: "inherit",
  });
  if (status !== 0) process.exit(1);
}

const { build, stop } = await import("esbuild");
const outfile = `${root}node_modules/.cache/rimrock-deploy-${process.pid}.mjs`;
await build({
  entryPoints: ["agent/deploy/main.ts"],
  outfile,
  bundle: true,
  packages: "external",
  platform: "node",
  format: "esm",
  target: "node20",
  logLevel: "error",
});
await stop();
const { main } = await import(pathToFileURL(outfile).href).finally(() => rmSync(outfile));
process.exitCode = await main(buildFacts(root).gitSha);
