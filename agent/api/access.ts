/**
 * Access control for the agent's API. `checkAccess` guards the local port: it rejects web pages of
 * other sites, DNS rebinding included, and callers without the token. `authorize` then asks the
 * authorizer, for local and relayed calls alike.
 */

import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { chmodSync, readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import type { AgentEndpoint } from "../../worker/api/agent-calls.ts";
import { agentErrors, fileErrors } from "../../worker/api/agent-errors.ts";
import type { ErrorAnswer } from "../../worker/api/answer.ts";
import { sightOf } from "../../worker/api/authorizer.ts";
import { firstError } from "../../worker/api/call.ts";
import type { Identity } from "../../worker/api/identity.ts";
import { checkPermission, may, type Permission } from "../../worker/api/permission.ts";
import type { Checked } from "../../worker/api/request.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { pageHost } from "../host/http/page-host.ts";
import { logFileName } from "../host/log-file.ts";
import { errnoOf } from "../system/files.ts";
import { writeWholeFile } from "../system/whole-file.ts";
import { isConfidentialFile, type Named, placesOf } from "./places.ts";
import type { AgentView } from "./view.ts";

export interface Access {
  /** The agent's host names with its port, in lower case. */
  readonly hosts: ReadonlySet<string>;
  /** Undefined if every local caller is allowed. */
  readonly token: Token | undefined;
}

export interface Token {
  readonly text: string;
  readonly path: string;
}

export function hostsOf(port: number, names: readonly string[]): ReadonlySet<string> {
  const all = [...names, "localhost", "127.0.0.1", "[::1]"];
  // Clients omit port 80.
  const texts = all.flatMap((name) => [`${name}:${port}`, ...(port === 80 ? [name] : [])]);
  return new Set(texts.map((text) => text.toLowerCase()));
}

export function checkAccess(
  { hosts, token }: Access,
  endpoint: AgentEndpoint | undefined,
  request: IncomingMessage,
): ErrorAnswer | undefined {
  const { host = "", authorization } = request.headers;
  if (!hosts.has(host.toLowerCase())) return agentErrors.HOST_UNKNOWN(host);
  if (isCrossSite(hosts, request)) return agentErrors.CROSS_SITE();
  // Executors have tokens of their own.
  const isOpen = endpoint?.isProbe || endpoint?.permission.kind === "SECRET";
  if (token === undefined || isOpen) return undefined;
  const digest = (text = "") => createHash("sha256").update(text).digest();
  const hasToken = timingSafeEqual(digest(bearerToken(authorization)), digest(token.text));
  return hasToken ? undefined : agentErrors.TOKEN_MISSING(token.path);
}

export function bearerToken(authorization = ""): string | undefined {
  return /^Bearer ([^ ]+)$/i.exec(authorization)?.[1];
}

/** To a browser another port of this machine is the same site, whose pages can read with JSONP. */
function isCrossSite(hosts: ReadonlySet<string>, request: IncomingMessage): boolean {
  const site = request.headers["sec-fetch-site"];
  if (site === "cross-site" || site === "same-site") return true;
  const page = pageHost(request);
  return page !== undefined && !hosts.has(page);
}

/** Reads the work directory's token, creating it at the first start. The error is a sentence. */
export function readToken(workDirectory: string): Result<Token, string> {
  const path = join(workDirectory, "api-token");
  try {
    const text = readOrMake(path);
    chmodSync(path, 0o600);
    if (/^[\x21-\x7e]{16,}$/.test(text)) return ok({ text, path });
    return err(
      `${path} does not contain a token of at least 16 characters; delete the file, and the agent will generate a new token`,
    );
  } catch (cause) {
    return err(`cannot use the agent API token file ${path}: ${errnoOf(cause)}`);
  }
}

function readOrMake(path: string): string {
  try {
    return readFileSync(path, "utf8").trim();
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT") throw cause;
  }
  const text = randomBytes(32).toString("base64url");
  writeWholeFile(path, `${text}\n`);
  return text;
}

/** The agent as `caller` may see it, or the 403. `part` is the call's required field. */
export async function authorize(
  view: AgentView,
  caller: Identity,
  listed: Permission,
  part: object = {},
): Promise<Checked<AgentView>> {
  const permission = isForLog(listed, part) ? may("ACCESS_MESOS_LOG") : listed;
  // Only a restricted call comes with lists; the others need not read the history.
  const needsPlace = permission.kind === "CONTAINER" && caller.acls !== undefined;
  const places = needsPlace ? await placesOf(view, part) : [{}];
  const denied = firstError(places, (place) => checkPermission(caller, permission, place));
  if (denied !== undefined) return err(denied);
  const isForFile = permission.kind === "CONTAINER" && permission.action === "ACCESS_SANDBOX";
  if (isForFile && caller.kind === "viewer" && (await isConfidentialFile(view, part)))
    return err(fileErrors.CONFIDENTIAL());
  const sees = sightOf(caller);
  return ok(sees === undefined ? view : { ...view, sees });
}

function isForLog(permission: Permission, { path = "" }: Named): boolean {
  const isForFile = permission.kind === "CONTAINER" && permission.action === "ACCESS_SANDBOX";
  return isForFile && logFileName(path) !== undefined;
}
