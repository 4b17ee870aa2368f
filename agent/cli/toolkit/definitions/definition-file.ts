/** Reads definitions from JSON, YAML or a module. The parsers load only when a file needs them. */

import { createReadStream } from "node:fs";
import { dirname, extname } from "node:path";
import {
  type DefinitionKind,
  foreignFormat,
  NOMAD_JOB,
} from "../../../../worker/protocol/definition-kind.ts";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import { parseYaml } from "../../../../worker/sdk/definition-yaml.ts";
import { ok, type Result } from "../../../../worker/std/result.ts";
import { decodeText, parseJsonFile } from "../../../options/text-files.ts";
import type { PublishOptions } from "../../../publish/build/publish.ts";
import {
  type Definition,
  joinedJson,
  resolveDefinitions,
  type WrittenDefinition,
} from "../../../publish/definitions.ts";
import { errnoOf } from "../../../system/files.ts";
import { type CommandContext, type Flags, fail, type Keyboard } from "../command.ts";
import { localContext } from "../local-context.ts";
import { readAll } from "../terminal/hidden-input.ts";
import { runModule } from "./definition-module.ts";

const HCL_JOB = /^job "[^"\n]+" \{\s*$/m;

interface Input {
  readonly keyboard: Pick<Keyboard, "bytes">;
}

export const registryFlag = {
  registry: {
    kind: "text",
    placeholder: "REPOSITORY",
    help: "push built images to this repository instead of the cluster",
  },
} as const satisfies Flags;

/** The definitions of all files, as one JSON text. */
export async function readDefinitions(
  context: CommandContext,
  paths: readonly string[],
  kind: DefinitionKind,
  options: PublishOptions,
): Promise<string> {
  return joinedJson(await readEachDefinition(context, paths, kind, options));
}

export async function readEachDefinition(
  context: CommandContext,
  paths: readonly string[],
  kind: DefinitionKind | undefined,
  options: PublishOptions,
): Promise<readonly Definition[]> {
  const definitions: WrittenDefinition[] = [];
  for (const path of paths) {
    const source = path === "-" ? "standard input" : path;
    const text = await readText(context, path, REQUEST_BYTES);
    if (HCL_JOB.test(text)) fail(`${source}: ${NOMAD_JOB}`);
    const parsed = await parse(text, path);
    if (!parsed.ok) fail(`${source}: ${parsed.error}`);
    const values = [parsed.value].flat(2);
    if (values.length === 0) fail(`${source} contains no definition`);
    // Standard input and pipes, such as /dev/fd/63, have no folder of their own.
    const folder =
      path === "-" || /^\/(dev\/(stdin$|fd\/)|proc\/)/.test(path) ? undefined : dirname(path);
    for (const value of values) {
      const foreign = foreignFormat(value);
      if (foreign !== undefined) fail(`${source}: ${foreign}`);
      definitions.push({ source, value, folder });
    }
  }
  return await resolveDefinitions(localContext(context), definitions, { ...options, kind });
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
    : fail(`${path}: line ${line} is not valid UTF-8; save the file as UTF-8`);
}

async function parse(text: string, path: string): Promise<Result<unknown, string>> {
  const ending = extname(path).toLowerCase();
  if (text.trim() === "") return ok([]);
  if (/^\.[cm]?[jt]s$/.test(ending)) return await runModule(path);
  const isJson = ending === ".json" || (!/^\.ya?ml$/.test(ending) && /^\s*[[{]/.test(text));
  if (!isJson) return await parseYaml(text);
  const json = parseJsonFile(text);
  // YAML's flow style also starts with a bracket. A quoted first key means JSON, and its errors.
  const isFlow = ending !== ".json" && /^[\s[]*\{\s*[a-z]/i.test(text);
  return json.ok || !isFlow ? json : await parseYaml(text);
}
