/** The client secrets of issuers. Each opens only for its own provider and client. */

import type { IssuerEntry } from "../api/issuer-entry.ts";
import { DEPLOYMENT, type Keys } from "./keys.ts";
import { type OpenedSecret, openSecret, type SecretPlace, sealSecret } from "./sealing.ts";

export function sealClientSecret(
  keys: Keys,
  issuer: IssuerEntry,
  value: Uint8Array,
): Promise<string> {
  return sealSecret(keys, placeOf(issuer), value);
}

/** Undefined if there is none, or if no valid root secret has sealed it. */
export async function openClientSecret(
  keys: Keys,
  issuer: IssuerEntry,
): Promise<OpenedSecret | undefined> {
  return issuer.clientSecret && openSecret(keys, placeOf(issuer), issuer.clientSecret.sealed);
}

function placeOf({ issuer, audience }: IssuerEntry): SecretPlace {
  return { clusterId: DEPLOYMENT, name: JSON.stringify([issuer, audience]) };
}
