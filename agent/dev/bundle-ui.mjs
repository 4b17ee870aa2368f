/** Bundles the web UI. Each file's name has its hash, so browsers may keep it for ever. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";

const PAGE = "worker/ui/index.html";
const MAIN = "worker/ui/main.tsx";
const STREAM_WORKER = "worker/ui/client/stream-worker.ts";
/** Loads beside the main bundle, not after it. */
const FIRST_VIEW = "worker/ui/pages/overview/overview.tsx";
const LAZY = "lazy";

const urlOf = (output) => `/ui/assets/${basename(output)}`;

/** Writes `folder/index.html` and `folder/assets`. Returns the sources, relative to `root`. */
export async function bundleUi(build, { root, folder }) {
  const common = {
    absWorkingDir: root,
    outdir: join(folder, "assets"),
    entryNames: "[name]-[hash]",
    bundle: true,
    minify: true,
    metafile: true,
    target: "es2023",
    logLevel: "error",
  };
  const { metafile: worker } = await build({ ...common, entryPoints: [STREAM_WORKER] });
  const define = { STREAM_WORKER: JSON.stringify(urlOf(Object.keys(worker.outputs)[0])) };
  const { metafile } = await build({
    ...common,
    entryPoints: [MAIN],
    format: "esm",
    splitting: true,
    define,
    plugins: [keepFirstViewWhole(resolve(root, FIRST_VIEW))],
  });
  const { inputs, outputs } = metafile;
  const outputOf = (entry) =>
    Object.keys(outputs).find((path) => outputs[path].entryPoint === entry);
  const { cssBundle } = outputs[outputOf(MAIN)];
  // The main style sheet contains those of all pages.
  for (const path of Object.keys(outputs))
    if (path.endsWith(".css") && path !== cssBundle) rmSync(resolve(root, path));
  const needed = new Set([MAIN, FIRST_VIEW].map(outputOf));
  for (const output of needed) {
    for (const { kind, path } of outputs[output].imports)
      if (kind === "import-statement") needed.add(path);
  }
  const tags = [
    '<link rel="license" href="/ui/assets/licenses.txt">',
    `<link rel="stylesheet" href="${urlOf(cssBundle)}">`,
    `<script type="module" src="${urlOf(outputOf(MAIN))}"></script>`,
    // The page would ask for it only after its scripts have run, which costs a round trip.
    `<link rel="prefetch" href=${define.STREAM_WORKER}>`,
    ...[...needed].slice(1).map((path) => `<link rel="modulepreload" href="${urlOf(path)}">`),
  ];
  writeFileSync(
    join(folder, "index.html"),
    readFileSync(join(root, PAGE), "utf8").replace("<!-- bundles -->", tags.join("\n    ")),
  );
  const sources = Object.keys(inputs).filter((path) => !path.startsWith(`${LAZY}:`));
  return [PAGE, ...Object.keys(worker.inputs), ...sources];
}

/**
 * esbuild makes a chunk for each set of pages that share code, which cuts the first view into
 * dozens of files that compress badly. Every document preloads the first view anyway, so each lazy
 * module imports it too, and its code stays together.
 */
function keepFirstViewWhole(firstView) {
  const setup = (build) => {
    build.onResolve({ filter: /^\..*\.tsx?$/ }, ({ kind, path, resolveDir }) => {
      const file = resolve(resolveDir, path);
      if (kind !== "dynamic-import" || file === firstView) return undefined;
      // The client is imported before the shell, whose styles must stay before those of the pages.
      if (basename(dirname(file)) === "client") return undefined;
      // A relative path keeps the hashes the same in every checkout.
      return { namespace: LAZY, path: relative(dirname(firstView), file) };
    });
    build.onLoad({ filter: /./, namespace: LAZY }, ({ path }) => ({
      contents: `import "./${basename(firstView)}"; export * from ${JSON.stringify(`./${path}`)};`,
      resolveDir: dirname(firstView),
    }));
  };
  return { name: "first-view", setup };
}
