/**
 * Finds and runs one of the bundles, in this process. In a checkout they are made from the sources
 * (so that they are never older than these); in the npm package they are there already.
 *
 * It has to run on any Node that knows modules, if only to say which one is needed. It is CommonJS,
 * because Node's loader for ES modules takes a tenth of a command's time.
 */
const { existsSync } = require("node:fs");
const { join } = require("node:path");
const { pathToFileURL } = require("node:url");

/** What package.json's "engines" says. */
const NEEDED = [20, 19];
/** The commands that start a cluster, and so run the other bundles too. */
const STARTERS = ["start", "demo"];

/** `name`: of a file in dist/, without its ending. */
async function launch(name) {
  requireNode(name);
  // Node 21 to 22.2 lack it.
  if (!process.getBuiltinModule) process.getBuiltinModule = require;
  const bundler = join(__dirname, "../dev/bundle.mjs");
  let folder = join(__dirname, "../../dist");
  if (existsSync(bundler)) {
    try {
      const { bundleCommandIntoCache, bundleIntoCache } = await import(pathToFileURL(bundler).href);
      const runsOthers = name !== "rimrock" || process.argv.some((word) => STARTERS.includes(word));
      folder = await (runsOthers ? bundleIntoCache : bundleCommandIntoCache)();
    } catch (error) {
      // esbuild has printed what is wrong in which source.
      fail(`${name}: the sources cannot be bundled: ${error.message}`);
    }
  }
  if (name === "rimrock") require(join(folder, "rimrock.cjs"));
  else await import(pathToFileURL(join(folder, `${name}.mjs`)).href);
}

/** Ends the program `name` if this Node is too old. */
function requireNode(name) {
  const [major, minor] = process.versions.node.split(".").map(Number);
  if (major < NEEDED[0] || (major === NEEDED[0] && minor < NEEDED[1])) {
    fail(`${name} needs Node ${NEEDED.join(".")} or newer; this is Node ${process.versions.node}`);
  }
}

function fail(line) {
  process.stderr.write(`${line}\n`);
  process.exit(1);
}

module.exports = { launch, requireNode };
