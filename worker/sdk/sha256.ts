/** Browsers have `crypto.subtle` only on HTTPS and localhost, and the UI also runs without both. */

import { hash } from "@stablelib/sha256";
import { hexOf } from "../std/binary.ts";

export function sha256Hex(bytes: Uint8Array): string {
  return hexOf(hash(bytes));
}
