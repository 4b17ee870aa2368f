/** Node's module hooks for what esbuild understands in the sources. See `load-typescript.mjs`. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";

const root = new URL("../../", import.meta.url);
const optionsOf = (path) => JSON.parse(readFileSync(new URL(path, root), "utf8")).compilerOptions;
const compilerOptions = { ...optionsOf("tsconfig.json"), ...optionsOf("worker/ui/tsconfig.json") };
const LOADERS = { ts: "ts", tsx: "tsx", json: "json", sql: "text", sh: "text", pl: "text" };

export function resolve(specifier, context, next) {
  // The examples import the package by its name.
  const alias = compilerOptions.paths[specifier]?.[0];
  if (alias !== undefined) return { url: new URL(alias, root).href, shortCircuit: true };
  if (!/^\.\.?\/.*\.tsx?$/.test(specifier)) return next(specifier, context);
  // Vitest's own hook would send a message to its main process for each of these.
  return { url: new URL(specifier, context.parentURL).href, shortCircuit: true };
}

export async function load(url, context, next) {
  const loader = LOADERS[/^file:[^?]*\.(\w+)(?:\?|$)/.exec(url)?.[1]];
  if (loader === undefined || context.importAttributes?.type) return next(url, context);
  const sourcefile = fileURLToPath(url);
  const { code } = await transform(readFileSync(sourcefile), {
    loader,
    sourcefile,
    format: "esm",
    target: "node20.19",
    sourcemap: "inline",
    sourcesContent: false,
    tsconfigRaw: { compilerOptions },
  });
  return { format: "module", source: code, shortCircuit: true };
}
