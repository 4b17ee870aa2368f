/**
 * A single sign-on session. It holds what the issuer's rules made of an ID token, not the token,
 * which can be several times larger than a cookie. So it is stale as soon as the rules change.
 */

import type { Grant } from "../api/identity.ts";
import type { IssuerEntry } from "../api/issuer-entry.ts";
import { hexOf } from "../std/binary.ts";

export interface SignOn {
  /** The issuer's name. */
  readonly issuer: string;
  /** Digests of the provider with its client, of the rules, and of the user's `sub`. */
  readonly client: string;
  readonly rules: string;
  readonly subject: string;
  /** The version of the directory that the rules came from. */
  readonly version: number;
  readonly grant: Grant;
  /** When the ID token expires. */
  readonly staleMs: number;
  /** No refresh extends the session beyond this time. */
  readonly endsMs: number;
  readonly refreshToken?: string;
  /** Why it has ended. Only one of a browser's requests hears that from the provider. */
  readonly ended?: string;
}

/** `issuer.rules` must be those of the session's cluster. */
export async function digestsOf(issuer: IssuerEntry): Promise<Pick<SignOn, "client" | "rules">> {
  const client = [issuer.issuer, issuer.audience, issuer.registration];
  return {
    client: await shortDigest(client),
    rules: await shortDigest([client, issuer.jwks_uri, issuer.rules]),
  };
}

export async function shortDigest(value: unknown): Promise<string> {
  const bytes = new TextEncoder().encode(JSON.stringify(value));
  return hexOf(new Uint8Array(await crypto.subtle.digest("SHA-256", bytes), 0, 16));
}

/** Whether a bearer token is a sealed session: a JWE without an encrypted key. */
export function isSealed(token: string): boolean {
  return /^eyJ[\w-]+\.\.[\w-]+\.[\w-]+\.[\w-]+$/.test(token);
}
