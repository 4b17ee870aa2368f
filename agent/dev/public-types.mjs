/**
 * Reduces tsc's declarations to those that the package's entries expose. tsc declares all that the
 * test kit runs, such as the master, whose types need packages that users do not have.
 *
 * The SDK's files are kept whole, the kit's statement by statement. It relies on tsc's layout, in
 * which only a top-level statement starts with a word in the first column.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const STATEMENT = /^(\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?([a-z].*\n(?:[ })\]>].*\n)*)/gm;
const DECLARED = /^(?:(?:export|declare|abstract) )*(?:class|interface|type|function|const) (\w+)/;
const SPECIFIER = /(?:\bfrom |^import |\bimport\()"([^"]+)"/gm;
const COMMENT = /\/\*[\s\S]*?\*\//g;

/** `folder`: tsc's output. `entries`: files in it. */
export function keepPublicTypes(folder, entries) {
  const whole = new Set();
  /** By file: the names that are needed from it, and the statements that provide them. */
  const parts = new Map();
  const keepName = (file, name) => {
    const part = parts.get(file) ?? { names: new Set(), statements: new Set() };
    parts.set(file, part);
    if (part.names.has(name)) return;
    part.names.add(name);
    for (const { text, code } of statementsOf(file).filter((it) => it.name === name)) {
      part.statements.add(text);
      follow(file, code);
      if (!/ from "/.test(code)) for (const word of code.match(/\w+/g)) keepName(file, word);
    }
  };
  const follow = (file, code) => {
    for (const [, specifier] of code.matchAll(SPECIFIER)) {
      const target = resolve(file, specifier);
      const names = target.startsWith(join(folder, "agent")) && bindingsOf(code, specifier);
      if (names?.length > 0) for (const { original } of names) keepName(target, original);
      else keepWhole(target);
    }
  };
  const keepWhole = (file) => {
    if (whole.has(file)) return;
    whole.add(file);
    follow(file, readFileSync(file, "utf8").replace(COMMENT, ""));
  };
  for (const entry of entries) keepWhole(entry);
  for (const [file, { statements }] of parts)
    if (!whole.has(file)) writeFileSync(file, `${[...statements].join("")}export {};\n`);
  prune(folder, (file) => whole.has(file) || parts.has(file));
}

function resolve(file, specifier) {
  if (/^\..*\.ts$/.test(specifier)) return join(dirname(file), specifier.replace(/ts$/, "d.ts"));
  throw new Error(`the public types in ${file} need "${specifier}", which users may not have`);
}

/** The names in braces that `code` imports or exports from `specifier`. */
function bindingsOf(code, specifier) {
  const lists = [...code.matchAll(/\{([^{}]*)\} from "([^"]+)"/g)];
  const items = lists.flatMap(([, list, from]) => (from === specifier ? list.split(",") : []));
  return items.flatMap((item) => {
    const [, original, name = original] = /(?:type )?(\w+)(?: as (\w+))?\s*$/.exec(item) ?? [];
    return original === undefined ? [] : [{ original, name }];
  });
}

/** Each with the name that it introduces. A list of imports becomes one statement per name. */
function statementsOf(file) {
  return [...readFileSync(file, "utf8").matchAll(STATEMENT)].flatMap(([text, , body]) => {
    const code = body.replace(COMMENT, "");
    const [, keyword, from] = /^(import|export) (?:type )?\{.*\} from "([^"]+)"/.exec(code) ?? [];
    if (from === undefined) {
      const [, name] = DECLARED.exec(code) ?? /^import (?:type )?\* as (\w+)/.exec(code) ?? [];
      return [{ name, text, code }];
    }
    return bindingsOf(code, from).map(({ original, name }) => {
      const line = `${keyword} { ${original} as ${name} } from "${from}";\n`;
      return { name, text: line, code: line };
    });
  });
}

function prune(folder, isKept) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) prune(path, isKept);
    else if (!isKept(path)) rmSync(path);
  }
  if (readdirSync(folder).length === 0) rmSync(folder, { recursive: true });
}
