/**
 * Bundles the sources of a checkout: TypeScript does not run on Node 20, workerd wants one file.
 *
 * `bundleIntoCache` is what the launchers call. A bundle lies in a folder named after the sizes and
 * times of all its sources, so that a process that still runs from an older one keeps its files.
 * When nothing changed, neither a source nor esbuild is loaded.
 *
 * Plain JavaScript, because it has to run before anything is bundled.
 */
import { createRequire } from "node:module";

// Every command runs this file, and `import` would also load these modules' lazy parts.
const builtIn = createRequire(import.meta.url);
const {
  accessSync,
  constants,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} = builtIn("node:fs");
const { basename, dirname, join, relative } = builtIn("node:path");
const { fileURLToPath } = builtIn("node:url");

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const CACHE = join(ROOT, "node_modules", ".cache", "rimrock");
const SOURCE_LIST = join(CACHE, "sources.json");
const COMMAND_LIST = join(CACHE, "command.json");
const KEEP_MS = 7 * 24 * 3_600_000;

const BUNDLE = {
  absWorkingDir: ROOT,
  outExtension: { ".js": ".mjs" },
  bundle: true,
  format: "esm",
  logLevel: "error",
};
/** Output name → entry. All lie side by side: each finds the others next to its own file. */
const COMMAND_ENTRIES = { rimrock: "agent/cli/boot.ts" };
const COMMONJS = { format: "cjs", outExtension: { ".js": ".cjs" }, banner: {} };
/** A script whose value is a function, which `boot.ts` compiles with a code cache and calls. */
const COMMAND_SCRIPT = {
  outExtension: {},
  format: "cjs",
  // Turns `import()` into `require`. Bundled modules still run only when they are imported.
  supported: { "dynamic-import": false },
  banner: {
    js: '(function (require, RIMROCK_URL, RIMROCK_IMPORT) {"use strict"; const module = {};',
  },
  footer: { js: "return module.exports; })" },
};
const MAIN_ENTRIES = { "rimrock-main": "agent/cli/main.ts" };
/** Every command reads and checks its whole script. Names stay, for stack traces. */
const MINIFIED = { minifyWhitespace: true, minifySyntax: true, lineLimit: 200 };
const SLURM_ENTRIES = { "rimrock-slurm": "agent/cli/slurm.ts" };
/** `boot.ts` gives every line that needs this module to the script for Slurm. */
const SLURM_TOOLS = "./agent/cli/commands/slurm/tools.ts";
const NODE_ENTRIES = {
  "rimrock-agent": "agent/main.ts",
  "front-door": "agent/dev/proxy-process.ts",
  machine: "agent/dev/machines/inside.ts",
};
/** The agent carries this bundle as a text, and writes it out for the tasks that need it. */
const GANG_LAUNCHER_ENTRY = "agent/gang-launcher/main.ts";
const SLURM_STEP_ENTRY = "agent/cli/commands/slurm/step/main.ts";
/** Carried in the same way. With the agent's bundle, the process would need more memory. */
const GATEWAY_ENTRY = "agent/gateway/main.ts";
const WORKER_ENTRIES = { worker: "worker/index.ts" };
const WORKERD = {
  target: "es2024",
  conditions: ["workerd", "worker", "browser"],
  mainFields: ["browser", "module", "main"],
  external: ["cloudflare:*", "node:*"],
};
/**
 * Most of the Worker's start is parsing. Names stay, because the log has stack traces as text, to
 * which Cloudflare applies no source map.
 */
const WORKER = {
  ...WORKERD,
  entryPoints: WORKER_ENTRIES,
  ...MINIFIED,
  sourcemap: "external",
  sourcesContent: false,
};
const OPENAPI = "worker/protocol/http/openapi.json";
/** `rimrock start --strict` loads this in front of the Worker's bundle, which it imports. */
const STRICT_ENTRIES = { "strict-worker": "worker/cloudflare-imitation/index.ts" };
const IMPORT_WORKER_BUNDLE = {
  name: "import-worker-bundle",
  setup: (build) =>
    build.onResolve({ filter: /^\.\.\/index\.ts$/ }, () => ({
      path: "./worker.mjs",
      external: true,
    })),
};
/** The test kit finds the command two folders above its own file, as it does in the sources. */
const LIBRARY_ENTRIES = {
  sdk: "worker/sdk/index.ts",
  compose: "agent/compose/index.ts",
  "testing/index": "agent/testing/index.ts",
};
/**
 * The test kit's CommonJS dependencies load Node's modules with `require`. `REQUIRE_BANNER` would
 * also go into the SDK, so each such module gets an ES module that imports it. Other
 * dependencies import them without the prefix `node:`, which this plugin adds.
 */
const IMPORT_REQUIRED_BUILTINS = {
  name: "import-required-builtins",
  setup(build) {
    const { isBuiltin } = builtIn("node:module");
    build.onResolve({ filter: /^\w+$/ }, ({ path, kind }) => {
      if (!isBuiltin(path)) return undefined;
      if (kind === "require-call") return { path, namespace: "builtin" };
      return { path: `node:${path}`, external: true };
    });
    build.onLoad({ filter: /./, namespace: "builtin" }, ({ path }) => ({
      contents: `export * from "node:${path}";`,
    }));
  },
};
/** One build, so that all share one copy of the SDK, which imports nothing of Node. */
const LIBRARIES = {
  entryPoints: LIBRARY_ENTRIES,
  splitting: true,
  chunkNames: "testing/[name]-[hash]",
  platform: "neutral",
  mainFields: ["module", "main"],
  target: "es2022",
  external: ["node:*", "yaml"],
  plugins: [IMPORT_REQUIRED_BUILTINS],
};

/** What every bundle depends on without importing it. */
const EXTRA_SOURCES = [
  "agent/dev/build-facts.mjs",
  "agent/dev/bundle.mjs",
  "agent/dev/bundle-miniflare.mjs",
  "agent/dev/bundle-ui.mjs",
  "agent/dev/licenses.mjs",
  "agent/dev/miniflare-notices.txt",
  "agent/dev/quick-start.mjs",
  "agent/dev/text-loaders.mjs",
  OPENAPI,
  "package.json",
  "NOTICE",
  // Stands for the installed packages, which would take longer to check than our own sources.
  "node_modules/.package-lock.json",
];

/** Starts every bundle for Node: CommonJS libraries load Node's modules with `require`. */
const REQUIRE_BANNER =
  'import { createRequire as requireFrom } from "node:module";' +
  "const require = requireFrom(import.meta.url);";

/** The folder with the bundles of the sources as they are now. */
export async function bundleIntoCache() {
  const known = readList(SOURCE_LIST);
  if (known !== undefined) {
    const folder = join(CACHE, fingerprint(known));
    if (isFolder(folder)) return folder;
  }
  return await buildIntoCache();
}

/** A folder in which the CLI's own bundle is current. Checks less than half of the sources. */
export async function bundleCommandIntoCache() {
  const known = readList(COMMAND_LIST);
  const isCurrent = known !== undefined && stampsOf(known.sources) === known.stamps;
  const folder = isCurrent ? join(CACHE, known.folder) : undefined;
  return isCurrent && isFolder(folder) ? folder : await bundleIntoCache();
}

/**
 * Writes every bundle of the npm package into `folder`. Returns the sources of all, and those of
 * the CLI, relative to the root.
 */
export async function bundleInto(folder, { withLibraries }) {
  const { build, stop } = await import("esbuild");
  const { buildFacts } = await import("./build-facts.mjs");
  const { bundleMiniflare } = await import("./bundle-miniflare.mjs");
  const { bundleUi } = await import("./bundle-ui.mjs");
  const { writeLicenses } = await import("./licenses.mjs");
  const { LAZY_STRING_WIDTH, bundleQuickScripts, storeHelp } = await import("./quick-start.mjs");
  const { TEXT_LOADERS } = await import("./text-loaders.mjs");
  const common = {
    ...BUNDLE,
    outdir: folder,
    metafile: true,
    loader: TEXT_LOADERS,
    define: { RIMROCK_BUILD: JSON.stringify(buildFacts(ROOT)) },
  };
  const forNode = {
    ...common,
    platform: "node",
    target: "node20",
    // Loaded only by the commands that need them.
    external: ["yaml"],
    banner: { js: REQUIRE_BANNER },
  };
  const compact = { ...forNode, write: false, minifyWhitespace: true, minifySyntax: true };
  const launcher = await build({ ...compact, entryPoints: [GANG_LAUNCHER_ENTRY] });
  const gateway = await build({ ...compact, entryPoints: [GATEWAY_ENTRY] });
  const step = await build({ ...compact, entryPoints: [SLURM_STEP_ENTRY] });
  const define = {
    ...common.define,
    RIMROCK_GANG_LAUNCHER: JSON.stringify(launcher.outputFiles[0].text),
    RIMROCK_SLURM_STEP: JSON.stringify(step.outputFiles[0].text),
    RIMROCK_GATEWAY: JSON.stringify(gateway.outputFiles[0].text),
  };
  const withUrl = { ...common.define, "import.meta.url": "RIMROCK_URL" };
  const script = { ...forNode, ...COMMAND_SCRIPT, plugins: [LAZY_STRING_WIDTH], define: withUrl };
  const withoutSlurm = { ...script, external: [...script.external, SLURM_TOOLS] };
  const [uiSources, boot, main, quick, slurm, agent, ...others] = await Promise.all([
    bundleUi(build, { root: ROOT, folder: join(folder, "ui") }),
    build({ ...forNode, ...COMMONJS, entryPoints: COMMAND_ENTRIES }),
    build({ ...withoutSlurm, entryPoints: MAIN_ENTRIES }),
    bundleQuickScripts(build, { ...withoutSlurm, ...MINIFIED }),
    build({ ...script, ...MINIFIED, entryPoints: SLURM_ENTRIES }),
    // An installed agent has no node_modules, and reads CDI specs in YAML.
    build({ ...forNode, entryPoints: NODE_ENTRIES, define, external: [] }),
    bundleMiniflare(build, { ...forNode, ...COMMONJS }),
    launcher,
    gateway,
    step,
    build({ ...common, ...WORKER }),
    build({ ...common, ...WORKERD, entryPoints: STRICT_ENTRIES, plugins: [IMPORT_WORKER_BUNDLE] }),
    ...(withLibraries ? [build({ ...common, ...LIBRARIES })] : []),
  ]);
  // Otherwise esbuild's own process stays for as long as this one.
  await stop();
  const command = inputsOf([boot, main, ...quick, slurm]);
  const all = [...uiSources, ...command, ...inputsOf([agent, ...others])];
  writeLicenses(ROOT, folder, { all, agent: inputsOf([agent, launcher, gateway, step]) });
  const scripts = readdirSync(folder).filter((name) => name.endsWith(".js"));
  for (const name of [...scripts, "rimrock-agent.mjs", "worker.mjs"])
    escapeNonAscii(join(folder, name));
  copyFileSync(join(ROOT, OPENAPI), join(folder, "openapi.json"));
  storeHelp(folder);
  return { all, command };
}

/**
 * Writes the Worker that wrangler uploads as it is. It lacks the facts of the build, because a
 * deployed Worker reports those of its upload.
 */
export async function bundleUpload(folder) {
  const { build, stop } = await import("esbuild");
  const { TEXT_LOADERS: loader } = await import("./text-loaders.mjs");
  await build({ ...BUNDLE, ...WORKER, outdir: folder, loader, sourcemap: "linked" });
  await stop();
  escapeNonAscii(join(folder, "worker.mjs"));
}

function inputsOf(builds) {
  return builds.flatMap(({ metafile }) => Object.keys(metafile.inputs));
}

/**
 * One character beyond Latin-1 doubles a script's size in memory, and slows down reading it.
 * esbuild leaves such characters in comments and regular expressions, where an escape is the same.
 * It is not the same in `String.raw`, whose templates must therefore be ASCII.
 */
function escapeNonAscii(path) {
  const escaped = (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`;
  writeFileSync(path, readFileSync(path, "utf8").replace(/[\u0080-\uffff]/g, escaped));
}

async function buildIntoCache() {
  makeCacheFolder();
  const fresh = join(CACHE, `building-${process.pid}-${Date.now()}`);
  try {
    const inputs = await bundleInto(fresh, { withLibraries: false });
    const sources = ownSources(inputs.all);
    const folder = join(CACHE, fingerprint(sources));
    const command = ownSources(inputs.command);
    const commandList = {
      sources: command,
      stamps: stampsOf(command),
      folder: basename(folder),
    };
    try {
      renameSync(fresh, folder);
    } catch (error) {
      // Another process built the same content meanwhile.
      if (!isFolder(folder)) throw error;
    }
    const list = `${fresh}.json`;
    writeFileSync(list, JSON.stringify(sources));
    renameSync(list, SOURCE_LIST);
    writeFileSync(list, JSON.stringify(commandList));
    renameSync(list, COMMAND_LIST);
    dropOldBundles(folder);
    return folder;
  } finally {
    rmSync(fresh, { recursive: true, force: true });
  }
}

function ownSources(inputs) {
  const own = [...new Set(inputs)].filter((path) => !/node_modules\/|^<stdin>$/.test(path));
  return [...EXTRA_SOURCES, ...own.sort()];
}

function makeCacheFolder() {
  try {
    mkdirSync(CACHE, { recursive: true });
    accessSync(CACHE, constants.W_OK);
  } catch (error) {
    const advice =
      error.code === "EACCES"
        ? "run as the owner of the checkout. If a command with sudo has created it, " +
          `run "sudo rm -r ${relative(process.cwd(), dirname(CACHE))}"`
        : "make that directory writable";
    throw new Error(`cannot write ${relative(process.cwd(), CACHE)} (${error.code}): ${advice}`);
  }
}

function readList(path) {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    // No build yet, or a list that was cut off: build.
    return undefined;
  }
}

/** Differs whenever a source was written or is missing. */
function stampsOf(sources) {
  const lines = sources.map((source) => {
    // Unlike the time of modification, no program can set the time of change.
    const stats = statSync(`${ROOT}${source}`, { throwIfNoEntry: false });
    return `${stats?.size} ${stats?.ctimeMs}`;
  });
  return lines.join();
}

function fingerprint(sources) {
  const { createHash } = builtIn("node:crypto");
  return createHash("sha256")
    .update(`${sources} ${stampsOf(sources)}`)
    .digest("hex")
    .slice(0, 20);
}

function isFolder(path) {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** Keeps bundles for a week: running processes may still use an older one. */
function dropOldBundles(current) {
  const nowMs = Date.now();
  utimesSync(current, new Date(nowMs), new Date(nowMs));
  for (const name of readdirSync(CACHE)) {
    const path = join(CACHE, name);
    if (path !== current && path !== SOURCE_LIST && nowMs - statSync(path).mtimeMs > KEEP_MS) {
      rmSync(path, { recursive: true, force: true });
    }
  }
}
