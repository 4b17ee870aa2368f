/** Reads definitions from JSON, YAML or a module. The parsers load only when a file needs them. */

import { createReadStream } from "node:fs";
import { extname } from "node:path";
import { REQUEST_BYTES } from "../../../worker/protocol/limits.ts";
import { parseYaml } from "../../../worker/sdk/definition-yaml.ts";
import { ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../containerizer/host/files.ts";
import { decodeText, parseJsonFile } from "../../options/text-files.ts";
import { fail, type Keyboard } from "./command.ts";
import { runModule } from "./definition-module.ts";
import { readAll } from "./hidden-input.ts";

interface Input {
  readonly keyboard: Pick<Keyboard, "bytes">;
}

/** The definitions of all files, as one JSON text. */
export async function readDefinitions(context: Input, paths: readonly string[]): Promise<string> {
  const texts: string[] = [];
  for (const path of paths) {
    const name = path === "-" ? "standard input" : path;
    const parsed = await parse(await readText(context, path, REQUEST_BYTES), path);
    if (!parsed.ok) fail(`${name}: ${parsed.error}`);
    const definitions = [parsed.value].flat(2);
    if (definitions.length === 0) fail(`${name} holds no definition`);
    texts.push(...definitions.map((definition) => jsonOf(definition, name)));
  }
  return texts.length === 1 ? texts.join() : `[${texts.join()}]`;
}

/** The path "-" stands for standard input. */
export async function readText(
  { keyboard }: Input,
  path: string,
  bytesMax: number,
): Promise<string> {
  const input = path === "-" ? keyboard.bytes() : createReadStream(path);
  const bytes = await readAll(input, bytesMax).catch((cause: Error) =>
    fail(`${path} cannot be read (${"code" in cause ? errnoOf(cause) : cause.message})`),
  );
  const text = decodeText(bytes);
  const line = text.split("\n").findIndex((each) => each.includes("\ufffd")) + 1;
  return line === 0
    ? text
    : fail(`${path}: line ${line} is not in UTF-8; save it in that encoding`);
}

async function parse(text: string, path: string): Promise<Result<unknown, string>> {
  const ending = extname(path).toLowerCase();
  if (text.trim() === "") return ok([]);
  if (/^\.[cm]?[jt]s$/.test(ending)) return await runModule(path);
  const isJson = ending === ".json" || (!/^\.ya?ml$/.test(ending) && /^\s*[[{]/.test(text));
  return isJson ? parseJsonFile(text) : await parseYaml(text);
}

/** Refuses the values that JSON would silently turn into "not given". */
function jsonOf(definition: unknown, name: string): string {
  if (typeof definition !== "object" || definition === null)
    fail(`${name}: a definition is an object, not ${String(definition).slice(0, 40)}`);
  try {
    return JSON.stringify(definition, (field, value: unknown) => {
      if (typeof value === "bigint") return Number(value);
      if (typeof value === "number" && !Number.isFinite(value))
        fail(`${name}: ${field} is ${value}`);
      const kind = [Function, Map, Set, Promise].find((type) => value instanceof type);
      return kind ? fail(`${name}: ${field} is a ${kind.name}, not plain data`) : value;
    });
  } catch (cause) {
    if (cause instanceof TypeError) fail(`${name}: a definition contains itself`);
    throw cause;
  }
}
