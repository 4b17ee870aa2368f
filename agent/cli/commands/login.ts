/** The commands that store, choose, show and forget logins. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { Keys } from "../../../worker/auth/keys.ts";
import { peekClaims, signAdminToken } from "../../../worker/auth/tokens.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { decodeText } from "../../options/text-files.ts";
import { errnoOf } from "../../system/files.ts";
import { warnIfIsolationUnset } from "../toolkit/access/isolation.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  orFail,
} from "../toolkit/command.ts";
import { DEFAULT_MASTER } from "../toolkit/command-line/parse.ts";
import { clusterUrl, isLoopbackHost, plainUrl } from "../toolkit/connection/cluster-url.ts";
import {
  type Contexts,
  contextNamed,
  type Login,
  readContexts,
  saveContext,
  writeContexts,
  writeSession,
} from "../toolkit/connection/contexts.ts";
import { signOff, signOnInBrowser } from "../toolkit/connection/sign-on.ts";
import { connect, givenHeaders, givenLogin, readToken } from "../toolkit/connection/target.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { readHidden } from "../toolkit/terminal/hidden-input.ts";
import { printable, printPage, timeOf, warn } from "../toolkit/terminal/print.ts";

/** Servers refuse longer headers. */
const SECRET_BYTES = 32 * 1024;

const login = defineCommand({
  name: "login",
  summary: "Log in to a cluster, and make it the current context",
  description: `Verifies your token and saves it with the cluster's URL as a context, which later commands use.
The token is read from --token-file, RIMROCK_TOKEN, standard input or a prompt. For
--token-file, only the path is saved, and the file is read again for every request. Extra
headers and --ca are saved too.

Leave the token empty if the cluster has authentication disabled, or if the headers authenticate
you. --context sets the name of the new context.

With --issuer, you sign in at an identity provider in a browser on this machine. Commands then
renew the login as needed, for up to 12 hours.

With --root-secret, this command signs an administrator's token from the deployment's root secret
(RIMROCK_SECRET). The secret is neither sent nor saved.`,
  flags: {
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "log in with this user name and a password instead of a token",
    },
    issuer: {
      kind: "text",
      placeholder: "NAME",
      help: "sign in with this OIDC identity provider, in a browser",
    },
    "root-secret": {
      kind: "switch",
      help: "log in as the administrator; reads the root secret from standard input or a prompt",
    },
    "root-secret-file": {
      kind: "text",
      placeholder: "FILE",
      help: "like --root-secret, but read the root secret from this file",
    },
  },
  operands: { kind: "words", placeholder: "URL" },
  examples: [
    "rimrock login https://rimrock.example.com",
    "rimrock login https://rimrock.example.com --issuer staff",
    "rimrock login https://rimrock.example.com --cluster blue --context blue",
    "rimrock login https://rimrock.example.com --root-secret",
    "rimrock login http://127.0.0.1:5050 --token-file .rimrock/admin-token",
  ],
  isLocal: true,
  run: async (values, context) => {
    const { principal, issuer, "root-secret": asksRoot, "root-secret-file": rootFile } = values;
    const { globals, environment } = context;
    const url = loginUrl(context);
    const headers = givenHeaders(context);
    const isRoot = asksRoot || rootFile !== undefined;
    if (isRoot && (principal !== undefined || globals.tokenFile))
      failUsage("use only one of --root-secret, --principal and --token-file");
    if (issuer !== undefined && (isRoot || principal !== undefined || globals.tokenFile))
      failUsage("use only one of --issuer, --root-secret, --principal and --token-file");
    const ca = globals.ca && resolve(globals.ca);
    const session =
      issuer &&
      (await signOnInBrowser(context, {
        url,
        headers,
        issuer,
        transport: context.openTransport(ca),
      }));
    const given = session
      ? { token: session }
      : await (isRoot ? signLogin(context, rootFile) : askLogin(context, principal));
    const target = { url, ...given, headers, ca };
    const { operator } = connect(target, context.openTransport);
    const caller = await operator.whoami().catch((error: unknown) => {
      const runner = fleetRunner(given, error);
      if (runner) return runner;
      if (!isRoot || !SchedulerError.is(error, "UNAUTHENTICATED")) throw error;
      return fail(`this is not a root secret of ${url}, or this computer's clock is wrong`);
    });
    if (isRoot) await warnIfIsolationUnset({ ...context, operator });
    if (caller.kind === "join")
      fail(
        "cannot log in with a join token, which only adds machines (pass it to the agent " +
          "installer as --join); use an operator or viewer token",
      );
    if (caller.kind === "agent")
      fail("cannot log in with an agent's credential; use an operator or viewer token");
    if (caller.principal === undefined && given !== undefined) {
      warn(
        context,
        "the credentials were not verified, because this cluster allows reading without authentication",
      );
    }
    const wanted = globals.context ?? environment.RIMROCK_CONTEXT;
    const renewed = session
      ? { token: undefined, issuer, tokenFile: writeSession(environment, session) }
      : {};
    const { name, path } = saveContext(environment, { name: wanted, ...target, ...renewed });
    const overriding = ["RIMROCK_MASTER", "RIMROCK_CONTEXT"].find(
      (variable) => ![url, name].includes(environment[variable] || name),
    );
    if (overriding)
      warn(
        context,
        `the environment variable ${overriding} overrides the login that was just saved; unset it to use this login`,
      );
    const sentence = `logged in to ${url} as ${callerText(caller)}; saved context "${name}" in ${path}`;
    return printDone(context, printable(sentence), { context: name, url, ...caller });
  },
});

/** A master of release 0.3.0 denies `whoami` to a fleet token, but only to a valid one. */
function fleetRunner(given: Login | undefined, error: unknown): rimrock.Caller | undefined {
  if (!SchedulerError.is(error) || error.serverCode !== "NOT_AUTHORIZED") return undefined;
  const token = given?.tokenFile ? readToken(given.tokenFile) : given?.token;
  const claims = peekClaims(new Secret(token ?? ""));
  return claims?.kind === "fleet" ? { kind: "fleet", principal: claims.sub } : undefined;
}

/** No message quotes the operand, which may be a token typed in the wrong place. */
function loginUrl(context: CommandContext): string {
  const { operands, master, globals } = context;
  const usage =
    "specify only the cluster's URL, and enter the token at the prompt: rimrock login https://HOST";
  const usesMaster = operands.words.length === 0 && master.source !== "default";
  const text = usesMaster ? master.url : oneOperand(context, usage);
  const scheme = isLoopbackHost(text.replace(/(:\d+)?(\/.*)?$/, "")) ? "http" : "https";
  const url = text.includes("://") ? text : `${scheme}://${text}`;
  if (!/^https?:/i.test(url) || !URL.canParse(url) || text.startsWith("eyJ")) failUsage(usage);
  const { protocol, hostname, username, password } = new URL(url);
  if (username || password) failUsage(usage);
  if (protocol === "http:" && !isLoopbackHost(hostname)) {
    warn(
      context,
      "this URL uses unencrypted HTTP, so others on the network can read your credentials",
    );
  }
  return clusterUrl(plainUrl(url), globals.cluster);
}

async function signLogin(context: CommandContext, file: string | undefined): Promise<Login> {
  const bytes =
    file === undefined
      ? await readHidden(context, { prompt: "Root secret: ", bytesMax: SECRET_BYTES })
      : readSecretFile(file);
  const secret = decodeText(bytes).trim() || fail("the root secret is empty");
  return { token: (await signAdminToken(new Keys([new Secret(secret)]))).reveal() };
}

function readSecretFile(path: string): Uint8Array {
  try {
    return readFileSync(path);
  } catch (error) {
    // The path may be the secret itself, typed in the wrong place.
    return fail(`cannot read the file of --root-secret-file (${errnoOf(error)})`);
  }
}

async function askLogin(
  context: CommandContext,
  principal: string | undefined,
): Promise<Login | undefined> {
  const ask = async (prompt: string): Promise<string> =>
    decodeText(await readHidden(context, { prompt, bytesMax: SECRET_BYTES })).replace(/\r?\n$/, "");
  if (principal !== undefined) {
    if (context.globals.tokenFile) failUsage("use either --principal or --token-file, not both");
    return { principal, secret: context.environment.RIMROCK_PASSWORD || (await ask("Password: ")) };
  }
  const given = givenLogin(context);
  if (given !== undefined) return given;
  const token = (await ask("Token: ")).trim();
  return token === "" ? undefined : { token };
}

const logout = defineCommand({
  name: "logout",
  summary: "Remove a saved context and its credentials",
  description: `CONTEXT defaults to the current context. The token itself stays valid; to invalidate it, use
"rimrock token revoke". After "login --issuer", the provider is asked to revoke the session.`,
  operands: { kind: "words", placeholder: "[CONTEXT]" },
  examples: ["rimrock logout", "rimrock logout blue"],
  isLocal: true,
  run: async (_values, context) => {
    const stored = orFail(readContexts(context.environment));
    const { name, issuer, tokenFile, ...place } = contextNamed(
      stored,
      nameToForget(context, stored),
    );
    if (issuer && tokenFile)
      await signOff(context.openTransport(place.ca), place, tokenFile).catch(({ message }: Error) =>
        warn(context, `the session was not revoked at ${issuer}: ${message}`),
      );
    // No other context takes its place: the next command would reach a cluster by surprise.
    const current = stored.current === name ? undefined : stored.current;
    const contexts = stored.contexts.filter((other) => other.name !== name);
    writeContexts(context.environment, { current, contexts });
    return printDone(context, `removed context "${name}"`, { context: name });
  },
});

function nameToForget(context: CommandContext, { current }: Contexts): string {
  const { operands, master, globals, environment } = context;
  const usage = "specify one context; see: rimrock context list";
  // An address could match the administrator's context, whose token may be the only copy.
  if (master.source === "flag" || globals.cluster !== undefined) failUsage(usage);
  if (operands.words.length > 0) return oneOperand(context, usage);
  return (
    globals.context ??
    (environment.RIMROCK_CONTEXT || current || fail(`there is no current context; ${usage}`))
  );
}

const whoami = defineCommand({
  name: "whoami",
  summary: "Show the current cluster and your identity on it",
  examples: ["rimrock whoami", "rimrock whoami --cluster blue --json"],
  run: async (_values, context) => {
    const caller = await context.operator.whoami();
    const { kind, principal, cluster, credential, roles = [], open = [] } = caller;
    const { master, contextName } = context;
    const shared = {
      url: master.url,
      cluster,
      context: contextName,
      credential,
      expires: timeOf(caller.expires),
    };
    const facts = { ...shared, teams: roles.join(", "), "no login needed for": open.join(", ") };
    const json = { principal, kind, ...shared, roles, open };
    return printPage({ title: callerText(caller), facts, tables: [], next: [], json }, context);
  },
});

function callerText({ principal, kind }: rimrock.Caller): string {
  return principal === undefined ? kind : `${principal} (${kind})`;
}

const list = defineList({
  name: "context list",
  changedBy: [],
  summary: "List the saved contexts (cluster URLs with credentials)",
  examples: ["rimrock context list"],
  isLocal: true,
  run: async (_values, context) => {
    const stored = orFail(readContexts(context.environment));
    return printListing(context, {
      items: stored.contexts.map(({ name, url }) => ({
        name,
        url,
        current: name === stored.current,
      })),
      columns: {
        CURRENT: ({ current }) => (current ? "*" : ""),
        NAME: ({ name }) => name,
        URL: ({ url }) => url,
      },
      empty: "there are no saved contexts; create one with: rimrock login URL",
    });
  },
});

const use = defineCommand({
  name: "context use",
  summary: "Switch the current context",
  description: `With --cluster, the context is also changed to point to that cluster. The cluster must belong to
the same Rimrock installation.`,
  flags: {
    none: {
      kind: "switch",
      help: `unset the current context, so that commands use ${DEFAULT_MASTER}`,
    },
  },
  operands: { kind: "words", placeholder: "CONTEXT" },
  examples: [
    "rimrock context use prod",
    "rimrock context use prod --cluster blue",
    "rimrock context use --none",
  ],
  isLocal: true,
  run: async ({ none }, context) => {
    const { environment, globals, operands } = context;
    const usage = "specify either one context or --none; see: rimrock context list";
    if (none && operands.words.length > 0) failUsage(usage);
    const stored = orFail(readContexts(environment));
    const chosen = none ? undefined : contextNamed(stored, oneOperand(context, usage));
    const url = chosen ? clusterUrl(chosen.url, globals.cluster) : DEFAULT_MASTER;
    const contexts = stored.contexts.map((each) => (each === chosen ? { ...each, url } : each));
    writeContexts(environment, { current: chosen?.name, contexts });
    return printDone(context, `commands now use the cluster at ${url}`, {
      context: chosen?.name ?? null,
      url,
    });
  },
});

export const loginCommands = [login, logout, whoami, list, use];
