/** Reads definitions from JSON, YAML or a module. The parsers load only when a file needs them. */

import { createReadStream } from "node:fs";
import { dirname, extname } from "node:path";
import {
  type DefinitionKind,
  foreignFormat,
  kindOfDefinition,
  NOMAD_JOB,
} from "../../../../worker/protocol/definition-kind.ts";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import { isObject } from "../../../../worker/protocol/wire/descriptor.ts";
import { parseYaml } from "../../../../worker/sdk/definition-yaml.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf } from "../../../containerizer/host/files.ts";
import { decodeText, parseJsonFile } from "../../../options/text-files.ts";
import type { PublishOptions } from "../build/publish.ts";
import { type CommandContext, type Flags, fail, type Keyboard } from "../command.ts";
import { type LocalContent, type Origin, withLocalFiles } from "../files/local-files.ts";
import { readAll } from "../terminal/hidden-input.ts";
import { printable, warn } from "../terminal/print.ts";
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

export interface WrittenDefinition extends Omit<Definition, "json"> {
  /** The base of its relative paths. Default: the current folder. */
  readonly folder: string | undefined;
}

export interface Definition {
  /** The file's path, or "standard input". */
  readonly source: string;
  readonly value: unknown;
  readonly json: string;
}

/** The definitions of all files, as one JSON text. */
export async function readDefinitions(
  context: CommandContext,
  paths: readonly string[],
  kind: DefinitionKind,
  options: PublishOptions,
): Promise<string> {
  return joinedJson(await readEachDefinition(context, paths, kind, options));
}

export function joinedJson(definitions: readonly Definition[]): string {
  const texts = definitions.map(({ json }) => json);
  return texts.length === 1 ? texts.join() : `[${texts.join()}]`;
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
  return await resolveDefinitions(context, definitions, { ...options, kind });
}

/** Reads `files`, and replaces `build` with `image`. With `plan`, it builds and uploads nothing. */
export async function resolveDefinitions(
  context: CommandContext,
  definitions: readonly WrittenDefinition[],
  { kind, ...options }: PublishOptions & { readonly kind?: DefinitionKind | undefined },
): Promise<readonly Definition[]> {
  const pending: LocalContent[] = [];
  const read = definitions.map(({ source, value, folder }) => {
    const origin: Origin = {
      folder,
      kind,
      refuse: (reason) => fail(`${source}: ${reason}`),
      warn: (message) => warn(context, printable(`${source}: ${message}`)),
    };
    const filled = withLocalFiles(JSON.parse(jsonOf(value, source)), origin, pending);
    return { source, value, filled };
  });
  const current = (): Definition[] =>
    read.map(({ filled, ...rest }) => ({ ...rest, json: JSON.stringify(filled) }));
  if (pending.length === 0) return current();
  const planServices = async () => {
    const sent = current().filter(
      ({ value }) => (kind ?? (isObject(value) && kindOfDefinition(value))) === "service",
    );
    if (sent.length === 0) return [];
    const planning = context.operator.services.deploy(joinedJson(sent), { plan: true });
    return (await planning.catch((error: unknown) => nameSources(error, sent))).plan.services;
  };
  await (await import("../build/publish.ts")).publish(context, pending, options, planServices);
  return current();
}

/** The cluster names a definition by its index in the request. */
export function nameSources(error: unknown, sent: readonly Definition[]): never {
  const text = SchedulerError.is(error) ? (error.serverMessage ?? "") : "";
  const named = text.replace(/(?<=[:.?] )\[(\d+)\](?:\.|: )/g, (whole, index: string) => {
    const source = sent[Number(index)]?.source;
    return source === undefined ? whole : `${source}: `;
  });
  if (named !== text) fail(named);
  throw error;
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

/** Refuses the values that JSON would silently turn into "not given". */
export function jsonOf(definition: unknown, name: string): string {
  if (typeof definition !== "object" || definition === null)
    fail(`${name}: a definition must be an object, not ${String(definition).slice(0, 40)}`);
  try {
    return JSON.stringify(definition, (field, value: unknown) => {
      if (typeof value === "bigint") return Number(value);
      if (typeof value === "number" && !Number.isFinite(value))
        fail(`${name}: ${field} is ${value}, but must be a finite number`);
      const kind = [Function, Map, Set, Promise].find((type) => value instanceof type);
      return kind
        ? fail(`${name}: ${field} is a ${kind.name}; a definition can contain only JSON data`)
        : value;
    });
  } catch (cause) {
    if (cause instanceof TypeError) fail(`${name}: a definition has a circular reference`);
    throw cause;
  }
}
