/** `rimrock issuer`: the OpenID Connect issuers whose tokens a deployment accepts. */

import { trustsUnverifiedEmail } from "../../../worker/auth/login-rules.ts";
import { DEFAULT_CLUSTER } from "../../../worker/protocol/deployment.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { decodeText, jsonMistake, parseJsonFile, readTextFile } from "../../options/text-files.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  orFail,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { pairs } from "../toolkit/tasks/run-command.ts";
import { readHidden } from "../toolkit/terminal/hidden-input.ts";
import { counted, printJson, warn } from "../toolkit/terminal/print.ts";
import { roleFlag } from "./token.ts";

const RULE_FIELDS = ["claims", "kind", "principal", "roles", "cluster", "allow_unverified_email"];
const CLIENT_SECRET_BYTES = 2_048;

const set = defineCommand({
  name: "issuer set",
  summary: "Add or update a trusted OpenID Connect (OIDC) identity provider",
  description: `Requires the administrator token. Rules map the claims in the provider's tokens to access.
--claim, --kind, --principal and --role define a single rule. For several rules, pass --rules a
JSON file like the one below; the first rule whose claims all match applies.

  [{"claims": {"email": "*@example.com"}, "kind": "viewer", "principal": "{email}"}]

A rule can also set "roles", "cluster" (default: the current cluster) and
"allow_unverified_email". A claim's name can be a path, such as realm_access.roles.

The stored client secret is kept while --issuer and --audience stay the same. To replace only the
secret, pass only NAME and --client-secret-file.`,
  flags: {
    issuer: {
      kind: "text",
      placeholder: "URL",
      help: 'issuer URL: the "iss" claim of the provider\'s tokens',
    },
    audience: { kind: "text", placeholder: "TEXT", help: 'required value of the "aud" claim' },
    browser: {
      kind: "switch",
      help: "show it on the web UI's sign-in page; --audience is the client ID",
    },
    "client-secret-file": {
      kind: "text",
      placeholder: "FILE",
      help: "file with the client secret; - reads a prompt or standard input",
    },
    "no-client-secret": { kind: "switch", help: "remove the stored client secret" },
    scope: {
      kind: "texts",
      placeholder: "SCOPE",
      help: "additional scope to request at sign-in, such as offline_access",
    },
    "jwks-uri": {
      kind: "text",
      placeholder: "URL",
      help: "URL of the signing keys, if OIDC discovery does not provide it",
    },
    claim: {
      kind: "texts",
      placeholder: "NAME=PATTERN",
      help: "claim that must match; * is a wildcard",
    },
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "kind of access to grant",
      choices: ["operator", "viewer", "framework"],
    },
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "name to give the caller; {CLAIM} inserts the value of a claim",
    },
    ...roleFlag,
    "allow-unverified-email": {
      kind: "switch",
      help: "accept an email claim without email_verified=true",
    },
    rules: { kind: "text", placeholder: "FILE", help: "file with a JSON array of rules" },
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: [
    "rimrock issuer set ci --issuer https://ci.example.com --audience rimrock --claim repository=acme/site --kind framework --principal ci",
    "rimrock issuer set staff --issuer https://id.example.com --audience rimrock --rules rules.json",
    "rimrock issuer set staff --client-secret-file -",
  ],
  run: async (values, context) => {
    const { issuer, audience, claim, kind, principal, role: roles, rules: file, browser } = values;
    const { "client-secret-file": secretFile, "no-client-secret": dropsSecret, scope } = values;
    const { "allow-unverified-email": allowsUnverified, "jwks-uri": jwks_uri } = values;
    const name = oneOperand(context, "specify one name for the issuer, such as github");
    if (dropsSecret && secretFile !== undefined)
      failUsage("use either --client-secret-file or --no-client-secret, not both");
    const readSecret = async (): Promise<string | undefined> => {
      if (dropsSecret) return "";
      return secretFile === undefined ? undefined : await readClientSecret(context, secretFile);
    };
    const hasRuleFlags =
      kind || principal || claim.length > 0 || roles.length > 0 || allowsUnverified;
    const hasSettings = issuer || audience || file || browser || jwks_uri || scope.length > 0;
    if (!hasSettings && !hasRuleFlags && (dropsSecret || secretFile !== undefined))
      return await setOnlySecret(context, name, readSecret);
    if (!issuer || !audience) failUsage("--issuer URL and --audience TEXT are required");
    if (file && hasRuleFlags)
      failUsage(
        "use either --rules or the single-rule flags (--claim, --kind, --principal, --role, " +
          "--allow-unverified-email), not both",
      );
    const allow_unverified_email = allowsUnverified || undefined;
    const given = file
      ? readRules(file)
      : [{ ...ruleOf(claim, { kind, principal, roles }), allow_unverified_email }];
    const { cluster } = await context.operator.whoami();
    const rules = given.map((rule) => ({ ...rule, cluster: rule.cluster ?? cluster }));
    const scopes = scope.length > 0 ? scope : undefined;
    const message = {
      name,
      issuer,
      audience,
      jwks_uri,
      rules,
      browser: browser || undefined,
      scopes,
    };
    const before = await issuerNamed(context, name);
    const after = await store(context, { ...message, client_secret: await readSecret() });
    if (after) warnOfUnverifiedEmail(context, after);
    if (before?.has_client_secret && !after?.has_client_secret && !dropsSecret)
      warn(
        context,
        "the client secret was removed, because --issuer or --audience changed; to store one, " +
          `run: rimrock issuer set ${name} --client-secret-file -`,
      );
    return printDone(
      context,
      `issuer ${name} is now trusted, with ${counted(rules.length, "rule")}`,
      message,
    );
  },
});

function warnOfUnverifiedEmail(context: CommandContext, issuer: rimrock.Issuer): void {
  if (!trustsUnverifiedEmail(issuer)) return;
  warn(
    context,
    `a rule of issuer ${issuer.name} uses the email address, but accepts tokens without ` +
      "email_verified, so users who can choose their address could sign in as someone else; " +
      `repeat "rimrock issuer set ${issuer.name}" with --claim email_verified=true, or with ` +
      "--allow-unverified-email if the provider controls all addresses",
  );
}

async function setOnlySecret(
  context: CommandContext,
  name: string,
  readSecret: () => Promise<string | undefined>,
): Promise<number> {
  const stored =
    (await issuerNamed(context, name)) ??
    fail(`there is no issuer ${name}; to add it, also specify --issuer, --audience and a rule`);
  const client_secret = await readSecret();
  await store(context, { ...stored, client_secret });
  const done = `${client_secret ? "stored" : "removed"} the client secret of issuer ${name}`;
  return printDone(context, done, { name, has_client_secret: Boolean(client_secret) });
}

/** Returns what was stored. An earlier release drops the fields that it does not know. */
async function store(
  context: CommandContext,
  issuer: rimrock.Issuer,
): Promise<rimrock.Issuer | undefined> {
  await context.operator.issuers.set(issuer);
  const stored = await issuerNamed(context, issuer.name);
  if ((issuer.client_secret && !stored?.has_client_secret) || (issuer.scopes && !stored?.scopes))
    fail(
      `issuer ${issuer.name} was saved without its client secret and scopes, because the ` +
        "cluster runs an earlier release; upgrade it, and run this command again",
    );
  return stored;
}

async function issuerNamed(
  { operator }: CommandContext,
  name: string,
): Promise<rimrock.Issuer | undefined> {
  return (await operator.issuers.list()).issuers?.find((issuer) => issuer.name === name);
}

/** No message quotes `file`, which may be the secret typed in the wrong place. */
async function readClientSecret(context: CommandContext, file: string): Promise<string> {
  const asked = { prompt: "Client secret: ", bytesMax: CLIENT_SECRET_BYTES };
  const text =
    file === "-"
      ? decodeText(await readHidden(context, asked))
      : orFail(readTextFile(file), (why) => fail(`the file of --client-secret-file: ${why}`));
  return text.trim() || fail("the client secret is empty; to remove it, use --no-client-secret");
}

function ruleOf(
  texts: readonly string[],
  { kind, principal, roles }: Partial<rimrock.IssuerRule>,
): rimrock.IssuerRule {
  if (!kind || !principal || texts.length === 0)
    failUsage("specify either --claim, --kind and --principal, or --rules FILE");
  const claims = new Map(orFail(pairs("claim", texts), failUsage));
  if (claims.size < texts.length)
    failUsage(
      "--claim names the same claim twice; to accept several values, write one rule for each in a --rules file",
    );
  return { claims: Object.fromEntries(claims), kind, principal, roles };
}

function readRules(path: string): readonly rimrock.IssuerRule[] {
  const refuse = (why: string): never => fail(`the rules file ${path}: ${why}`);
  const list = orFail(readTextFile(path), refuse);
  if (!/^\s*\[.*\]\s*$/s.test(list)) refuse("expected a JSON array of rules");
  orFail(parseJsonFile(list), refuse);
  // The decoder reads whole messages only.
  const text = `{"name":"","issuer":"","audience":"","rules":${list}}`;
  const decoded = decodeJson("rimrock.operator.Issuer", text);
  if (!decoded.ok) return refuse(jsonMistake(text, decoded.error));
  // The decoder skips unknown fields, but a misspelt "cluster" would open another cluster.
  const fields: string[] = JSON.parse(text).rules.flatMap(Object.keys);
  const unknown = fields.find((field) => !RULE_FIELDS.includes(field));
  if (unknown !== undefined)
    refuse(`unknown field "${unknown}"; a rule can have ${RULE_FIELDS.join(", ")}`);
  return decoded.value.rules ?? [];
}

const list = defineList({
  name: "issuer list",
  changedBy: ["audit"],
  summary: "List the trusted OIDC identity providers, one row per rule",
  examples: ["rimrock issuer list", "rimrock issuer list --json"],
  run: async (_values, context) => {
    const { issuers = [] } = await context.operator.issuers.list();
    for (const issuer of issuers) warnOfUnverifiedEmail(context, issuer);
    if (context.json) return printJson(context, issuers);
    return printListing(context, {
      items: issuers.flatMap(({ rules = [], ...issuer }) =>
        rules.map((rule) => ({ ...issuer, ...rule })),
      ),
      columns: {
        NAME: ({ name }) => name,
        ISSUER: ({ issuer }) => issuer,
        AUDIENCE: ({ audience }) => audience,
        CLUSTER: ({ cluster = DEFAULT_CLUSTER }) => cluster,
        KIND: ({ kind }) => kind,
        PRINCIPAL: ({ principal }) => principal,
        ROLES: ({ roles = [] }) => roles.join(" ") || "-",
        CLAIMS: ({ claims = {} }) =>
          Object.entries(claims)
            .map((pair) => pair.join("="))
            .join(" "),
        BROWSER: ({ browser, has_client_secret }) =>
          browser ? `yes${has_client_secret ? ", with secret" : ""}` : "no",
      },
      empty: "there are no trusted OIDC issuers; see: rimrock issuer set --help",
    });
  },
});

const remove = defineCommand({
  name: "issuer delete",
  summary: "Stop trusting an OIDC identity provider",
  description: `The provider's tokens are no longer accepted. Services and jobs that its users saved can no
longer start new tasks.`,
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock issuer delete ci"],
  run: async (_values, context) => {
    const name = oneOperand(context, "specify one issuer; see: rimrock issuer list");
    await context.operator.issuers.remove(name);
    return printDone(context, `issuer ${name} is no longer trusted`, { name });
  },
});

export const issuerCommands = [set, list, remove];
