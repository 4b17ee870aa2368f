/** A machine proves that it has its Ed25519 key by signing a challenge. No state is kept here. */

import { errors, jwtVerify, SignJWT } from "jose";
import { textToSign } from "../protocol/link/keys.ts";
import type * as link from "../protocol/link/messages.ts";
import { defined } from "../std/assert.ts";
import { hexOf } from "../std/binary.ts";
import { type Keys, randomHex } from "./keys.ts";

export const PUBLIC_KEY_BYTES = 32;
const KEY_ID_BYTES = 16;
const CHALLENGE_LIFETIME = "60s";

/** The id of the key's credential is a digest of the key, so the master need not store the key. */
export async function keyIdOf(publicKey: Uint8Array): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", publicKey);
  return `key-${hexOf(new Uint8Array(digest, 0, KEY_ID_BYTES))}`;
}

/** `scope` is the cluster's id. */
export async function newChallenge(keys: Keys, scope: string): Promise<string> {
  const [key] = await keys.of("signing", { scope, purpose: "challenge" });
  return new SignJWT({ jti: randomHex(16), issuedMs: Date.now() })
    .setProtectedHeader({ alg: "HS256" })
    .setExpirationTime(CHALLENGE_LIFETIME)
    .sign(defined(key, "there is a root secret"));
}

/** When the challenge was issued. Undefined if it has expired or is not this cluster's. */
export async function challengeTimeMs(
  keys: Keys,
  { scope, challenge }: { readonly scope: string; readonly challenge: string },
): Promise<number | undefined> {
  for (const key of await keys.of("signing", { scope, purpose: "challenge" })) {
    try {
      return Number((await jwtVerify(challenge, key, { algorithms: ["HS256"] })).payload.issuedMs);
    } catch (error) {
      if (!(error instanceof errors.JOSEError)) throw error;
    }
  }
  return undefined;
}

export async function isSigned(answer: link.SignedChallenge): Promise<boolean> {
  const text = new TextEncoder().encode(textToSign(answer.challenge));
  try {
    const key = await crypto.subtle.importKey("raw", answer.public_key, "Ed25519", false, [
      "verify",
    ]);
    return await crypto.subtle.verify("Ed25519", key, answer.signature, text);
  } catch {
    // The key or the signature is malformed.
    return false;
  }
}
