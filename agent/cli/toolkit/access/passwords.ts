/** Reads Mesos' credentials file and imports its passwords. No message quotes the file. */

import { parseGrant } from "../../../../worker/api/identity.ts";
import { ANSWER_JSON } from "../../../../worker/protocol/limits.ts";
import type * as rimrock from "../../../../worker/protocol/rimrock/operator.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { decodeJsonWithin } from "../../../../worker/protocol/wire/json.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { repeatedKey } from "../../../../worker/std/repeated-key.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { jsonMistake, readTextFile } from "../../../options/text-files.ts";
import { fail, failUsage } from "../command.ts";

/** The edge hashes each for up to 30 ms, and a call has 30 s. */
const PASSWORDS_PER_CALL = 100;

/** `place`: a path, with or without `file://`. Ends the command if the file is bad. */
export function readPasswords(place: string): readonly mesos.Credential[] {
  if (/^\s*\{/.test(place))
    failUsage(
      "pass the credentials as a file: other users of this machine can see command-line arguments",
    );
  const path = place.replace(/^file:\/\//, "");
  const text = readTextFile(path);
  const parsed = text.ok ? parsePasswords(text.value) : text;
  return parsed.ok ? parsed.value : fail(`the credentials file ${path}: ${parsed.error}`);
}

function parsePasswords(text: string): Result<readonly mesos.Credential[], string> {
  if (text.includes("\ufffd")) return err("the file is not valid UTF-8; save it as UTF-8");
  const parsed = /^\s*[{[]/.test(text) ? parseJsonForm(text) : parseTextForm(text);
  if (!parsed.ok) return parsed;
  if (parsed.value.length === 0) return err("the file contains no credentials");
  // The cluster checks the same, but would do so after it has stored the earlier calls.
  for (const [at, { principal, secret }] of parsed.value.entries()) {
    const grant = parseGrant({ kind: "mesos", principal }, ["mesos"]);
    if (!grant.ok) return err(`entry ${at + 1}: ${grant.error}`);
    if (principal.includes(":"))
      return err(
        `entry ${at + 1}: the principal must not contain a colon, which HTTP Basic authentication cannot send`,
      );
    if (!secret) return err(`entry ${at + 1} has no secret`);
  }
  // The last entry of a principal counts.
  return ok([...new Map(parsed.value.map((entry) => [entry.principal, entry])).values()]);
}

function parseJsonForm(text: string): Result<readonly mesos.Credential[], string> {
  const decoded = decodeJsonWithin("rimrock.operator.ImportCredentials", text, ANSWER_JSON);
  if (!decoded.ok && decoded.error.code === "JSON_MALFORMED")
    return err(jsonMistake(text, decoded.error));
  if (!decoded.ok)
    return err('expected JSON like {"credentials": [{"principal": "…", "secret": "…"}]}');
  const repeated = repeatedKey(text);
  if (repeated !== undefined) return err(repeated);
  const { credentials = [], kind, roles } = decoded.value;
  // Ignoring them would grant more than the file's author meant.
  return kind || roles?.length
    ? err(
        'the file must not set "kind" or "roles"; use --kind and --role of "rimrock token import"',
      )
    : ok(credentials);
}

/** Mesos' older form: a principal and its secret on each line. */
function parseTextForm(text: string): Result<readonly mesos.Credential[], string> {
  const credentials: mesos.Credential[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    const [principal, secret, extra] = line.trim().split(/[ \t]+/);
    // A comment of two words must not become a password.
    if (!principal || principal.startsWith("#")) continue;
    if (secret === undefined || extra !== undefined)
      return err(`line ${at + 1} must contain a principal and a secret, separated by a space`);
    credentials.push({ principal, secret });
  }
  return ok(credentials);
}

/** Returns the principals whose passwords `replace` has revoked. Safe to repeat. */
export async function importPasswords(
  operator: Operator,
  { credentials = [], replace, ...terms }: rimrock.ImportCredentials,
): Promise<readonly string[]> {
  for (let at = 0; at < credentials.length; at += PASSWORDS_PER_CALL) {
    const message = { ...terms, credentials: credentials.slice(at, at + PASSWORDS_PER_CALL) };
    await operator.tokens.importPasswords(message);
  }
  if (!replace) return [];
  const kept = new Set(credentials.map(({ principal }) => principal));
  const { tokens: stored = [] } = await operator.tokens.list();
  const dropped = stored.filter(
    ({ form, principal }) => form === "password" && !kept.has(principal),
  );
  for (const { id } of dropped) await operator.tokens.revoke(id);
  return dropped.map(({ principal }) => principal);
}
