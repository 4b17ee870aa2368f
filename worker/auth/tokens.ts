/** Rimrock's tokens: JWTs signed with the key of their cluster and kind. */

import { decodeJwt, errors, type JWTPayload, jwtVerify, SignJWT } from "jose";
import { admissionErrors } from "../api/access-errors.ts";
import type { CallerKind, Identity } from "../api/identity.ts";
import type { Checked } from "../api/request.ts";
import { defined } from "../std/assert.ts";
import { err, ok } from "../std/result.ts";
import { Secret } from "../std/secret.ts";
import { DEPLOYMENT, type Keys, randomHex } from "./keys.ts";

export const TOKEN_ISSUER = "rimrock";
const KINDS: readonly CallerKind[] = [
  "admin",
  "operator",
  "viewer",
  "framework",
  "agent",
  "join",
  "fleet",
];

export interface TokenClaims {
  /** The cluster's id. */
  readonly scope: string;
  readonly kind: CallerKind;
  readonly principal: string;
  /** The id of the credential's row in the master. */
  readonly id: string;
  readonly expiresMs?: number;
}

export async function signToken(keys: Keys, claims: TokenClaims): Promise<Secret> {
  const { scope, kind, principal, id, expiresMs } = claims;
  const [key] = await keys.of("signing", { scope, purpose: kind });
  const exp = expiresMs === undefined ? undefined : Math.ceil(expiresMs / 1_000);
  const token = new SignJWT({ iss: TOKEN_ISSUER, aud: scope, sub: principal, jti: id, kind, exp })
    .setProtectedHeader({ alg: "HS256", typ: "JWT" })
    .setIssuedAt();
  return new Secret(await token.sign(defined(key, "there is a root secret")));
}

/** It has no row and no expiry: it is valid for as long as the root secret that signed it. */
export function signAdminToken(keys: Keys): Promise<Secret> {
  const id = `admin-${randomHex(4)}`;
  return signToken(keys, { scope: DEPLOYMENT, kind: "admin", principal: "admin", id });
}

/** The claims, NOT verified: they only choose the key. Undefined if the text is not a JWT. */
export function peekClaims(token: Secret): JWTPayload | undefined {
  try {
    return decodeJwt(token.reveal());
  } catch {
    return undefined;
  }
}

/** Without a cluster, only the administrator's token is valid. */
export async function verifyToken(
  keys: Keys,
  token: Secret,
  clusterId: string | undefined,
): Promise<Checked<Identity>> {
  const claimed = peekClaims(token)?.kind;
  const kind = KINDS.find((known) => known === claimed);
  const scope = kind === "admin" ? DEPLOYMENT : clusterId;
  if (kind === undefined || scope === undefined) return err(admissionErrors.CREDENTIALS_WRONG());
  const wanted = { algorithms: ["HS256"], issuer: TOKEN_ISSUER, audience: scope };
  for (const key of await keys.of("signing", { scope, purpose: kind })) {
    try {
      const { sub, jti: id = "", exp } = (await jwtVerify(token.reveal(), key, wanted)).payload;
      const expiry = exp !== undefined && { expiresMs: exp * 1_000 };
      return ok({
        value: sub,
        kind,
        proof: { type: kind === "admin" ? "ROOT" : "STORED", id, ...expiry },
      });
    } catch (error) {
      if (error instanceof errors.JWTExpired) return err(admissionErrors.CREDENTIALS_EXPIRED());
      if (!(error instanceof errors.JOSEError)) throw error;
    }
  }
  return err(admissionErrors.CREDENTIALS_WRONG());
}
