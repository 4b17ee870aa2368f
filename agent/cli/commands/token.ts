/** `rimrock token`: the credentials of one cluster. */

import { peekClaims } from "../../../worker/auth/tokens.ts";
import { descendantsOf } from "../../../worker/protocol/access/token-lineage.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import { pathOf } from "../../../worker/sdk/paths.ts";
import { createTeamToken, type TeamTerms } from "../../../worker/sdk/team-token.ts";
import { parseDurationMs } from "../../../worker/std/duration.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { warnIfIsolationUnset } from "../toolkit/access/isolation.ts";
import { importPasswords, readPasswords } from "../toolkit/access/passwords.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  fail,
  failUsage,
  oneOperand,
  orFail,
  someOperands,
} from "../toolkit/command.ts";
import { plainUrl } from "../toolkit/connection/cluster-url.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { type Noun, onlyOne } from "../toolkit/lookup/names.ts";
import { counted, printable, printJson, timeOf, warn } from "../toolkit/terminal/print.ts";

/** Ten years. */
const LIFETIME_SECONDS_MAX = 3_650 * 86_400;

export const roleFlag = {
  role: {
    kind: "texts",
    placeholder: "ROLE",
    help: "role that the framework may use (default *); a/% matches subroles of a",
  },
} as const satisfies Flags;

export const lifetimeFlag = {
  kind: "text",
  placeholder: "TIME",
  help: "time until it expires, such as 12h, 30d or forever",
} as const;

const create = defineCommand({
  name: "token create",
  summary: "Create an access token for a colleague, a framework or new machines",
  description: `Prints only the token on standard output. It cannot be shown again.

--team gives a colleague access to one team for 90 days, and also prints the command that logs
them in. They can deploy, run and see only that team's work. For other access, use --kind:

  operator   full access to this cluster; expires after 90 days by default
  viewer     read-only access; expires after 90 days by default
  framework  lets a scheduler run tasks in its roles; does not expire by default
  join       adds machines to the cluster as agents; expires after 1 hour by default
  fleet      lets "rimrock fleet serve" start and stop machines; does not expire by default`,
  flags: {
    team: { kind: "text", placeholder: "TEAM", help: "the only team that the token can work in" },
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "kind of token",
      choices: ["operator", "viewer", "framework", "join", "fleet"],
    },
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "name of the token's owner, used in access lists and the audit log (with --team, default: the team)",
    },
    ...roleFlag,
    lifetime: lifetimeFlag,
    description: {
      kind: "text",
      placeholder: "TEXT",
      help: 'note to show in "rimrock token list"',
    },
    uses: {
      kind: "integer",
      placeholder: "N",
      help: "join tokens: number of machines that may join (default 1)",
      minimum: 1,
      maximum: 1_000_000,
    },
    "name-pattern": {
      kind: "text",
      placeholder: "PATTERN",
      help: "join tokens: allowed machine names, such as 'rack1-*'",
    },
    attributes: {
      kind: "text",
      placeholder: "TEXT",
      help: "join tokens: attributes for the machines, such as 'rack:r1;zone:a'",
    },
  },
  examples: [
    "rimrock token create --team physics --description alice",
    "rimrock token create --kind operator --principal alice",
    "rimrock token create --kind framework --principal marathon --role web",
    "rimrock token create --kind join --uses 20 --name-pattern 'rack1-*'",
  ],
  run: async (values, context) => {
    const { kind, principal, role: roles, description, uses, attributes } = values;
    if (values.team !== undefined) {
      const others = ["kind", "role", "uses", "name-pattern", "attributes"] as const;
      const extra = others.find((name) => [values[name] ?? []].flat().length > 0);
      if (extra) failUsage(`use either --team or --${extra}, not both`);
      const lifetime_seconds = lifetimeSeconds(values.lifetime);
      return await invite(context, { team: values.team, principal, description, lifetime_seconds });
    }
    if (kind === undefined)
      failUsage(
        "--kind is required: operator, viewer, framework, join or fleet; for a colleague, use --team TEAM",
      );
    if (kind !== "join" && kind !== "fleet" && !principal)
      failUsage(
        "--principal NAME is required: the name of the person or framework that will use the token",
      );
    const terms = {
      kind,
      principal: principal ?? (kind === "fleet" ? "fleet-runner" : undefined),
      roles,
      description,
      uses,
      attributes,
      name_pattern: values["name-pattern"],
      lifetime_seconds: lifetimeSeconds(values.lifetime),
    };
    const { id, token, expires } = await context.operator.tokens.create(terms);
    if (kind === "framework") await warnIfIsolationUnset(context);
    if (context.json) return printJson(context, { id, token, expires: timeOf(expires) ?? null });
    context.terminal.out(`${token}\n`);
    const lines = [
      saveText({ id, expires }),
      ...nextSteps(terms, { url: plainUrl(context.master.url), token }),
    ];
    context.terminal.err(`${lines.join("\n")}\n`);
    return 0;
  },
});

export async function invite(
  context: CommandContext,
  terms: Omit<TeamTerms, "url">,
): Promise<number> {
  const { operator, terminal, master, json } = context;
  const url = plainUrl(master.url);
  const { id, token, expires, login, warning } = await createTeamToken(operator, { ...terms, url });
  if (warning) warn(context, warning);
  if (json) return printJson(context, { id, token, expires: timeOf(expires) ?? null, login });
  terminal.out(`${token}\n`);
  const send = `Send this line to your colleague privately. It logs them in to team ${terms.team}:`;
  terminal.err(`${saveText({ id, expires })}\n${printable(send)}\n  ${login}\n`);
  return 0;
}

function saveText({ id, expires }: Pick<rimrock.Token, "id" | "expires">): string {
  return `Save this token now; it cannot be shown again. Its ID is ${id}, and it is valid until ${timeOf(expires) ?? "revoked"}.`;
}

/** 0 means no expiry. */
export function lifetimeSeconds(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (text === "forever") return 0;
  const parsed = parseDurationMs(text, { bareUnit: "secs" });
  const seconds = parsed.ok ? Math.floor(parsed.value / 1_000) : 0;
  if (seconds >= 1 && seconds <= LIFETIME_SECONDS_MAX) return seconds;
  failUsage(`--lifetime must be a duration from 1s to 3650d, or "forever", not "${text}"`);
}

function nextSteps(
  { kind, principal, name_pattern }: rimrock.CreateToken,
  { url, token }: { readonly url: string; readonly token: string },
): readonly string[] {
  if (kind === "join") {
    const script = url + pathOf("GET /agent/install", {});
    const install = `  curl -fsSL ${script} | sudo sh -s -- --join ${token}`;
    if (!name_pattern) return ["To install the agent, run this on the new machine:", install];
    return [
      `To install the agent, run this on the new machine, with a NAME that matches ${name_pattern}:`,
      `${install} --name NAME`,
    ];
  }
  if (kind === "fleet")
    return [
      "To start a runner, save the token in a file that only the runner can read, and run:",
      `  rimrock fleet serve fleets.yaml --master ${url} --token-file FILE`,
    ];
  if (kind !== "framework")
    return ["To log in, run this and paste the token at the prompt:", `  rimrock login ${url}`];
  return [
    `Configure the framework with the master URL ${url}, and pass the token in RIMROCK_TOKEN or as a bearer token.`,
    `For a Mesos client library, use ${principal} as the principal and the token as the secret.`,
  ];
}

const list = defineList({
  name: "token list",
  changedBy: ["audit"],
  summary: "List the cluster's tokens, passwords and machine keys",
  examples: ["rimrock token list", "rimrock token list --json"],
  run: async (_values, context) =>
    printListing(context, {
      items: ((await context.operator.tokens.list()).tokens ?? []).map((token) => ({
        ...token,
        created: timeOf(token.created),
        expires: timeOf(token.expires) ?? null,
      })),
      columns: {
        ID: ({ id }) => id,
        KIND: ({ kind }) => kind,
        PRINCIPAL: ({ principal }) => principal,
        EXPIRES: ({ expires }) => expires ?? "never",
        "CREATED BY": ({ created_by }) => created_by ?? "-",
        DETAILS: termsText,
        DESCRIPTION: ({ description }) => description ?? "",
      },
      empty: "this cluster has no credentials yet; see: rimrock token create --help",
    }),
});

function termsText(token: Omit<rimrock.Token, "created" | "expires">): string {
  const { roles = [], uses_left, name_pattern, attributes, machine, joined_with } = token;
  const terms = [
    machine && `machine ${machine}`,
    joined_with && `joined with ${joined_with}`,
    roles.length > 0 && `roles ${roles.join(" ")}`,
    uses_left !== undefined && `${counted(uses_left, "use")} left`,
    name_pattern && `names ${name_pattern}`,
    attributes,
  ];
  return terms.filter(Boolean).join(", ") || "-";
}

const credentialNoun: Noun<rimrock.Token> = {
  noun: "credential",
  list: "rimrock token list",
  idsOf: ({ id }) => [id],
  namesOf: ({ principal, machine }) => (machine ? [principal, machine] : [principal]),
  textOf: ({ id }) => id,
};

const revoke = defineCommand({
  name: "token revoke",
  summary: "Revoke tokens, passwords or machine keys",
  description: `ID is a credential ID from "rimrock token list", or the name of a principal or machine that has
exactly one credential. Open connections that use a revoked credential are closed, but running
tasks are not stopped. An agent whose machine key is revoked becomes unreachable. A framework has
at least 10 minutes to reconnect with another credential before it is removed with its tasks.

Credentials that were created with the revoked one, directly or indirectly, stay valid, and the
command lists them. Use --recursive and --machines to revoke them at the same time.`,
  flags: {
    recursive: {
      kind: "switch",
      help: "also revoke the tokens and passwords created with this credential",
    },
    machines: {
      kind: "switch",
      help: "also revoke the keys of machines that joined through this credential",
    },
  },
  operands: { kind: "words", placeholder: "ID..." },
  examples: ["rimrock token revoke 5f0c2a9e41d7b368", "rimrock token revoke alice --recursive"],
  run: async ({ recursive, machines }, context) => {
    const { operator, terminal, json } = context;
    const words = someOperands(context, "credential");
    const { tokens: stored = [] } = await operator.tokens.list();
    const chosen = words.map((word) => credentialNamed(word, stored));
    const isIncluded = ({ form }: rimrock.Token) => (form === "key" ? machines : recursive);
    const options = { recursive: recursive || undefined, machines: machines || undefined };
    const revoked = new Set<rimrock.Token>();
    for (const token of chosen) {
      if (revoked.has(token)) continue;
      await operator.tokens.revoke(token.id, options);
      for (const each of [token, ...descendantsOf(token, stored).filter(isIncluded)]) {
        if (!json && !revoked.has(each)) terminal.out(`revoked credential ${holderText(each)}\n`);
        revoked.add(each);
      }
    }
    if (recursive || machines) await revokeSurvivors(operator, revoked);
    const created = new Set(chosen.flatMap((token) => descendantsOf(token, stored)));
    const valid = [...created].filter((token) => !revoked.has(token));
    if (valid.length > 0) terminal.err(survivorsText(valid));
    if ([...revoked].some(({ kind }) => kind === "operator"))
      terminal.err(await ownerlessHooksText(operator));
    return json
      ? printJson(
          context,
          Array.from(revoked, ({ id }) => id),
        )
      : 0;
  },
});

/** Rotating a token must not end alerts unnoticed. */
async function ownerlessHooksText(operator: Operator): Promise<string> {
  try {
    const { hooks } = await operator.hooks.list();
    const lines = hooks
      .filter(({ disabled, owner }) => disabled && owner === undefined)
      .map(
        ({ name, origin }) =>
          `webhook ${name} has no owner and is disabled. If ${origin} may get the events that you ` +
          `see, run: rimrock hook enable ${name}; otherwise: rimrock hook delete ${name}\n`,
      );
    return lines.join("");
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    // The revocation has succeeded. The caller may have revoked its own token.
    return "a revoked token's webhooks stop; check them with: rimrock hook list\n";
  }
}

function holderText({ id, machine, principal }: rimrock.Token): string {
  return printable(`${id} of ${machine ?? principal}`);
}

/** An older cluster ignores the flags. */
async function revokeSurvivors(
  operator: Operator,
  revoked: ReadonlySet<rimrock.Token>,
): Promise<void> {
  const ids = new Set(Array.from(revoked, ({ id }) => id));
  const { tokens = [] } = await operator.tokens.list().catch((error: unknown) => {
    // The caller has revoked its own token.
    if (SchedulerError.is(error) && error.status === 401) return { tokens: [] };
    throw error;
  });
  for (const { id } of tokens) if (ids.has(id)) await operator.tokens.revoke(id);
}

function survivorsText(valid: readonly rimrock.Token[]): string {
  const lines = valid.map((token) => {
    const { kind, form, created, created_with, joined_with } = token;
    const doubt =
      (created_with ?? joined_with)
        ? ""
        : " (by the same principal, possibly with another credential)";
    return `  ${holderText(token)}: ${kind} ${form}, created ${timeOf(created)}${doubt}`;
  });
  const ids = shellLine(valid.map(({ id }) => id));
  const head = "These credentials were created with a revoked one, and are still valid:";
  return `${head}\n${lines.join("\n")}\nTo revoke them too: rimrock token revoke --recursive ${ids}\n`;
}

/** Accepts no prefix, because a revocation cannot be undone. A leaked token stands for its id. */
function credentialNamed(typed: string, stored: readonly rimrock.Token[]): rimrock.Token {
  const word = peekClaims(new Secret(typed))?.jti ?? typed;
  const byId = stored.find(({ id }) => id === word);
  const found = byId
    ? [byId]
    : stored.filter(({ principal, machine }) => principal === word || machine === word);
  if (found.length > 0) return orFail(onlyOne(word, found, credentialNoun));
  if (/^admin(-[\da-f]+)?$/.test(word))
    fail(
      "the administrator token cannot be revoked; to invalidate it, rotate the root secret (RIMROCK_SECRET)",
    );
  fail(`there is no credential "${word}": see: ${credentialNoun.list}`);
}

const importFile = defineCommand({
  name: "token import",
  summary: "Import passwords from a Mesos credentials file",
  description: `FILE is either JSON, {"credentials": [{"principal": "…", "secret": "…"}]}, or text with a
principal (user name) and its password on each line. With the default kind, mesos, a principal
can do everything that the access lists allow, except change credentials or access lists.`,
  flags: {
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "kind of access to grant",
      choices: ["mesos", "operator", "viewer", "framework"],
      fallback: "mesos",
    },
    ...roleFlag,
    replace: { kind: "switch", help: "also revoke the passwords that are not in the file" },
  },
  operands: { kind: "words", placeholder: "FILE" },
  examples: [
    "rimrock token import credentials.json",
    "rimrock token import batch.txt --kind framework --role batch",
  ],
  run: async ({ kind, role: roles, replace }, context) => {
    const credentials = readPasswords(oneOperand(context, "specify one credentials file"));
    const revoked = await importPasswords(context.operator, { credentials, kind, roles, replace });
    const sentence = `${counted(credentials.length, "password")} imported, ${revoked.length} revoked`;
    return printDone(context, sentence, { imported: credentials.length, revoked });
  },
});

export const tokenCommands = [create, list, revoke, importFile];
