/** Node's module hooks for what esbuild understands in the sources. See `load-typescript.mjs`. */
import { createHash, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { transformSync, version } from "esbuild";

const root = new URL("../../", import.meta.url);
const optionsOf = (path) => JSON.parse(readFileSync(new URL(path, root), "utf8")).compilerOptions;
const compilerOptions = { ...optionsOf("tsconfig.json"), ...optionsOf("worker/ui/tsconfig.json") };
const LOADERS = { ts: "ts", tsx: "tsx", json: "json", sql: "text", sh: "text", pl: "text" };
const CACHE = fileURLToPath(new URL("node_modules/.cache/rimrock-tests/", root));

export function resolve(specifier, context, next) {
  // The examples import the package by its name.
  const alias = compilerOptions.paths[specifier]?.[0];
  if (alias !== undefined) return { url: new URL(alias, root).href, shortCircuit: true };
  if (!/^\.\.?\/.*\.tsx?$/.test(specifier)) return next(specifier, context);
  // Vitest's own hook would send a message to its main process for each of these.
  return { url: new URL(specifier, context.parentURL).href, shortCircuit: true };
}

export function load(url, context, next) {
  const loader = LOADERS[/^file:[^?]*\.(\w+)(?:\?|$)/.exec(url)?.[1]];
  // Packages `require` JSON files, which must not become ES modules.
  const isRequired = new Set(context.conditions).has("require");
  if (loader === undefined || isRequired || context.importAttributes?.type)
    return next(url, context);
  const sourcefile = fileURLToPath(url);
  const source = translate(readFileSync(sourcefile), {
    loader,
    sourcefile,
    format: "esm",
    target: "node20.19",
    sourcemap: "inline",
    sourcesContent: false,
    tsconfigRaw: { compilerOptions },
  });
  return { format: "module", source, shortCircuit: true };
}

/** The cache has one entry for each source file, so edits do not make it grow. */
function translate(text, options) {
  const path = CACHE + createHash("sha1").update(options.sourcefile).digest("hex");
  const key = createHash("sha1")
    .update(JSON.stringify([version, options]))
    .update(text)
    .digest("hex");
  const entry = useCache(() => readFileSync(path, "utf8"));
  // The key comes last, so that an entry which a crash has cut short does not match.
  if (entry?.endsWith(key)) return entry.slice(0, -key.length);
  const { code } = transformSync(text, options);
  useCache(() => {
    const temporary = `${path}.${randomUUID()}`;
    mkdirSync(CACHE, { recursive: true });
    writeFileSync(temporary, code + key);
    renameSync(temporary, path);
  });
  return code;
}

/** The cache only saves time. An entry may be missing, and after sudo the folder may be root's. */
function useCache(access) {
  try {
    return access();
  } catch (error) {
    if (!["ENOENT", "EACCES", "EROFS"].includes(error.code)) throw error;
  }
}
