/** The commands that store, choose, show and forget logins. */

import { resolve } from "node:path";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { decodeText } from "../../options/text-files.ts";
import { printDone } from "../toolkit/change.ts";
import { clusterUrl, isLoopbackHost, plainUrl } from "../toolkit/cluster-url.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  orFail,
} from "../toolkit/command.ts";
import {
  type Contexts,
  contextNamed,
  type Login,
  readContexts,
  saveContext,
  writeContexts,
} from "../toolkit/contexts.ts";
import { readHidden } from "../toolkit/hidden-input.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { DEFAULT_MASTER } from "../toolkit/parse.ts";
import { printable, printPage, timeOf, warn } from "../toolkit/print.ts";
import { connect, givenHeaders, givenLogin } from "../toolkit/target.ts";

/** Servers refuse longer headers. */
const SECRET_BYTES = 32 * 1024;

const login = defineCommand({
  name: "login",
  summary: "Check a token, and store it with the cluster's address as the current context",
  description: `The token comes from --token-file, RIMROCK_TOKEN, standard input or a prompt. A token file is
stored by its path and read anew for every request. Headers and --ca are stored too. Leave the
token empty for an open cluster, or if the headers identify you. --context names the context.`,
  flags: {
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "log in with this principal's password instead of a token",
    },
  },
  operands: { kind: "words", placeholder: "URL" },
  examples: [
    "rimrock login https://rimrock.example.com",
    "rimrock login https://rimrock.example.com --cluster blue --context blue",
    "rimrock login http://127.0.0.1:5050 --token-file .rimrock/admin-token",
  ],
  isLocal: true,
  run: async ({ principal }, context) => {
    const { globals, environment } = context;
    const url = loginUrl(context);
    const headers = givenHeaders(context);
    const given = await askLogin(context, principal);
    const target = { url, ...given, headers, ca: globals.ca && resolve(globals.ca) };
    const caller = await connect(target, context.openTransport).operator.whoami();
    if (caller.kind === "join") fail("a join token is for a machine: give it to the installer");
    if (caller.principal === undefined && given !== undefined) {
      warn(context, "this cluster is open to readers, so it has not checked the credentials");
    }
    const wanted = globals.context ?? environment.RIMROCK_CONTEXT;
    const { name, path } = saveContext(environment, { name: wanted, ...target });
    const overriding = ["RIMROCK_MASTER", "RIMROCK_CONTEXT"].find(
      (variable) => ![url, name].includes(environment[variable] || name),
    );
    if (overriding) warn(context, `${overriding} is set, and overrides the current context`);
    const sentence = `logged in to ${url} as ${callerText(caller)}; context "${name}" in ${path}`;
    return printDone(context, printable(sentence), { context: name, url, ...caller });
  },
});

/** No message quotes the operand, which may be a token typed in the wrong place. */
function loginUrl(context: CommandContext): string {
  const { operands, master, globals } = context;
  const usage = "give the address only, and the token at the prompt: rimrock login https://HOST";
  const usesMaster = operands.words.length === 0 && master.source !== "default";
  const text = usesMaster ? master.url : oneOperand(context, usage);
  const scheme = isLoopbackHost(text.replace(/(:\d+)?(\/.*)?$/, "")) ? "http" : "https";
  const url = text.includes("://") ? text : `${scheme}://${text}`;
  if (!/^https?:/i.test(url) || !URL.canParse(url) || text.startsWith("eyJ")) failUsage(usage);
  const { protocol, hostname, username, password } = new URL(url);
  if (username || password) failUsage(usage);
  if (protocol === "http:" && !isLoopbackHost(hostname)) {
    warn(context, "this address is plain http: others on the network can read the credentials");
  }
  return clusterUrl(plainUrl(url), globals.cluster);
}

async function askLogin(
  context: CommandContext,
  principal: string | undefined,
): Promise<Login | undefined> {
  const ask = async (prompt: string): Promise<string> =>
    decodeText(await readHidden(context, { prompt, bytesMax: SECRET_BYTES })).replace(/\r?\n$/, "");
  if (principal !== undefined) {
    if (context.globals.tokenFile) failUsage("give --principal or --token-file, not both");
    return { principal, secret: context.environment.RIMROCK_PASSWORD || (await ask("Password: ")) };
  }
  const given = givenLogin(context);
  if (given !== undefined) return given;
  const token = (await ask("Token: ")).trim();
  return token === "" ? undefined : { token };
}

const logout = defineCommand({
  name: "logout",
  summary: "Forget a context and its credentials",
  description: "The token stays valid: rimrock token revoke ends it.",
  operands: { kind: "words", placeholder: "[CONTEXT]" },
  examples: ["rimrock logout", "rimrock logout blue"],
  isLocal: true,
  run: async (_values, context) => {
    const stored = orFail(readContexts(context.environment));
    const { name } = contextNamed(stored, nameToForget(context, stored));
    // No other context takes its place: the next command would reach a cluster by surprise.
    const current = stored.current === name ? undefined : stored.current;
    const contexts = stored.contexts.filter((other) => other.name !== name);
    writeContexts(context.environment, { current, contexts });
    return printDone(context, `the context "${name}" is forgotten`, { context: name });
  },
});

function nameToForget(context: CommandContext, { current }: Contexts): string {
  const { operands, master, globals, environment } = context;
  const usage = "name one context of: rimrock context list";
  // An address could match the administrator's context, whose token may be the only copy.
  if (master.source === "flag" || globals.cluster !== undefined) failUsage(usage);
  if (operands.words.length > 0) return oneOperand(context, usage);
  return (
    globals.context ??
    (environment.RIMROCK_CONTEXT || current || fail(`no context is current: ${usage}`))
  );
}

const whoami = defineCommand({
  name: "whoami",
  summary: "Show which cluster the commands reach, and as whom",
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
    const facts = { ...shared, roles: roles.join(", "), "open to all": open.join(", ") };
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
  summary: "List the stored logins",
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
      empty: "there is no context yet: rimrock login URL",
    });
  },
});

const use = defineCommand({
  name: "context use",
  summary: "Choose the context that commands use",
  description: "With --cluster, the context moves to that cluster of its deployment.",
  flags: {
    none: { kind: "switch", help: `choose none, so that commands reach ${DEFAULT_MASTER}` },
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
    const usage = "name one context, or give --none";
    if (none && operands.words.length > 0) failUsage(usage);
    const stored = orFail(readContexts(environment));
    const chosen = none ? undefined : contextNamed(stored, oneOperand(context, usage));
    const url = chosen ? clusterUrl(chosen.url, globals.cluster) : DEFAULT_MASTER;
    const contexts = stored.contexts.map((each) => (each === chosen ? { ...each, url } : each));
    writeContexts(environment, { current: chosen?.name, contexts });
    return printDone(context, `commands now reach ${url}`, { context: chosen?.name ?? null, url });
  },
});

export const loginCommands = [login, logout, whoami, list, use];
