/**
 * npm's `prepare`: makes dist/ where npm packs a clone of the repository, which is how it installs
 * a dependency from a git URL; `prepack` does not run there.
 *
 * It runs after `npm ci` in a checkout as well, where nothing needs dist/: the launchers bundle the
 * sources. npm sets `npm_package_resolved` to the folder only when packing it, and `npm pack` has
 * built already.
 */
import { existsSync, realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
const packed = process.env.npm_package_resolved;
const isPacked = packed !== undefined && existsSync(packed) && isRoot(packed);
if (isPacked && !existsSync(`${root}dist/rimrock.mjs`)) await import("./build.mjs");

function isRoot(folder) {
  return realpathSync(folder) === realpathSync(root);
}
