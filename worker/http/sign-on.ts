/**
 * Starts, refreshes and ends single sign-on sessions.
 *
 * Providers may accept a refresh token only once, and edges share no state. So no ordinary request
 * refreshes a session: its holder asks for that, and never twice at the same time.
 */

import type { IssuerEntry } from "../api/issuer-entry.ts";
import type { Checked } from "../api/request.ts";
import { sessionErrors } from "../api/session-errors.ts";
import { type ProviderTokens, refreshFlow, revokeRefreshToken } from "../auth/code-flow.ts";
import { LIFETIME_SECONDS } from "../auth/envelopes.ts";
import { grantOf } from "../auth/login-rules.ts";
import { messageOf, ProviderRefusal } from "../auth/provider-errors.ts";
import { digestsOf, type SignOn, shortDigest } from "../auth/sign-on.ts";
import { browserIssuers } from "../directory/listing.ts";
import { err, ok } from "../std/result.ts";
import type { EdgeContext } from "./context.ts";
import { logRequest } from "./request-log.ts";

/** An issuer with the rules of one cluster, and the version of the directory that has them. */
export interface ClusterIssuer {
  readonly issuer: IssuerEntry;
  readonly version: number;
}

/** Reads the directory itself: a copy could lack a client secret that was just replaced. */
export async function issuerNamed(
  { var: { directory, entry } }: EdgeContext,
  name: string | undefined,
): Promise<ClusterIssuer | undefined> {
  const listing = await directory.fresh();
  const issuer = browserIssuers(listing, entry.name).find((each) => each.name === name);
  return issuer && { issuer, version: listing.version };
}

export async function signOnOf(
  { issuer, version }: ClusterIssuer,
  { claims, refreshToken }: ProviderTokens,
): Promise<Checked<SignOn>> {
  const grant = grantOf(claims, issuer.rules ?? []);
  if (!grant.ok) return grant;
  const endsMs = Date.now() + LIFETIME_SECONDS.signOn * 1_000;
  return ok({
    issuer: issuer.name,
    ...(await digestsOf(issuer)),
    subject: await shortDigest(claims.sub),
    version,
    grant: grant.value,
    staleMs: Math.min(claims.exp * 1_000, endsMs),
    endsMs,
    refreshToken,
  });
}

/** Returns `old` if it is not stale. An error with status 401 ends the session; 503 does not. */
export async function refreshSignOn(context: EdgeContext, old: SignOn): Promise<Checked<SignOn>> {
  const ended = (why: string): Checked<never> => err(sessionErrors.SESSION_ENDED(why));
  if (old.ended !== undefined) return err({ ...sessionErrors.SESSION_ENDED(""), body: old.ended });
  if (Date.now() >= old.endsMs) return ended("it lasts at most 12 hours. Sign in again");
  const found = await providerOf(context, old);
  if (found === undefined)
    return ended(
      `this cluster no longer accepts the identity provider ${old.issuer} as it was configured ` +
        "when you signed in",
    );
  const hasSameRules = (await digestsOf(found.issuer)).rules === old.rules;
  if (hasSameRules && Date.now() < old.staleMs) return ok(old);
  if (old.refreshToken === undefined)
    return ended(
      `${hasSameRules ? "its ID token has expired" : "the login rules have changed"}, and it has ` +
        "no refresh token. Sign in again",
    );
  try {
    const tokens = await refreshFlow(context.var.keys, found.issuer, old.refreshToken);
    const next = await signOnOf(found, tokens);
    if (!next.ok) return next;
    return next.value.subject === old.subject
      ? ok({ ...next.value, staleMs: Math.min(next.value.staleMs, old.endsMs), endsMs: old.endsMs })
      : ended("the provider sent the ID token of another user. Sign in again");
  } catch (error) {
    if (error instanceof ProviderRefusal) return ended(error.message);
    return err(sessionErrors.PROVIDER_UNAVAILABLE(old.issuer, messageOf(error)));
  }
}

/** Keeps copies of the session from being refreshed. */
export async function revokeSignOn(context: EdgeContext, signOn: SignOn): Promise<Checked<void>> {
  if (signOn.refreshToken === undefined) return ok(undefined);
  try {
    const found = await providerOf(context, signOn);
    if (found) await revokeRefreshToken(context.var.keys, found.issuer, signOn.refreshToken);
    return ok(undefined);
  } catch (error) {
    const what = `could not revoke a refresh token at the identity provider ${signOn.issuer}`;
    logRequest(context, "error", `${what}: ${messageOf(error)}`);
    return err(sessionErrors.PROVIDER_UNAVAILABLE(signOn.issuer, messageOf(error)));
  }
}

/** A name may have passed to another provider, which must not get the refresh token. */
async function providerOf(
  context: EdgeContext,
  signOn: SignOn,
): Promise<ClusterIssuer | undefined> {
  const found = await issuerNamed(context, signOn.issuer);
  return found && (await digestsOf(found.issuer)).client === signOn.client ? found : undefined;
}
