/** Stored logins: `rimrock/contexts.json` in the user's config folder, with mode 0600. */

import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { dirname, isAbsolute, join } from "node:path";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { readTextFile } from "../../../options/text-files.ts";
import { errnoOf, makeDirectory } from "../../../system/files.ts";
import { writeWholeFile } from "../../../system/whole-file.ts";
import { type Environment, fail, orFail } from "../command.ts";

const CONTEXTS_FILE = "contexts.json";

/** As stored. It has `token`, or `tokenFile`, or `principal` and `secret`, or none of them. */
export interface Login {
  readonly token?: string;
  /** An absolute path, read for every request. */
  readonly tokenFile?: string;
  /** Set after single sign-on. `tokenFile` then belongs to the context, and commands renew it. */
  readonly issuer?: string;
  readonly principal?: string;
  readonly secret?: string;
}

export interface StoredContext extends Login {
  readonly name: string;
  /** The cluster's base URL. */
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The absolute path of certificates to trust. */
  readonly ca?: string;
}

export interface Contexts {
  readonly current?: string;
  readonly contexts: readonly StoredContext[];
}

/** The error is a sentence, which quotes nothing from the file. */
export function readContexts(environment: Environment): Result<Contexts, string> {
  const path = contextsPath(environment);
  if (path === undefined || !existsSync(path)) return ok({ contexts: [] });
  const text = readTextFile(path);
  if (!text.ok) return err(`${path}: ${text.error}`);
  const stored = parseContexts(text.value);
  return stored
    ? ok(stored)
    : err(
        `${path} is not a valid contexts file: fix it, or delete it and run "rimrock login" again`,
      );
}

/** Deletes the sessions of removed contexts. Returns the file's path. Throws a sentence. */
export function writeContexts(environment: Environment, contexts: Contexts): string {
  const old = readContexts(environment);
  const path = writePrivate(environment, CONTEXTS_FILE, `${JSON.stringify(contexts, null, 2)}\n`);
  for (const { issuer, tokenFile } of old.ok ? old.value.contexts : []) {
    const isKept = contexts.contexts.some((context) => context.tokenFile === tokenFile);
    if (issuer && tokenFile && !isKept) rmSync(tokenFile, { force: true });
  }
  return path;
}

/** A separate file, so that renewing it cannot undo a change of contexts. Returns its path. */
export function writeSession(environment: Environment, token: string): string {
  return writePrivate(environment, `session-${randomUUID()}`, token);
}

function writePrivate(environment: Environment, name: string, text: string): string {
  const contexts =
    contextsPath(environment) ?? fail("cannot save the login: set HOME or XDG_CONFIG_HOME");
  const path = join(dirname(contexts), name);
  try {
    makeDirectory(dirname(path), 0o700);
    writeWholeFile(path, text, `${path}.${process.pid}`);
    return path;
  } catch (error) {
    fail(`cannot write ${path} (${errnoOf(error)})`);
  }
}

/**
 * Adds or replaces a context and makes it current. Its name defaults to `HOST` or `HOST/CLUSTER`.
 * Throws a sentence.
 */
export function saveContext(
  environment: Environment,
  context: Omit<StoredContext, "name"> & { readonly name?: string },
): { readonly name: string; readonly path: string } {
  const { host, pathname } = new URL(context.url);
  const name = context.name || `${host}${pathname.replace("/c/", "/").replace(/\/+$/, "")}`;
  const others = orFail(readContexts(environment)).contexts.filter((old) => old.name !== name);
  const contexts = [...others, { ...context, name }];
  return { name, path: writeContexts(environment, { current: name, contexts }) };
}

export function contextNamed({ contexts }: Contexts, name: string): StoredContext {
  const found = contexts.find((context) => context.name === name);
  return found ?? fail(`there is no context "${name}": see: rimrock context list`);
}

/** Source: XDG Base Directory Specification, which ignores a relative path. */
function contextsPath({ XDG_CONFIG_HOME = "", HOME }: Environment): string | undefined {
  const folder = isAbsolute(XDG_CONFIG_HOME) ? XDG_CONFIG_HOME : HOME && join(HOME, ".config");
  return folder ? join(folder, "rimrock", CONTEXTS_FILE) : undefined;
}

function parseContexts(text: string): Contexts | undefined {
  const isValid = ({ name, url, headers = {}, ...rest }: StoredContext): boolean =>
    URL.canParse(url) &&
    [name, ...Object.values(headers), ...Object.values(rest)].every((it) => typeof it === "string");
  try {
    const stored: Contexts = JSON.parse(text);
    return stored.contexts.every(isValid) ? stored : undefined;
  } catch {
    return undefined;
  }
}
