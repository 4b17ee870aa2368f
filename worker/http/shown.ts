/** Reads the credentials that a request shows. Nothing is verified here. */

import { PRINCIPAL_LENGTH_MAX } from "../api/identity.ts";
import type { Envelopes } from "../auth/envelopes.ts";
import { isSealed } from "../auth/sign-on.ts";
import { peekClaims, TOKEN_ISSUER } from "../auth/tokens.ts";
import { decodeBase64 } from "../protocol/wire/base64.ts";
import { Secret } from "../std/secret.ts";

export interface Shown {
  /** A token or a password. */
  readonly secret: Secret;
  /** Set for HTTP Basic. */
  readonly principal?: string;
  /** A browser sends it on its own, even for the pages of other sites. */
  readonly isAmbient: boolean;
}

/** Undefined if there are none, or none that are well-formed. */
export function shownIn(headers: Headers): Shown | undefined {
  const authorization = headers.get("Authorization");
  if (!authorization) {
    const assertion = headers.get("Cf-Access-Jwt-Assertion");
    return assertion ? { secret: new Secret(assertion), isAmbient: true } : undefined;
  }
  const [, scheme, text = ""] = /^(basic +|bearer +|token=)(\S+)$/i.exec(authorization) ?? [];
  // Clients of Marathon send `token=`.
  if (scheme && !/^basic/i.test(scheme)) return { secret: new Secret(text), isAmbient: false };
  const bytes = decodeBase64(text);
  const pair = bytes.ok ? new TextDecoder().decode(bytes.value) : "";
  // A principal may contain colons if its secret is a token, which has none.
  const colon = /:eyJ[\w-]+\.[\w-]+\.[\w-]+$/.exec(pair)?.index ?? pair.indexOf(":");
  if (colon === -1 || colon > PRINCIPAL_LENGTH_MAX) return undefined;
  return {
    principal: pair.slice(0, colon),
    secret: new Secret(pair.slice(colon + 1)),
    isAmbient: true,
  };
}

export function isOwnToken({ secret, principal }: Shown): boolean {
  if (principal === undefined && isSealed(secret.reveal())) return true;
  return peekClaims(secret)?.iss === TOKEN_ISSUER;
}

export function shownBy({ secret, principal }: Envelopes["session"]): Shown {
  return { secret: new Secret(secret), principal, isAmbient: true };
}

/** Whether a page of another site has caused the request. Only browsers send these headers. */
export function isCrossSite(headers: Headers, url: string): boolean {
  const site = headers.get("Sec-Fetch-Site");
  if (site !== null) return site !== "same-origin" && site !== "none";
  const page = headers.get("Origin") ?? headers.get("Referer");
  return page !== null && page.split("/")[2] !== url.split("/")[2];
}
