/**
 * The entry of the `rimrock` command. It runs `quick.ts`, `slurm.ts` or `main.ts`, which are
 * bundled as scripts beside this file, because Node 20 has no code cache for modules.
 * Its own bundle is CommonJS, as the launcher is.
 */

import { readFileSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { crc32 } from "node:zlib";
import { cacheFolder, compileCached } from "../dev/code-cache.ts";
import { QUICK_WORDS, type QuickWord } from "./quick-words.ts";

const UNSETTLED_EXIT_CODE = 13;
const words = process.argv.slice(2);

if (words.join() !== "--help" || !printStoredHelp()) void runCommand();

async function runCommand(): Promise<void> {
  // A command exits with its own code. One that waits for nothing must fail, as an ES module does.
  process.exitCode = UNSETTLED_EXIT_CODE;
  const quickWord = QUICK_WORDS.find((word) => word === words[0]);
  if (quickWord !== undefined) await runScript(`quick-${quickWord}`);
  if (words.includes("slurm")) await runScript("slurm");
  await runScript("main");
}

/** The list of commands would load them all, so the build has stored it. It fits one write. */
function printStoredHelp(): boolean {
  try {
    return writeSync(1, readFileSync(join(__dirname, "help.txt"))) > 0;
  } catch {
    // The script waits for a slow reader, and reports other errors.
    return false;
  }
}

async function runScript(name: "main" | `quick-${QuickWord}` | "slurm"): Promise<void> {
  const path = join(__dirname, `rimrock-${name}.js`);
  const { script, isCached, save } = compileCached(path, join(cacheFolder(path), cacheName(path)));
  if (!isCached) {
    const { cachedDataVersionTag } = process.getBuiltinModule("node:v8");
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
    lazily(createRequire(__filename)),
    pathToFileURL(__filename).href,
    (url: string) => import(url),
  );
  await main();
}

/** Most commands import these modules of Node without using them. Each loads at its first use. */
function lazily(require: NodeJS.Require): (name: string) => unknown {
  return (name) =>
    /^node:(?:child_process|crypto|fs\/promises|os|readline)$/.test(name)
      ? new Proxy(
          {},
          {
            get: (_, key) => require(name)[key],
            ownKeys: () => Object.keys(require(name)),
          },
        )
      : require(name);
}

/** Each command has its own file, because the time to load one grows with the code in it. */
function cacheName(path: string): string {
  const [first = ""] = words;
  const isHelp = words.includes("--help") || words.includes("-h");
  const command = isHelp ? "help" : /^[a-z][a-z-]*$/.test(first) ? first : "other";
  return `${command}-${crc32(`${path} ${process.version}`).toString(16)}`;
}
