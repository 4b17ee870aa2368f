/** OpenID Connect's code flow, as a public client with PKCE. The audience is the client's id. */
import * as oauth from "oauth4webapi";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { Secret } from "../std/secret.ts";
import type { Envelopes } from "./envelopes.ts";
import { isSafeUrl } from "./issuers.ts";

type Flow = Envelopes["flow"];

/** `isSafeUrl` allows plain HTTP on this machine only. */
const options = { [oauth.allowInsecureRequests]: true, signal: () => AbortSignal.timeout(10_000) };

/** Both steps throw an error whose message the user may read. */
export async function beginFlow(
  issuer: rimrock.Issuer,
  { callback, to }: { callback: string; to: string },
): Promise<{ url: string; flow: Flow }> {
  const { authorization_endpoint = "", scopes_supported = ["email", "profile"] } =
    await discover(issuer);
  const [state, nonce, verifier] = [
    oauth.generateRandomState(),
    oauth.generateRandomNonce(),
    oauth.generateRandomCodeVerifier(),
  ];
  const url = new URL(authorization_endpoint);
  const query = {
    response_type: "code",
    client_id: issuer.audience,
    redirect_uri: callback,
    scope: [
      "openid",
      ...["email", "profile", "groups"].filter((scope) => scopes_supported.includes(scope)),
    ].join(" "),
    code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
    code_challenge_method: "S256",
    state,
    nonce,
  };
  for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
  return { url: url.href, flow: { issuer: issuer.name, state, nonce, verifier, to } };
}

/** Returns the ID token, which still has to pass the issuer's rules. */
export async function finishFlow(
  issuer: rimrock.Issuer,
  flow: Flow,
  { callback, answer }: { callback: string; answer: URL },
): Promise<Secret> {
  const server = await discover(issuer);
  const client = { client_id: issuer.audience };
  try {
    const grant = oauth.validateAuthResponse(server, client, answer, flow.state);
    const response = await oauth.authorizationCodeGrantRequest(
      server,
      client,
      oauth.None(),
      grant,
      callback,
      flow.verifier,
      options,
    );
    const tokens = await oauth.processAuthorizationCodeResponse(server, client, response, {
      expectedNonce: flow.nonce,
      requireIdToken: true,
    });
    return new Secret(tokens.id_token ?? "");
  } catch (error) {
    const isRefusal =
      error instanceof oauth.AuthorizationResponseError || error instanceof oauth.ResponseBodyError;
    throw isRefusal ? new Error(error.error_description ?? error.error) : error;
  }
}

async function discover({ issuer }: rimrock.Issuer): Promise<oauth.AuthorizationServer> {
  const server = await oauth.processDiscoveryResponse(
    new URL(issuer),
    await oauth.discoveryRequest(new URL(issuer), options),
  );
  if ([server.authorization_endpoint, server.token_endpoint].every((url = "") => isSafeUrl(url)))
    return server;
  throw new Error(
    "its OpenID configuration has no HTTPS endpoints for the authorization code flow",
  );
}
