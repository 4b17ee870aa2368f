/** An OpenID Connect issuer as the directory stores it. */

import type * as rimrock from "../protocol/rimrock/operator.ts";

export interface IssuerEntry extends Omit<rimrock.Issuer, "client_secret" | "has_client_secret"> {
  /** Random, and kept by changes. Sessions are bound to it, so a removal ends them for good. */
  readonly registration?: string;
  /** `setMs` lets the audit log distinguish a new secret from one that was only re-encrypted. */
  readonly clientSecret?: { readonly sealed: string; readonly setMs: number } | undefined;
}
