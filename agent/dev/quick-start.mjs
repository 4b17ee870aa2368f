/** The parts of the build that keep the CLI from loading what most commands do not use. */
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

/** Runs the CLI in `folder`, and keeps the output for `rimrock --help`. */
export function storeHelp(folder) {
  const env = { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH };
  const help = execFileSync(process.execPath, [join(folder, "rimrock.cjs"), "-h"], { env });
  writeFileSync(join(folder, "help.txt"), help);
  // Without a home, its code cache is there.
  rmSync(join(folder, "code"), { recursive: true, force: true });
}

/** Builds a script for each quick word, without the other words' commands. */
export function bundleQuickScripts(build, options) {
  // Node 20 cannot import TypeScript.
  const source = readFileSync(join(options.absWorkingDir, "agent/cli/quick-words.ts"), "utf8");
  const words = JSON.parse(/QUICK_WORDS = (\[.*\])/.exec(source)[1]);
  const builds = words.map((word) => {
    const setup = ({ onResolve }) =>
      onResolve({ filter: /^\.\/commands\// }, ({ importer, path }) =>
        importer.endsWith("quick-commands.ts") && basename(path, ".ts") !== word
          ? { path, external: true }
          : undefined,
      );
    const entryPoints = { [`rimrock-quick-${word}`]: "agent/cli/quick.ts" };
    return build({ ...options, entryPoints, plugins: [...options.plugins, { name: word, setup }] });
  });
  return Promise.all(builds);
}

/** Loading it is slow: it creates an `Intl.Segmenter`, and compiles a pattern of all emoji. */
export const LAZY_STRING_WIDTH = {
  name: "lazy",
  setup(build) {
    const filter = /^string-width$/;
    build.onResolve({ filter, namespace: "file" }, ({ path, resolveDir, kind }) =>
      kind === "import-statement" ? { path, namespace: "lazy", pluginData: resolveDir } : undefined,
    );
    build.onLoad({ filter, namespace: "lazy" }, ({ pluginData }) => ({
      contents: 'export default (...given) => require("string-width").default(...given);',
      resolveDir: pluginData,
    }));
  },
};
