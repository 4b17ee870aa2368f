/** Loads a module of the web UI without a browser, to look at what its columns draw. */
import { fileURLToPath } from "node:url";
import { runInNewContext } from "node:vm";
import { build } from "esbuild";

/** `shared` has modules that the page takes from this process, by the end of their paths. */
export async function loadUiModule(path: string, shared: Record<string, object> = {}) {
  const ends = Object.keys(shared);
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL(`../../worker/ui/${path}`, import.meta.url))],
    external: [...ends.map((end) => `*${end}`), "*/editor.tsx", "*/role-chart.tsx", "*.css"],
    bundle: true,
    format: "cjs",
    write: false,
  });
  return runInNewContext(`${outputFiles[0].text}; module.exports`, {
    ...{ URL, TextEncoder, TextDecoder, module: {}, setInterval: () => {} },
    location: new URL("http://cluster.test/ui/"),
    require: (name: string) => shared[ends.find((end) => name.endsWith(end))] ?? {},
  });
}
