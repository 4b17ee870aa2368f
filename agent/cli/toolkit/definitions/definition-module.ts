/** Runs a TypeScript or JavaScript file for its default export. Node 20 cannot strip types. */

import { readFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { Plugin } from "esbuild";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { decodeText } from "../../../options/text-files.ts";
import { requireOptional } from "../../../system/optional-package.ts";

/** The bundle is a cached script, which cannot use `import()`, so `boot.ts` passes its own. */
declare const RIMROCK_IMPORT: ((url: string) => Promise<{ default?: unknown }>) | undefined;
const importModule =
  typeof RIMROCK_IMPORT === "undefined" ? (url: string) => import(url) : RIMROCK_IMPORT;

/** esbuild itself reads only UTF-8. */
const anyEncoding: Plugin = {
  name: "any-encoding",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.(?:[cm]?[jt]s|json)$/ }, async ({ path }) => ({
      contents: decodeText(await readFile(path)),
      loader: "default",
    })),
};

export async function runModule(path: string): Promise<Result<unknown, string>> {
  try {
    const code = await bundle(resolve(path));
    const module = await importModule(
      `data:text/javascript;base64,${Buffer.from(code).toString("base64")}`,
    );
    return module.default === undefined
      ? err('it has no default export; write: export default { id: "web", ... }')
      : ok(await module.default);
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause);
    return err(message.replace(/^Build failed with.*\n/, "").replace(/\n.*/s, ""));
  }
}

async function bundle(path: string): Promise<string> {
  const { build, stop } = requireOptional("esbuild", "a TypeScript or JavaScript definition");
  const meta = { url: pathToFileURL(path).href, filename: path, dirname: dirname(path) };
  const { outputFiles } = await build({
    entryPoints: [path],
    bundle: true,
    write: false,
    format: "esm",
    platform: "node",
    target: "node20",
    logLevel: "silent",
    plugins: [anyEncoding],
    define: { "import.meta": JSON.stringify(meta) },
    // CommonJS libraries load Node's modules with `require`.
    banner: {
      js: `const require = (await import("node:module")).createRequire(${JSON.stringify(path)});`,
    },
  }).finally(stop);
  return outputFiles.map(({ text }) => text).join("");
}
