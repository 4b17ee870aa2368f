/** `rimrock issuer`: the OpenID Connect issuers whose tokens a deployment accepts. */

import { DEFAULT_CLUSTER } from "../../../worker/protocol/deployment.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { jsonMistake, parseJsonFile, readTextFile } from "../../options/text-files.ts";
import { printDone } from "../toolkit/change.ts";
import { defineCommand, fail, failUsage, oneOperand, orFail } from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { counted, printJson } from "../toolkit/print.ts";
import { pairs } from "../toolkit/run-command.ts";
import { roleFlag } from "./token.ts";

const RULE_FIELDS = ["claims", "kind", "principal", "roles", "cluster"];

const set = defineCommand({
  name: "issuer set",
  summary: "Trust an OpenID Connect issuer, or replace its entry",
  description: `Only the administrator can. --claim, --kind, --principal and --role make one rule. For several,
give --rules a file like this; the first rule whose claims all match decides:

  [{"claims": {"email": "*@example.com"}, "kind": "viewer", "principal": "{email}"}]

A rule may also have "roles" and "cluster". Its cluster defaults to the one that you call.`,
  flags: {
    issuer: { kind: "text", placeholder: "URL", help: "the iss claim of its tokens" },
    audience: { kind: "text", placeholder: "TEXT", help: "the aud claim that tokens must have" },
    browser: { kind: "switch", help: "offer it on the sign-in page; --audience is the client id" },
    "jwks-uri": {
      kind: "text",
      placeholder: "URL",
      help: "its keys, if discovery does not find them",
    },
    claim: {
      kind: "texts",
      placeholder: "NAME=PATTERN",
      help: "claim that must match; * is any text",
    },
    kind: {
      kind: "text",
      placeholder: "KIND",
      help: "what a caller becomes",
      choices: ["operator", "viewer", "framework"],
    },
    principal: {
      kind: "text",
      placeholder: "NAME",
      help: "the caller's name; {CLAIM} inserts a claim",
    },
    ...roleFlag,
    rules: { kind: "text", placeholder: "FILE", help: "JSON list of rules" },
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: [
    "rimrock issuer set ci --issuer https://ci.example.com --audience rimrock --claim repository=acme/site --kind framework --principal ci",
    "rimrock issuer set staff --issuer https://id.example.com --audience rimrock --rules rules.json",
  ],
  run: async (values, context) => {
    const { issuer, audience, claim, kind, principal, role: roles, rules: file } = values;
    const name = oneOperand(context, "give the issuer one name, such as github");
    if (!issuer || !audience) failUsage("give --issuer URL and --audience TEXT");
    const hasRuleFlags = kind || principal || claim.length > 0 || roles.length > 0;
    if (file && hasRuleFlags) failUsage("give --rules or the flags of one rule, not both");
    const given = file ? readRules(file) : [ruleOf(claim, { kind, principal, roles })];
    const { cluster } = await context.operator.whoami();
    const rules = given.map((rule) => ({ ...rule, cluster: rule.cluster ?? cluster }));
    const message = {
      name,
      issuer,
      audience,
      jwks_uri: values["jwks-uri"],
      rules,
      browser: values.browser || undefined,
    };
    await context.operator.issuers.set(message);
    return printDone(context, `${name} is trusted, with ${counted(rules.length, "rule")}`, message);
  },
});

function ruleOf(
  texts: readonly string[],
  { kind, principal, roles }: Partial<rimrock.IssuerRule>,
): rimrock.IssuerRule {
  if (!kind || !principal || texts.length === 0)
    failUsage("give --claim, --kind and --principal, or --rules FILE");
  const claims = new Map(orFail(pairs("claim", texts), failUsage));
  if (claims.size < texts.length)
    failUsage("a rule has one pattern for a claim: use --rules for alternatives");
  return { claims: Object.fromEntries(claims), kind, principal, roles };
}

function readRules(path: string): readonly rimrock.IssuerRule[] {
  const refuse = (why: string): never => fail(`the rules file ${path}: ${why}`);
  const list = orFail(readTextFile(path), refuse);
  if (!/^\s*\[.*\]\s*$/s.test(list)) refuse("it is not a JSON list");
  orFail(parseJsonFile(list), refuse);
  // The decoder reads whole messages only.
  const text = `{"name":"","issuer":"","audience":"","rules":${list}}`;
  const decoded = decodeJson("rimrock.operator.Issuer", text);
  if (!decoded.ok) return refuse(jsonMistake(text, decoded.error));
  // The decoder skips unknown fields, but a misspelt "cluster" would open another cluster.
  const fields: string[] = JSON.parse(text).rules.flatMap(Object.keys);
  const unknown = fields.find((field) => !RULE_FIELDS.includes(field));
  if (unknown !== undefined) refuse(`a rule has ${RULE_FIELDS.join(", ")}, but no "${unknown}"`);
  return decoded.value.rules ?? [];
}

const list = defineList({
  name: "issuer list",
  changedBy: ["audit"],
  summary: "List the trusted issuers, one line for each rule",
  examples: ["rimrock issuer list", "rimrock issuer list --json"],
  run: async (_values, context) => {
    const { issuers = [] } = await context.operator.issuers.list();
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
      },
      empty: "no issuer is trusted: rimrock issuer set --help",
    });
  },
});

const remove = defineCommand({
  name: "issuer remove",
  summary: "Stop trusting an issuer",
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock issuer remove ci"],
  run: async (_values, context) => {
    const name = oneOperand(context, "name one issuer");
    await context.operator.issuers.remove(name);
    return printDone(context, `${name} is no longer trusted`, { name });
  },
});

export const issuerCommands = [set, list, remove];
