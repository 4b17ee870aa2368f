/**
 * SHA-256 of a blob. The platform's is several times faster, but cannot export its state, so a hash
 * that spans requests uses a library in JavaScript (decision 39).
 */

import { SHA256 } from "@stablelib/sha256";
import { hexOf } from "../../std/binary.ts";

export interface Hash {
  update(data: Uint8Array): void;
  /** Ends the hash. */
  hex(): string;
}

/** The state of SHA-256 (FIPS 180-4), as JSON. */
export interface SavedHash {
  /** The eight words of the intermediate hash value, signed. */
  readonly words: readonly number[];
  /** The bytes after the last whole block. */
  readonly rest: readonly number[];
  readonly bytes: number;
}

declare const process: {
  getBuiltinModule(name: "node:crypto"): {
    createHash(name: "sha256"): { update(data: Uint8Array): void; digest(as: "hex"): string };
  };
};

export function nativeHash(): Hash {
  const hash = process.getBuiltinModule("node:crypto").createHash("sha256");
  return { update: (data) => hash.update(data), hex: () => hash.digest("hex") };
}

export class ResumableHash implements Hash {
  readonly #hash = new SHA256();

  constructor(saved: SavedHash | undefined) {
    if (saved === undefined) return;
    this.#hash.restoreState({
      state: Int32Array.from(saved.words),
      buffer: Uint8Array.from(saved.rest),
      bufferLength: saved.rest.length,
      bytesHashed: saved.bytes,
    });
  }

  update(data: Uint8Array): void {
    this.#hash.update(data);
  }

  hex(): string {
    return hexOf(this.#hash.digest());
  }

  save(): SavedHash {
    const { state, buffer = [], bufferLength, bytesHashed } = this.#hash.saveState();
    return { words: [...state], rest: [...buffer].slice(0, bufferLength), bytes: bytesHashed };
  }
}
