/** What went wrong at an identity provider, and what to do about it. */

/** The provider, or its configuration here, rules the request out. Other errors may pass. */
export class ProviderRefusal extends Error {}

const SET_SECRET = "rimrock issuer set --client-secret-file";
const DESCRIPTION_LENGTH = 300;

/** The first that matches applies. Entra ID's own codes are more exact than those of OAuth. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /AADSTS7000215\b/,
    `The administrator must store the secret's Value, not its Secret ID, with ${SET_SECRET}`,
  ],
  [
    /AADSTS7000222\b/,
    `The client secret has expired. The administrator must store a new one with ${SET_SECRET}`,
  ],
  [
    /AADSTS7000218\b|client_secret is missing/,
    `The provider requires a client secret. The administrator must store it with ${SET_SECRET}`,
  ],
  [
    /AADSTS(9002327|700025)\b/,
    'The administrator must register the redirect URI for the platform "Web", and store a ' +
      `client secret with ${SET_SECRET}`,
  ],
  [/AADSTS50105\b/, "Ask the administrator to assign you to the application in Entra ID"],
  [/AADSTS(65001|90094)\b/, "Ask the administrator to grant consent for the application"],
  [
    /AADSTS50011\b|redirect_uri/,
    "The administrator must register CLUSTER_URL/session/callback as a redirect URI",
  ],
  [
    /^(invalid_client|unauthorized_client)/,
    "The administrator must check that the issuer's --audience is the client ID, that the " +
      `client may use the authorization code flow, and its secret (${SET_SECRET})`,
  ],
  [
    /^invalid_scope|Offline tokens not allowed/,
    "The administrator must allow the scopes for this client, or change the issuer's --scope",
  ],
  [/^access_denied/, "Sign in again and allow access, or ask the administrator for access"],
];

/** `error` and `description` are those of RFC 6749, sections 4.1.2.1 and 5.2. */
export function providerError(error: string, description = ""): Error {
  // Entra ID appends trace IDs and a timestamp.
  const [line = ""] = description.split(/[\r\n]| Trace ID:/);
  const said = [error, line.replace(/\.$/, "")].filter(Boolean).join(": ");
  const shown = said.slice(0, DESCRIPTION_LENGTH);
  if (["server_error", "temporarily_unavailable"].includes(error)) return new Error(shown);
  const [, remedy = "Sign in again"] = REMEDIES.find(([pattern]) => pattern.test(said)) ?? [];
  return new ProviderRefusal(`the provider responded with "${shown}". ${remedy}`);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function unopenedSecret(): Error {
  return new ProviderRefusal(
    "the client secret was encrypted with a root secret that is no longer valid. The " +
      `administrator must store it again with ${SET_SECRET}`,
  );
}
