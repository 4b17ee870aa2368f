/** Maps the claims of an issuer's token to a principal. The token has been verified already. */

import { entranceErrors } from "../api/access-errors.ts";
import { type CallerKind, type Grant, parseGrant } from "../api/identity.ts";
import type { Checked } from "../api/request.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { matchesGlob } from "../std/glob.ts";
import { err, ok } from "../std/result.ts";

export const ISSUER_KINDS: readonly CallerKind[] = ["operator", "viewer", "framework"];

type Claims = Readonly<Record<string, unknown>>;

/** The first rule that matches decides. */
export function grantOf(claims: Claims, rules: readonly rimrock.IssuerRule[]): Checked<Grant> {
  const refused = (why: string): Checked<never> => err(entranceErrors.ISSUER_TOKEN_REFUSED(why));
  const rule = rules.find((candidate) =>
    Object.entries(candidate.claims ?? {}).every(([name, pattern]) =>
      textsOf(claimAt(claims, name)).some((text) => matchesGlob(pattern, text)),
    ),
  );
  if (rule === undefined)
    return refused(`its claims match none of this cluster's login rules${absent(claims, rules)}`);
  const problem = emailProblem(claims, rule);
  if (problem !== undefined)
    return refused(
      `${problem}. If users cannot choose their own address at this provider, the administrator ` +
        'can accept it with "rimrock issuer set --allow-unverified-email" (in a rules file, ' +
        '"allow_unverified_email": true)',
    );
  let missing: string | undefined;
  const principal = rule.principal.replace(/\{([^{}]+)\}/g, (_, name: string) => {
    const texts = textsOf(claimAt(claims, name));
    if (texts.length !== 1) missing = name;
    return texts.join();
  });
  if (missing !== undefined)
    return refused(
      `the claim '${missing}' must have exactly one value, because it is used as the principal ` +
        "name",
    );
  const grant = parseGrant({ ...rule, principal }, ISSUER_KINDS);
  return grant.ok
    ? ok(grant.value)
    : refused("the principal (user name) that the login rule builds from its claims is not valid");
}

function usesEmail({ claims, principal }: rimrock.IssuerRule): boolean {
  return claims?.email !== undefined || principal.includes("{email}");
}

/** Whether a rule accepts an address without `email_verified`, although nobody chose that. */
export function trustsUnverifiedEmail({ issuer, rules = [] }: rimrock.Issuer): boolean {
  const isLenient = (rule: rimrock.IssuerRule): boolean =>
    rule.allow_unverified_email === undefined && rule.claims?.email_verified === undefined;
  return !isCloudflareAccess(issuer) && rules.filter(usesEmail).some(isLenient);
}

/** At some issuers, users can enter any address. */
function emailProblem(claims: Claims, rule: rimrock.IssuerRule): string | undefined {
  const verified = String(claims.email_verified);
  if (!usesEmail(rule) || rule.allow_unverified_email || verified === "true") return undefined;
  if (verified === "false") return "its email address is not verified";
  // Without the field, a rule rejects only addresses that are marked as unverified.
  return rule.allow_unverified_email === false
    ? "it has no email_verified claim, which a login rule that uses the email address requires"
    : undefined;
}

/**
 * The rules to store. Those that match on `email` require `email_verified`, unless they say
 * otherwise, or are `stored` without the requirement: repeating a command must lock nobody out.
 */
export function withEmailDefaults(
  { issuer, rules }: rimrock.Issuer,
  stored: readonly rimrock.IssuerRule[],
): rimrock.Issuer["rules"] {
  // Access sends only addresses that it has authenticated, and has no such claim.
  if (isCloudflareAccess(issuer)) return rules;
  const lenient = stored
    .filter((rule) => rule.allow_unverified_email === undefined)
    .map((rule) => rule.claims?.email);
  return rules?.map((rule) =>
    rule.claims?.email === undefined || lenient.includes(rule.claims.email)
      ? rule
      : { ...rule, allow_unverified_email: rule.allow_unverified_email ?? false },
  );
}

export function isCloudflareAccess(issuer: string): boolean {
  return /^https:\/\/[^/]+\.cloudflareaccess\.com$/.test(issuer);
}

/** Providers leave roles and groups out of their tokens until they are configured to send them. */
function absent(claims: Claims, rules: readonly rimrock.IssuerRule[]): string {
  const names = new Set(rules.flatMap((rule) => Object.keys(rule.claims ?? {})));
  const missing = [...names].filter((name) => claimAt(claims, name) === undefined);
  return missing.length === 0 ? "" : ` (claims that the token lacks: ${missing.join(", ")})`;
}

/**
 * Follows a path such as `realm_access.roles`. Names may contain dots themselves, as URLs do, so
 * the longest name that exists is tried first.
 */
function claimAt(value: unknown, path: string): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  const members = new Map<string, unknown>(Object.entries(value));
  if (members.has(path)) return members.get(path);
  for (let dot = path.lastIndexOf("."); dot > 0; dot = path.lastIndexOf(".", dot - 1)) {
    const found = claimAt(members.get(path.slice(0, dot)), path.slice(dot + 1));
    if (found !== undefined) return found;
  }
  return undefined;
}

/** A claim's value, or the values of a list. Empty texts and objects match nothing. */
function textsOf(claim: unknown): readonly string[] {
  const isScalar = (value: unknown): boolean =>
    ["string", "number", "boolean"].includes(typeof value);
  return [claim]
    .flat()
    .filter((value) => isScalar(value) && value !== "")
    .map(String);
}
