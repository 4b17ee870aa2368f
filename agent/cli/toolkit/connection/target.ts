/**
 * Decides which cluster a command calls, and as whom.
 *
 * 1. Flags win over variables, and variables over the current context.
 * 2. What a context stores is sent only to its own deployment.
 */

import { statSync } from "node:fs";
import { resolve } from "node:path";
import { peekClaims } from "../../../../worker/auth/tokens.ts";
import { parseTraceparent } from "../../../../worker/protocol/trace.ts";
import type { ClockOptions } from "../../../../worker/sdk/clock.ts";
import {
  type Credentials,
  credentialsFromEnvironment,
  withAccess,
} from "../../../../worker/sdk/credentials.ts";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { Secret } from "../../../../worker/std/secret.ts";
import { readHeaders, revealHeaders } from "../../../http-client/headers.ts";
import { readTextFile } from "../../../options/text-files.ts";
import { type CommandContext, fail, failUsage, orFail } from "../command.ts";
import { clusterUrl, deploymentUrl, plainUrl } from "./cluster-url.ts";
import {
  type Contexts,
  contextNamed,
  type Login,
  readContexts,
  type StoredContext,
} from "./contexts.ts";
import { withSignOn } from "./sign-on.ts";

type Asked = Pick<CommandContext, "master" | "globals" | "environment">;

export type Target = Omit<StoredContext, "name">;

export interface ChosenTarget {
  readonly target: Target;
  readonly source: CommandContext["master"]["source"];
  /** Set if the credentials come from a context. */
  readonly contextName?: string;
}

/** Ends the command if flags, variables or files are wrong. */
export function chooseTarget(asked: Asked): ChosenTarget {
  const { globals, environment } = asked;
  const stored = orFail(readContexts(environment));
  const { named, ...master } = chooseMaster(asked, stored);
  const url = clusterUrl(master.url, globals.cluster);
  const context = named ?? contextFor(url, stored);
  const { name, url: _, headers, ca, ...storedLogin }: Partial<StoredContext> = context ?? {};
  // With --context, the variables may belong to another deployment.
  const given = globals.context === undefined ? asked : { ...asked, environment: {} };
  const login = givenLogin(given);
  const allHeaders = { ...headers, ...givenHeaders(given) };
  return {
    target: { url, ...(login ?? storedLogin), headers: allHeaders, ca: globals.ca ?? ca },
    source: globals.cluster === undefined ? master.source : "flag",
    contextName: login === undefined ? name : undefined,
  };
}

function chooseMaster(
  { master, globals, environment }: Asked,
  stored: Contexts,
): CommandContext["master"] & { readonly named?: StoredContext } {
  if (globals.context !== undefined) {
    if (master.source === "flag") failUsage("use either --master or --context, not both");
    const named = contextNamed(stored, globals.context);
    return { url: named.url, source: "flag", named };
  }
  if (master.source !== "default") return master;
  if (environment.RIMROCK_CONTEXT) {
    const named = contextNamed(stored, environment.RIMROCK_CONTEXT);
    return { url: named.url, source: "environment", named };
  }
  if (stored.current === undefined) return master;
  return { url: contextNamed(stored, stored.current).url, source: "context" };
}

/** The cluster's own context, else one of its deployment: the administrator's works in all. */
export function contextFor(
  url: string,
  { contexts, current }: Contexts,
): StoredContext | undefined {
  const candidates = contexts
    .filter((context) => deploymentUrl(context.url) === deploymentUrl(url))
    .sort((a, b) => Number(b.name === current) - Number(a.name === current));
  return (
    candidates.find((context) => plainUrl(context.url) === plainUrl(url)) ??
    candidates.find(({ token = "" }) => peekClaims(new Secret(token))?.kind === "admin") ??
    candidates[0]
  );
}

/** The credentials of --token-file, or else of the variables. */
export function givenLogin({ globals, environment }: Asked): Login | undefined {
  if (globals.tokenFile !== undefined) return fileLogin(globals.tokenFile);
  const login = credentialsFromEnvironment(environment);
  if (!environment.RIMROCK_TOKEN_FILE) return login;
  if (login !== undefined)
    failUsage(
      "RIMROCK_TOKEN_FILE conflicts with RIMROCK_TOKEN or RIMROCK_PRINCIPAL; unset one of them",
    );
  return fileLogin(environment.RIMROCK_TOKEN_FILE);
}

function fileLogin(path: string): Login {
  const token = readToken(path);
  // A pipe, such as `<(command)`, can be read only once.
  return statSync(path).isFile() ? { tokenFile: resolve(path) } : { token };
}

export function readToken(path: string): string {
  if (/^eyJ[\w-]+\./.test(path))
    failUsage(
      "expected the path of a token file, but got a token; save the token in a file, or set RIMROCK_TOKEN",
    );
  const text = readTextFile(path);
  if (!text.ok) fail(`the token file ${path}: ${text.error}`);
  return text.value.trim() || fail(`the token file ${path} is empty`);
}

export function givenHeaders({ globals, environment }: Asked): Readonly<Record<string, string>> {
  const sources = { options: globals.headers, env: environment, readFile: readTextFile };
  return revealHeaders(orFail(readHeaders(sources), failUsage));
}

/** Makes the command's calls part of the trace that it runs in. */
export function withTrace(target: Target, environment: Asked["environment"]): Target {
  const traceparent = parseTraceparent(environment.TRACEPARENT);
  return traceparent ? { ...target, headers: { traceparent, ...target.headers } } : target;
}

export function connect(
  target: Target,
  openTransport: CommandContext["openTransport"],
  timing: ClockOptions = {},
): Pick<CommandContext, "transport" | "operator"> {
  const { url: master, headers, ca, issuer, tokenFile } = target;
  const credentials = credentialsOf(target);
  const transport =
    issuer && tokenFile
      ? withSignOn(openTransport(ca), target, tokenFile)
      : withAccess(openTransport(ca), { master, headers, credentials });
  return { transport, operator: new Operator({ ...timing, master, transport }) };
}

function credentialsOf({
  token,
  tokenFile,
  principal,
  secret = "",
}: Login): Credentials | undefined {
  if (tokenFile !== undefined) return { token: () => readToken(tokenFile) };
  if (token !== undefined) return { token };
  return principal === undefined ? undefined : { principal, secret };
}
