/**
 * npm's `prepare`: makes dist/ where npm packs a clone of the repository, which is how it installs
 * a dependency from a git URL; `prepack` does not run there.
 *
 * It runs after `npm ci` in a checkout as well, where nothing needs dist/: the launchers bundle the
 * sources. npm sets `npm_package_resolved` to the folder only when packing it, and `npm pack` has
 * built already.
 *
 * Before packing, npm runs `npm install` in the clone. In a global install that command inherits
 * `--global`, so it installs no dependencies, and links the clone into the global folder instead.
 * This script runs during both steps, and repairs that.
 */
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
const { env } = process;
const isGlobal = env.npm_config_global === "true" || env.npm_config_location === "global";
const isTemporaryClone = root.includes("/_cacache/tmp/git-clone");

if (isGlobal && isTemporaryClone) {
  const modules = join(env.npm_config_global_prefix, "lib/node_modules");
  const installed = join(modules, "rimrock");
  if (isRoot(installed)) undoLink(modules, installed);
  else if (isRoot(env.npm_package_resolved)) await buildForGlobalInstall(installed);
} else if (isRoot(env.npm_package_resolved) && !existsSync(`${root}dist/rimrock.cjs`)) {
  await import("./build.mjs");
}

/** Puts back the folder that npm moved aside for its link: it is still unpacking into it. */
function undoLink(modules, installed) {
  rmSync(installed);
  const moved = readdirSync(modules).find((name) => /^\.rimrock-\w{8}$/.test(name));
  if (moved !== undefined) renameSync(join(modules, moved), installed);
}

async function buildForGlobalInstall(installed) {
  npm(root, "ci", "--include=dev", "--include=optional");
  await import("./build.mjs");
  // Unless npm is about to unpack us there, we are a dependency of another global package.
  if (existsSync(installed) && !existsSync(join(installed, "package.json")))
    restoreDependencies(installed);
}

/**
 * Linking has deleted the dependencies that an upgrade keeps, and any file unpacked meanwhile.
 * npm expects them as in any installed package, where our lock file and overrides do not apply.
 */
function restoreDependencies(installed) {
  const { dependencies, optionalDependencies } = JSON.parse(readFileSync(`${root}package.json`));
  const folder = `${root}node_modules/.cache/dependencies`;
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, "package.json"),
    JSON.stringify({ dependencies, optionalDependencies }),
  );
  npm(folder, "install", "--no-bin-links");
  cpSync(join(folder, "node_modules"), join(installed, "node_modules"), { recursive: true });
}

function npm(cwd, ...args) {
  const flags = ["--global=false", "--location=project", "--ignore-scripts", "--no-audit"];
  execFileSync(process.execPath, [env.npm_execpath, ...args, ...flags, `--prefix=${cwd}`], {
    cwd,
    stdio: "inherit",
    // npm accepts `--allow-scripts` only in global installs.
    env: { ...env, npm_config_allow_scripts: undefined },
  });
}

function isRoot(folder) {
  return folder !== undefined && existsSync(folder) && realpathSync(folder) === realpathSync(root);
}
