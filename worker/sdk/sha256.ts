/** Browsers have `crypto.subtle` only on HTTPS and localhost, and the UI also runs without both. */

import { hash } from "@stablelib/sha256";

export function sha256Hex(bytes: Uint8Array): string {
  return Array.from(hash(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
