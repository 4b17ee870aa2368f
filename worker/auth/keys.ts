/** The deployment's keys. Each is derived from a root secret, for one cluster and one purpose. */

import { encodeBase64 } from "../protocol/wire/base64.ts";
import { defined } from "../std/assert.ts";
import { hexOf } from "../std/binary.ts";
import { Recent } from "../std/recent.ts";
import { Secret } from "../std/secret.ts";

/** Node and workerd declare `CryptoKey` in different places. */
export type Key = Awaited<ReturnType<typeof crypto.subtle.deriveKey>>;

export interface KeyName {
  /** A cluster's id, or `DEPLOYMENT`. */
  readonly scope: string;
  readonly purpose: string;
}

/** The scope of what holds for all clusters. No cluster can have this id. */
export const DEPLOYMENT = "*";

const ALGORITHMS = {
  signing: [{ name: "HMAC", hash: "SHA-256", length: 256 }, ["sign", "verify"]],
  sealing: [{ name: "AES-GCM", length: 256 }, ["encrypt", "decrypt"]],
} as const;

const CACHED_KEYS = 1_000;
const encoder = new TextEncoder();

export class Keys {
  readonly #secrets: readonly Secret[];
  /** Holds results: in workerd one request must not wait for a promise of another. */
  readonly #derived = new Recent<string, readonly Key[]>(CACHED_KEYS);

  /** `secrets`: newest first. An open deployment may have none. */
  constructor(secrets: readonly Secret[]) {
    this.#secrets = secrets;
  }

  get hasSecret(): boolean {
    return this.#secrets.length > 0;
  }

  /** One key per root secret. The first signs or seals; all of them verify or open. */
  async of(use: keyof typeof ALGORITHMS, { scope, purpose }: KeyName): Promise<readonly Key[]> {
    const info = `${scope}/${purpose}/${use}`;
    const known = this.#derived.get(info);
    if (known !== undefined) return known;
    const [algorithm, usages] = ALGORITHMS[use];
    const hkdf = {
      name: "HKDF",
      hash: "SHA-256",
      salt: new Uint8Array(),
      info: encoder.encode(info),
    };
    const keys: Key[] = [];
    for (const secret of this.#secrets) {
      const bytes = encoder.encode(secret.reveal());
      const root = await crypto.subtle.importKey("raw", bytes, "HKDF", false, ["deriveKey"]);
      keys.push(await crypto.subtle.deriveKey(hkdf, root, algorithm, false, [...usages]));
    }
    this.#derived.set(info, keys);
    return keys;
  }

  /** A keyed digest. Comparing or looking up digests reveals nothing of the texts by timing. */
  async digest(text: string): Promise<string> {
    const [key] = await this.of("signing", { scope: DEPLOYMENT, purpose: "digest" });
    const mac = await crypto.subtle.sign(
      "HMAC",
      defined(key, "there is a root secret"),
      encoder.encode(text),
    );
    return encodeBase64(new Uint8Array(mac));
  }
}

/** So many random bytes, in hexadecimal. */
export function randomHex(bytes: number): string {
  return hexOf(crypto.getRandomValues(new Uint8Array(bytes)));
}

export function newRootSecret(): Secret {
  return new Secret(randomHex(32));
}
