/**
 * Puts Miniflare beside the other bundles. As a dependency, it would install a second workerd and
 * an old `ws`, because npm applies our `overrides` only in a checkout.
 */
import { cpSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

/** Miniflare's package has no license texts, neither its own nor those of what it bundles. */
export const MINIFLARE_NOTICES = "agent/dev/miniflare-notices.txt";
/** What Miniflare reads by path, for the settings in `control-plane.ts`. */
const WORKER_SCRIPTS = [
  "cache/cache-entry-noop",
  "core/entry",
  "core/strip-cf-connecting-ip",
  "email/email",
  "r2/bucket",
  "shared/index",
  "shared/object-entry",
  "shared/zod",
  "workflows/wrapped-binding",
];
/** Miniflare's script is a bundle itself, in which a comment names the source of each part. */
const PART_START = /^(?=\/\/ (?:\.\.|src|embed-worker:)\/\S+$)/m;
const LIBRARY_PART = /^\/\/ \S*\/node_modules\/((?:@[^/]+\/)?[^/]+)\/\S+\n/;
/** The progress bar for downloading a browser, which calls a removed library as it loads. */
const SPINNER_PART = "// ../cli/dist/interactive.mjs\n";
/**
 * The new size of the buffer for workerd's configuration. Unless it doubles, Miniflare copies the
 * Worker's whole bundle for every 4 kB that follow it.
 */
const GROWN_BUFFER = "srcBuffer.byteLength + minSize";
const SOURCE_MAP_LINK = /^\/\/# sourceMappingURL=.*/m;

/** `options`: esbuild's, for CommonJS on Node. Returns the result of the build. */
export async function bundleMiniflare(build, { outdir, ...options }) {
  const main = createRequire(import.meta.url).resolve("miniflare");
  const folder = join(outdir, "miniflare");
  for (const path of WORKER_SCRIPTS.map((name) => `workers/${name}.worker.js`))
    cpSync(join(dirname(main), path), join(folder, path));
  const notices = readFileSync(join(options.absWorkingDir, MINIFLARE_NOTICES), "utf8");
  const parts = readFileSync(main, "utf8").split(PART_START);
  const used = parts.filter((part) => isUsed(part, notices)).join("");
  if (!used.includes(GROWN_BUFFER)) throw new Error(`Miniflare no longer has "${GROWN_BUFFER}"`);
  const contents = used.replace(GROWN_BUFFER, `2 * ${GROWN_BUFFER}`).replace(SOURCE_MAP_LINK, "");
  return await build({
    ...options,
    stdin: { contents, resolveDir: dirname(main) },
    outfile: join(folder, "index.cjs"),
    // Only error pages and the binding for images, which we do not use, load the last three.
    external: ["workerd", "@cspotcode/source-map-support", "youch", "sharp"],
    // undici's cookies, which we do not use, would load Node's own copy of undici.
    define: { "globalThis.Headers": "undefined" },
    minifyWhitespace: true,
    lineLimit: 200,
  });
}

/** Only libraries with a notice stay. The others download a browser, or watch files. */
function isUsed(part, notices) {
  const library = LIBRARY_PART.exec(part)?.[1];
  return library ? notices.includes(`\n${library} `) : !part.startsWith(SPINNER_PART);
}
