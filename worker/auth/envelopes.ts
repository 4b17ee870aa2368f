/** Short-lived values that a browser carries but can neither read nor change. */
import { EncryptJWT, errors, jwtDecrypt } from "jose";
import { defined } from "../std/assert.ts";
import type { Keys } from "./keys.ts";
import type { SignOn } from "./sign-on.ts";

/** A token, or a password with its principal. It is verified anew in each request. */
type Credential = { readonly secret: string; readonly principal?: string };

export interface Envelopes {
  session: Credential;
  /** In a browser it takes the place of `session`. `rimrock login` sends it as a bearer token. */
  signOn: SignOn;
  code: Credential;
  /** Carries a session from the browser to `rimrock login`, which has the PKCE verifier. */
  handover: { readonly signOn: SignOn; readonly challenge: string };
  /** A sign-in that is under way at an issuer. `to` is the page to return to. */
  flow: Readonly<Record<"issuer" | "state" | "nonce" | "verifier" | "to", string>> & {
    /** Set if `rimrock login` waits for the result on a loopback port. */
    readonly command?: { readonly port: number; readonly challenge: string } | undefined;
  };
}

export const LIFETIME_SECONDS: { readonly [P in keyof Envelopes]: number } = {
  session: 12 * 3_600,
  signOn: 12 * 3_600,
  code: 60,
  handover: 60,
  flow: 600,
};

interface Use<P> {
  /** The cluster's id. */
  readonly scope: string;
  readonly purpose: P;
}

export async function sealEnvelope<P extends keyof Envelopes>(
  keys: Keys,
  use: Use<P>,
  content: Envelopes[P],
): Promise<string> {
  const [key] = await keys.of("sealing", use);
  // Refresh tokens are base64 already, and a cookie has no room to encode them twice.
  const isLarge = use.purpose === "signOn";
  return await new EncryptJWT({ ...content })
    .setProtectedHeader({ alg: "dir", enc: "A256GCM", ...(isLarge && { zip: "DEF" }) })
    .setExpirationTime(`${LIFETIME_SECONDS[use.purpose]}s`)
    .encrypt(defined(key, "there is a root secret"));
}

/** Undefined if it has expired, or was sealed for another cluster or purpose. */
export async function openEnvelope<P extends keyof Envelopes>(
  keys: Keys,
  use: Use<P>,
  text: string,
): Promise<Envelopes[P] | undefined> {
  const only = { keyManagementAlgorithms: ["dir"], contentEncryptionAlgorithms: ["A256GCM"] };
  for (const key of await keys.of("sealing", use)) {
    try {
      return (await jwtDecrypt<Envelopes[P]>(text, key, only)).payload;
    } catch (error) {
      if (!(error instanceof errors.JOSEError)) throw error;
    }
  }
  return undefined;
}
