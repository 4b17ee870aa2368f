/**
 * The entry of the `rimrock` command. It runs `main.ts`, which is bundled as a script beside this
 * file, because Node 20 has no code cache for modules.
 */
import { createRequire } from "node:module";
import { dirname, isAbsolute, join } from "node:path";
import { fileURLToPath } from "node:url";
import { crc32 } from "node:zlib";
import { compileCached } from "./code-cache.ts";

const path = fileURLToPath(new URL("rimrock-main.js", import.meta.url));
const { script, isCached, save } = compileCached(path, join(cacheFolder(), cacheName()));
if (!isCached) {
  const { cachedDataVersionTag } = await import("node:v8");
  const tag = cachedDataVersionTag();
  process.once("exit", (code) => {
    // Success shows that the first word is a command, and that most of its code has run. If the
    // command changed V8's flags, the next start would reject the cache.
    if (code === 0 && cachedDataVersionTag() === tag) save();
  });
}

// `dev/bundle.mjs` wraps the script in this function.
const load = script.runInThisContext();
const { main } = load(
  createRequire(import.meta.url),
  import.meta.url,
  (url: string) => import(url),
);
await main();

/** A checkout's caches are removed with its bundles. A package's folder may be read-only. */
function cacheFolder(): string {
  const { XDG_CACHE_HOME = "", HOME = "" } = process.env;
  const bundles = dirname(path);
  const user = isAbsolute(XDG_CACHE_HOME) ? XDG_CACHE_HOME : join(HOME, ".cache");
  const isCheckout = bundles.includes("/node_modules/.cache/rimrock/");
  return isCheckout || !isAbsolute(user) ? join(bundles, "code") : join(user, "rimrock", "code");
}

/** Each command has its own file, because the time to load one grows with the code in it. */
function cacheName(): string {
  const words = process.argv.slice(2);
  const [first = ""] = words;
  const isHelp = words.includes("--help") || words.includes("-h");
  const command = isHelp ? "help" : /^[a-z][a-z-]*$/.test(first) ? first : "other";
  return `${command}-${crc32(`${path} ${process.version}`).toString(16)}`;
}
