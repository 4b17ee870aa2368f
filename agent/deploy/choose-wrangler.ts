/**
 * Current releases of wrangler need a newer Node than Rimrock does, so the checkout cannot depend
 * on one. current-wrangler/ pins it, and the first deployment that can run it installs it.
 */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { fail } from "../cli/toolkit/command.ts";

const PINNED = "agent/deploy/current-wrangler";
/** `npm run` passes its own flags on as variables, which these override. */
const NPM_FLAGS = ["--include=optional", "--no-dry-run", "--no-global", "--package-lock"];
/** npm succeeds even if it could not download these programs, because they are optional. */
const TRIAL = 'require("workerd"); require("esbuild").transformSync("")';

/**
 * By default, the current wrangler lets a busy object keep its old code and secrets for five
 * minutes, but the steps after the upload rely on the new ones. The older one lacks this flag.
 */
const UPDATE_AT_ONCE = "--durable-objects-code-update-mode=immediate";

export interface Program {
  /** The main module. */
  readonly path: string;
  readonly deployFlags: readonly string[];
}

/** Says which wrangler it has chosen, and installs it if necessary. */
export function chooseWrangler(
  say: (text: string) => void,
  { root = ".", node = process.versions.node } = {},
): Program {
  const lock = readFileSync(join(root, PINNED, "package-lock.json"), "utf8");
  const { engines, dependencies } = JSON.parse(lock).packages[""];
  const oldestNode = engines.node.replace(">=", "");
  if (node.localeCompare(oldestNode, "en", { numeric: true }) < 0) {
    const require = createRequire(resolve(root, "package.json"));
    say(
      `Using wrangler ${require("wrangler/package.json").version}, because Node ${node} is too old for the current one. ` +
        `With Node ${oldestNode} or newer, this command uses wrangler ${dependencies.wrangler}.`,
    );
    return { path: require.resolve("wrangler"), deployFlags: [] };
  }
  const digest = createHash("sha256").update(lock).digest("hex").slice(0, 16);
  const folder = resolve(root, `node_modules/.cache/rimrock-wrangler-${digest}`);
  const isInstalled = existsSync(folder);
  say(`Using wrangler ${dependencies.wrangler}${isInstalled ? "" : ", after installing it"}.`);
  if (!isInstalled) install({ source: join(root, PINNED), folder });
  const path = createRequire(join(folder, "package.json")).resolve("wrangler");
  return { path, deployFlags: [UPDATE_AT_ONCE] };
}

/** `folder` appears only when it is complete. */
function install({ source, folder }: { readonly source: string; readonly folder: string }): void {
  mkdirSync(dirname(folder), { recursive: true });
  const partial = mkdtempSync(`${folder}-partial-`);
  const run = (program: string, args: readonly string[]): void => {
    const { status, error } = spawnSync(program, args, {
      cwd: partial,
      stdio: ["ignore", 2, 2],
      // `npm run` passes this setting on, but npm accepts the variable only in global installs.
      env: { ...process.env, npm_config_allow_scripts: undefined },
    });
    if (status === 0) return;
    fail(
      `Installing wrangler failed: ${error?.message ?? "see above"}. Nothing was deployed.\n` +
        "Check that npm can reach its registry, and run this again.",
    );
  };
  try {
    cpSync(source, partial, { recursive: true });
    run("npm", ["ci", "--ignore-scripts", "--no-audit", `--prefix=${partial}`, ...NPM_FLAGS]);
    run(process.execPath, ["--eval", TRIAL]);
    renameSync(partial, folder);
  } catch (error) {
    // A concurrent run may have finished first.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}
