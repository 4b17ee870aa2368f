/** Checks the terms of a new token, and fills in the defaults. */

import { type CallerKind, parseGrant } from "../../api/identity.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { describeTextError, parseAttributesText } from "../../resources/text.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { CredentialRow } from "../state/access-rows.ts";

export type TokenTerms = Omit<CredentialRow, "seq" | "id" | "createdMs" | "createdBy" | "password">;

const DAY_SECONDS = 86_400;
/** 0 means no expiry. A framework's token that expired unnoticed would stop its services. */
const DEFAULT_LIFETIME_SECONDS: { readonly [K in CallerKind]?: number } = {
  operator: 90 * DAY_SECONDS,
  viewer: 90 * DAY_SECONDS,
  framework: 0,
  fleet: 0,
  join: 3_600,
};
/** A join token may stand on a command line, so it has to expire. */
const JOIN_DAYS_MAX = 30;
const TEXT_LENGTH_MAX = 1_000;

/** The error is a sentence. */
export function parseTokenTerms(
  asked: rimrock.CreateToken,
  nowMs: number,
): Result<TokenTerms, string> {
  const { description, uses, name_pattern: namePattern, attributes } = asked;
  const principal = asked.principal ?? (asked.kind === "join" ? "agent" : "");
  const grant = parseGrant({ ...asked, principal }, [
    "operator",
    "viewer",
    "framework",
    "join",
    "fleet",
  ]);
  if (!grant.ok) return grant;
  if ([description, namePattern, attributes].some((text = "") => text.length > TEXT_LENGTH_MAX)) {
    return err(
      "A token's description, name pattern and attributes can each have at most " +
        `${TEXT_LENGTH_MAX} characters.`,
    );
  }
  const seconds = asked.lifetime_seconds ?? DEFAULT_LIFETIME_SECONDS[grant.value.kind] ?? 0;
  const terms = {
    ...grant.value,
    ...(seconds > 0 && { expiresMs: nowMs + seconds * 1_000 }),
    ...(description && { description }),
  };
  if (terms.kind !== "join") {
    const isPlain = (uses ?? namePattern ?? attributes) === undefined;
    return isPlain
      ? ok(terms)
      : err("A use limit, a name pattern and attributes can be set only on join tokens.");
  }
  if (seconds === 0 || seconds > JOIN_DAYS_MAX * DAY_SECONDS) {
    return err(`A join token must expire within ${JOIN_DAYS_MAX} days.`);
  }
  if (uses === 0) return err("A join token must allow at least one use.");
  if (/[^A-Za-z0-9.*-]/.test(namePattern ?? "")) {
    return err("A name pattern can contain only letters, digits, '-', '.' and the wildcard '*'.");
  }
  const parsed = parseAttributesText(attributes ?? "");
  if (!parsed.ok) return err(`The attributes are not valid: ${describeTextError(parsed.error)}`);
  const infinite = parsed.value.find(({ scalar }) => scalar && !Number.isFinite(scalar.value));
  if (infinite) return err(`The value of the attribute '${infinite.name}' is too large.`);
  const join = {
    usesLeft: uses ?? 1,
    ...(namePattern && { namePattern }),
    ...(attributes && { attributes }),
  };
  return ok({ ...terms, join });
}
