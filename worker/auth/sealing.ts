/**
 * Encrypts the secrets of tasks with AES-256-GCM. A sealed value is base64 of a random nonce, the
 * ciphertext and the tag. It opens only in its cluster and under its name, with any version.
 */

import { splitVersion } from "../protocol/tasks/secrets.ts";
import { decodeBase64, encodeBase64 } from "../protocol/wire/base64.ts";
import { defined } from "../std/assert.ts";
import type { Key, Keys } from "./keys.ts";

export interface SecretPlace {
  readonly clusterId: string;
  readonly name: string;
}

export interface OpenedSecret {
  readonly value: Uint8Array;
  /** Whether the newest root secret has sealed it. */
  readonly isCurrent: boolean;
}

const NONCE_BYTES = 12;

/** The deployment must have a root secret. */
export async function sealSecret(
  keys: Keys,
  place: SecretPlace,
  value: Uint8Array,
): Promise<string> {
  const key = defined((await keysOf(keys, place))[0], "there is a root secret");
  const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
  const encrypted = await crypto.subtle.encrypt(algorithm(place, nonce), key, value);
  const sealed = new Uint8Array(NONCE_BYTES + encrypted.byteLength);
  sealed.set(nonce);
  sealed.set(new Uint8Array(encrypted), NONCE_BYTES);
  return encodeBase64(sealed);
}

/** Undefined if no valid root secret has sealed it for this place, or if it was altered. */
export async function openSecret(
  keys: Keys,
  place: SecretPlace,
  sealed: string,
): Promise<OpenedSecret | undefined> {
  const bytes = decodeBase64(sealed);
  if (!bytes.ok) return undefined;
  const nonce = bytes.value.subarray(0, NONCE_BYTES);
  for (const [age, key] of (await keysOf(keys, place)).entries()) {
    const value = await crypto.subtle
      .decrypt(algorithm(place, nonce), key, bytes.value.subarray(NONCE_BYTES))
      .catch(() => undefined);
    if (value !== undefined) return { value: new Uint8Array(value), isCurrent: age === 0 };
  }
  return undefined;
}

function keysOf(keys: Keys, { clusterId }: SecretPlace): Promise<readonly Key[]> {
  return keys.of("sealing", { scope: clusterId, purpose: "secrets" });
}

function algorithm({ name }: SecretPlace, iv: Uint8Array) {
  return { name: "AES-GCM", iv, additionalData: new TextEncoder().encode(splitVersion(name).name) };
}
