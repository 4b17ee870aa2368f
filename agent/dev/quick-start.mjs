/** The parts of the build that keep the CLI from loading what most commands do not use. */
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Runs the CLI in `folder`, and keeps the output for `rimrock --help`. */
export function storeHelp(folder) {
  const env = { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH };
  const help = execFileSync(process.execPath, [join(folder, "rimrock.mjs"), "-h"], { env });
  writeFileSync(join(folder, "help.txt"), help);
  // Without a home, its code cache is there.
  rmSync(join(folder, "code"), { recursive: true, force: true });
}

/** `contents` gives the source that replaces an import, and can import the original. */
function replacing(name, filter, contents) {
  return {
    name,
    setup(build) {
      build.onResolve({ filter, namespace: "file" }, ({ path, resolveDir, kind }) =>
        kind === "import-statement" ? { path, namespace: name, pluginData: resolveDir } : undefined,
      );
      build.onLoad({ filter, namespace: name }, ({ path, pluginData }) => ({
        contents: contents(JSON.stringify(path)),
        resolveDir: pluginData,
      }));
    },
  };
}

/** An `import` of Node's module reads all its exports, and so loads the lazy ones too. */
export const DIRECT_BUILTINS = replacing(
  "direct",
  /^node:/,
  (path) => `module.exports = process.getBuiltinModule(${path});`,
);

/** Loading it creates an `Intl.Segmenter`, which takes an eighth of a command's time. */
export const LAZY_STRING_WIDTH = replacing(
  "lazy",
  /^string-width$/,
  (path) => `export default (...given) => require(${path}).default(...given);`,
);
