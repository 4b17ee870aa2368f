/** `rimrock token`: the credentials of one cluster. */

import { peekClaims } from "../../../worker/auth/tokens.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { descendantsOf } from "../../../worker/protocol/token-lineage.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import { pathOf } from "../../../worker/sdk/paths.ts";
import { parseDurationMs } from "../../../worker/std/duration.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { printDone } from "../toolkit/change.ts";
import { plainUrl } from "../toolkit/cluster-url.ts";
import {
  defineCommand,
  type Flags,
  fail,
  failUsage,
  oneOperand,
  orFail,
  someOperands,
} from "../toolkit/command.ts";
import { warnIfIsolationUnset } from "../toolkit/isolation.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { type Noun, onlyOne } from "../toolkit/names.ts";
import { importPasswords, readPasswords } from "../toolkit/passwords.ts";
import { counted, printable, printJson, timeOf } from "../toolkit/print.ts";

/** Ten years. */
const LIFETIME_SECONDS_MAX = 3_650 * 86_400;

export const roleFlag = {
  role: {
    kind: "texts",
    placeholder: "ROLE",
    help: "role that a framework may use; a/% covers those below a; without it, the role *",
  },
} as const satisfies Flags;

const create = defineCommand({
  name: "token create",
  summary: "Let in a person, a framework or machines",
  description: `Prints the token alone on standard output; it cannot be shown again. An operator may do
everything in this cluster, a viewer may read it, a framework may use its roles, and a join
token adds machines. Unless --lifetime is given, the token of an operator or viewer lasts
90 days, a join token one hour, and a framework's until it is revoked.`,
  flags: {
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "what it is for",
      choices: ["operator", "viewer", "framework", "join"],
    },
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "its holder's name in access lists and the audit",
    },
    ...roleFlag,
    lifetime: { kind: "text", placeholder: "TIME", help: "such as 12h or 30d, or forever" },
    description: { kind: "text", placeholder: "TEXT", help: "a note for the list" },
    uses: {
      kind: "integer",
      placeholder: "N",
      help: "how many machines may join (default 1)",
      minimum: 1,
      maximum: 1_000_000,
    },
    "name-pattern": {
      kind: "text",
      placeholder: "PATTERN",
      help: "names that the machines may have, such as 'rack1-*'",
    },
    attributes: {
      kind: "text",
      placeholder: "TEXT",
      help: "attributes that the machines get, such as 'rack:r1;zone:a'",
    },
  },
  examples: [
    "rimrock token create --kind operator --principal alice",
    "rimrock token create --kind framework --principal marathon --role web",
    "rimrock token create --kind join --uses 20 --name-pattern 'rack1-*'",
  ],
  run: async (values, context) => {
    const { kind, principal, role: roles, description, uses, attributes } = values;
    if (kind === undefined) failUsage("give --kind operator, viewer, framework or join");
    if (kind !== "join" && !principal) failUsage("name its holder with --principal NAME");
    const terms = {
      kind,
      principal,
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
      `This token is shown once. Its id is ${id}; it is valid until ${timeOf(expires) ?? "revoked"}.`,
      ...nextSteps(terms, { url: plainUrl(context.master.url), token }),
    ];
    context.terminal.err(`${lines.join("\n")}\n`);
    return 0;
  },
});

/** 0 means no expiry. */
function lifetimeSeconds(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (text === "forever") return 0;
  const parsed = parseDurationMs(text, { bareUnit: "secs" });
  const seconds = parsed.ok ? Math.floor(parsed.value / 1_000) : 0;
  if (seconds >= 1 && seconds <= LIFETIME_SECONDS_MAX) return seconds;
  failUsage(`--lifetime is a time from 1s to 3650d, or forever, not "${text}"`);
}

function nextSteps(
  { kind, principal, name_pattern }: rimrock.CreateToken,
  { url, token }: { readonly url: string; readonly token: string },
): readonly string[] {
  if (kind === "join") {
    const script = url + pathOf("GET /agent/install", {});
    const install = `  curl -fsSL ${script} | sudo sh -s -- --join ${token}`;
    if (!name_pattern) return ["On the machine:", install];
    return [`On the machine, with a NAME like ${name_pattern}:`, `${install} --name NAME`];
  }
  if (kind !== "framework")
    return ["Its holder enters it at the prompt of:", `  rimrock login ${url}`];
  return [
    `Give the framework the master ${url}, and the token as RIMROCK_TOKEN or as a bearer token.`,
    `A Mesos client takes it as the secret of the principal ${principal}.`,
  ];
}

const list = defineList({
  name: "token list",
  changedBy: ["audit"],
  summary: "List the cluster's tokens, passwords and keys of machines",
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
        "MADE BY": ({ created_by }) => created_by ?? "-",
        TERMS: termsText,
        DESCRIPTION: ({ description }) => description ?? "",
      },
      empty: "this cluster has no credentials yet: rimrock token create --help",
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
  summary: "Revoke tokens, passwords or keys of machines, and end their open streams",
  description: `Name each by its id, or by its principal or machine if that has only one. The command lists
the credentials that were created with a revoked one, directly or through others. They stay valid,
unless --recursive or --machines revokes them in the same step.`,
  flags: {
    recursive: { kind: "switch", help: "also revoke the tokens and passwords that it created" },
    machines: { kind: "switch", help: "also revoke the keys of machines that joined through it" },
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
        if (!json && !revoked.has(each)) terminal.out(`${holderText(each)} is revoked\n`);
        revoked.add(each);
      }
    }
    if (recursive || machines) await revokeSurvivors(operator, revoked);
    const created = new Set(chosen.flatMap((token) => descendantsOf(token, stored)));
    const valid = [...created].filter((token) => !revoked.has(token));
    if (valid.length > 0) terminal.err(survivorsText(valid));
    return json
      ? printJson(
          context,
          Array.from(revoked, ({ id }) => id),
        )
      : 0;
  },
});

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
      (created_with ?? joined_with) ? "" : " with this or another credential of its creator";
    return `  ${holderText(token)}: ${kind} ${form}, created ${timeOf(created)}${doubt}`;
  });
  const ids = shellLine(valid.map(({ id }) => id));
  return `Still valid, and created with a revoked credential:\n${lines.join("\n")}\nTo revoke them too: rimrock token revoke --recursive ${ids}\n`;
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
    fail("the administrator's token ends only with its root secret: rotate that");
  fail(`there is no credential "${word}": see: ${credentialNoun.list}`);
}

const importFile = defineCommand({
  name: "token import",
  summary: "Import the passwords of a Mesos credentials file",
  description: `The file is Mesos' JSON, or has a principal and its secret on each line. As in Mesos, the kind
mesos may do all that the access lists allow, but cannot change credentials or access lists.`,
  flags: {
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "what the principals become",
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
    const credentials = readPasswords(oneOperand(context, "name one credentials file"));
    const revoked = await importPasswords(context.operator, { credentials, kind, roles, replace });
    const sentence = `${counted(credentials.length, "password")} imported, ${revoked.length} revoked`;
    return printDone(context, sentence, { imported: credentials.length, revoked });
  },
});

export const tokenCommands = [create, list, revoke, importFile];
