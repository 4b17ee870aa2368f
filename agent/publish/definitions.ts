/** Turns definitions as they are written into what the cluster takes, without local paths. */

import { type DefinitionKind, kindOfDefinition } from "../../worker/protocol/definition-kind.ts";
import { printable } from "../../worker/protocol/files/file-name.ts";
import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { fail } from "../../worker/sdk/operation.ts";
import type { PublishOptions } from "./build/publish.ts";
import type { LocalContext } from "./context.ts";
import { type LocalContent, type Origin, withLocalFiles } from "./files/local-files.ts";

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

export function joinedJson(definitions: readonly Definition[]): string {
  const texts = definitions.map(({ json }) => json);
  return texts.length === 1 ? texts.join() : `[${texts.join()}]`;
}

/** Reads `files`, and replaces `build` with `image`. With `plan`, it builds and uploads nothing. */
export async function resolveDefinitions(
  context: LocalContext,
  definitions: readonly WrittenDefinition[],
  { kind, ...options }: PublishOptions & { readonly kind?: DefinitionKind },
): Promise<readonly Definition[]> {
  const pending: LocalContent[] = [];
  const read = definitions.map(({ source, value, folder }) => {
    const origin: Origin = {
      folder,
      kind,
      refuse: (reason) => fail(`${source}: ${reason}`),
      warn: (message) => context.onWarning?.(printable(`${source}: ${message}`)),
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
  await (await import("./build/publish.ts")).publish(context, pending, options, planServices);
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
