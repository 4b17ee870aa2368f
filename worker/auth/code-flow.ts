/**
 * OpenID Connect's code flow with PKCE, and its refresh tokens. The audience is the client's id.
 *
 * Each step throws an error whose message the user may read: a `ProviderRefusal`, or any other
 * error if the provider is unavailable.
 */
import * as oauth from "oauth4webapi";
import type { IssuerEntry } from "../api/issuer-entry.ts";
import { retryLostConnection } from "../runtime/lost-connection.ts";
import { defined } from "../std/assert.ts";
import { Secret } from "../std/secret.ts";
import { openClientSecret } from "./client-secrets.ts";
import type { Envelopes } from "./envelopes.ts";
import { isSafeUrl } from "./issuers.ts";
import type { Keys } from "./keys.ts";
import { ProviderRefusal, providerError, unopenedSecret } from "./provider-errors.ts";

type Flow = Envelopes["flow"];

export interface ProviderTokens {
  readonly idToken: Secret;
  /** Those of the ID token. They still have to pass the issuer's rules. */
  readonly claims: oauth.IDToken;
  readonly refreshToken: string | undefined;
}

/** `isSafeUrl` allows plain HTTP on this machine only. */
const options = { [oauth.allowInsecureRequests]: true, signal: () => AbortSignal.timeout(10_000) };

const ENTRA = /^https:\/\/(login\.microsoftonline\.(com|us)|[^/]+\.ciamlogin\.com)\//;
const GOOGLE = "https://accounts.google.com";

export async function beginFlow(
  issuer: IssuerEntry,
  { callback, to }: { callback: string; to: string },
): Promise<{ url: string; flow: Flow }> {
  const server = await discover(issuer);
  const [state, nonce, verifier] = [
    oauth.generateRandomState(),
    oauth.generateRandomNonce(),
    oauth.generateRandomCodeVerifier(),
  ];
  const url = new URL(server.authorization_endpoint ?? "");
  const query = {
    response_type: "code",
    client_id: issuer.audience,
    redirect_uri: callback,
    ...accessRequest(issuer, server),
    code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
    code_challenge_method: "S256",
    state,
    nonce,
  };
  for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
  return { url: url.href, flow: { issuer: issuer.name, state, nonce, verifier, to } };
}

/**
 * Asks for claims and a refresh token. `offline_access` is not for every provider that lists it:
 * Keycloak then rejects some users, and gives the others tokens that outlive their sign-out.
 */
function accessRequest(
  { issuer, scopes = [] }: IssuerEntry,
  { scopes_supported = ["email", "profile"] }: oauth.AuthorizationServer,
): Record<string, string> {
  const usual = ["email", "profile", "groups"].filter((scope) => scopes_supported.includes(scope));
  const isEntra = ENTRA.test(issuer);
  const all = new Set(["openid", ...usual, ...scopes, ...(isEntra ? ["offline_access"] : [])]);
  const scope = [...all].join(" ");
  // Google sends a refresh token only when the user has just consented.
  if (issuer === GOOGLE) return { scope, access_type: "offline", prompt: "consent" };
  // OpenID Connect Core 1.0, section 11. Entra ID would ask for an administrator's consent anew.
  return all.has("offline_access") && !isEntra ? { scope, prompt: "consent" } : { scope };
}

export async function finishFlow(
  keys: Keys,
  issuer: IssuerEntry,
  { flow, callback, answer }: { flow: Flow; callback: string; answer: URL },
): Promise<ProviderTokens> {
  const server = await discover(issuer);
  const client = { client_id: issuer.audience };
  const { error, error_description, state } = Object.fromEntries(answer.searchParams);
  if (state !== flow.state)
    throw new ProviderRefusal("another sign-in was started in this browser. Sign in again");
  // Not every provider adds `iss` to its errors, and the library would report only that.
  if (error) throw providerError(error, error_description);
  const grant = oauth.validateAuthResponse(server, client, answer, flow.state);
  const response = await asClient({ keys, issuer, server }, (method) =>
    oauth.authorizationCodeGrantRequest(
      server,
      client,
      method,
      grant,
      callback,
      flow.verifier,
      options,
    ),
  );
  const expected = { expectedNonce: flow.nonce, requireIdToken: true };
  return await oauth
    .processAuthorizationCodeResponse(server, client, response, expected)
    .then(tokensOf, ({ message }: Error) => {
      throw new ProviderRefusal(`the provider's tokens are not valid (${message}). Sign in again`);
    });
}

/**
 * The ID token's signature is not checked, since TLS vouches for the token endpoint (OpenID Connect
 * Core 1.0, section 3.1.3.7). Failing to fetch keys would lose a refresh token that has rotated.
 */
export async function refreshFlow(
  keys: Keys,
  issuer: IssuerEntry,
  refreshToken: string,
): Promise<ProviderTokens> {
  const server = await discover(issuer);
  const client = { client_id: issuer.audience };
  const response = await asClient({ keys, issuer, server }, (method) =>
    oauth.refreshTokenGrantRequest(server, client, method, refreshToken, options),
  );
  const tokens = tokensOf(await oauth.processRefreshTokenResponse(server, client, response));
  return { ...tokens, refreshToken: tokens.refreshToken ?? refreshToken };
}

/** Does nothing at a provider that has no endpoint for it, such as Entra ID. */
export async function revokeRefreshToken(
  keys: Keys,
  issuer: IssuerEntry,
  refreshToken: string,
): Promise<void> {
  const server = await discover(issuer);
  if (!isSafeUrl(server.revocation_endpoint ?? "")) return;
  const response = await asClient({ keys, issuer, server }, (method) =>
    retryLostConnection(() =>
      oauth.revocationRequest(
        server,
        { client_id: issuer.audience },
        method,
        refreshToken,
        options,
      ),
    ),
  );
  await response.body?.cancel();
}

function tokensOf(response: oauth.TokenEndpointResponse): ProviderTokens {
  const claims = oauth.getValidatedIdTokenClaims(response);
  if (claims === undefined)
    throw new ProviderRefusal("the provider sent no new ID token. Sign in again");
  const idToken = new Secret(defined(response.id_token, "the claims came from it"));
  return { idToken, claims, refreshToken: response.refresh_token };
}

/** Sends a request with the client's credentials, and returns its successful response. */
async function asClient(
  { keys, issuer, server }: { keys: Keys; issuer: IssuerEntry; server: oauth.AuthorizationServer },
  send: (method: oauth.ClientAuth) => Promise<Response>,
): Promise<Response> {
  const opened = await openClientSecret(keys, issuer);
  if (issuer.clientSecret && !opened) throw unopenedSecret();
  const secret = opened && new TextDecoder().decode(opened.value);
  let failure: Error = new ProviderRefusal(
    "the provider supports neither client_secret_basic nor client_secret_post. The administrator " +
      "must register a public client, and use rimrock issuer set --no-client-secret",
  );
  for (const method of secret ? secretMethods(server, secret) : [oauth.None()]) {
    const response = await send(method);
    if (response.ok) return response;
    const { status } = response;
    const text = await response.text();
    const { error, description } = errorIn(secret ? text.replaceAll(secret, "***") : text);
    if (error === undefined || status >= 500 || status === 429 || status === 408)
      throw new Error(`HTTP status ${status}`);
    failure = providerError(error, description);
    if (error !== "invalid_client" && status !== 401) break;
  }
  throw failure;
}

/**
 * Discovery lists the provider's methods, but a client may be registered for only one of them.
 * The form comes first, because providers disagree about the encoding of Basic credentials.
 */
function secretMethods(server: oauth.AuthorizationServer, secret: string): oauth.ClientAuth[] {
  const supported = server.token_endpoint_auth_methods_supported ?? ["client_secret_basic"];
  return [
    ...(supported.includes("client_secret_post") ? [oauth.ClientSecretPost(secret)] : []),
    ...(supported.includes("client_secret_basic") ? [oauth.ClientSecretBasic(secret)] : []),
  ];
}

/** Empty if it is not an OAuth error, but for example the page of a proxy. */
function errorIn(text: string): { error?: string; description?: string } {
  try {
    const { error, error_description } = JSON.parse(text);
    return typeof error === "string" ? { error, description: String(error_description ?? "") } : {};
  } catch {
    return {};
  }
}

async function discover({ issuer }: IssuerEntry): Promise<oauth.AuthorizationServer> {
  const response = await retryLostConnection(() =>
    oauth.discoveryRequest(new URL(issuer), options),
  );
  if (response.status !== 200) {
    await response.body?.cancel();
    throw new Error(`HTTP status ${response.status} for its OpenID configuration`);
  }
  const server = await oauth.processDiscoveryResponse(new URL(issuer), response).catch((error) => {
    if (error?.code !== oauth.JSON_ATTRIBUTE_COMPARISON) throw error;
    throw new ProviderRefusal(
      `the provider calls itself ${String(error.cause?.body?.issuer).slice(0, 200)}. The ` +
        "administrator must use exactly that URL in rimrock issuer set --issuer",
    );
  });
  if ([server.authorization_endpoint, server.token_endpoint].every((url = "") => isSafeUrl(url)))
    return server;
  throw new ProviderRefusal(
    "its OpenID configuration has no HTTPS endpoints for the authorization code flow",
  );
}
