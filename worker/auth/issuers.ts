/** Verifies tokens of OpenID Connect issuers. */

import { createRemoteJWKSet, customFetch, errors, type JWTVerifyGetKey, jwtVerify } from "jose";
import { admissionErrors, entranceErrors } from "../api/access-errors.ts";
import { type Grant, type Identity, issuerId } from "../api/identity.ts";
import type { Checked } from "../api/request.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { writeLog } from "../runtime/log.ts";
import { retryLostConnection } from "../runtime/lost-connection.ts";
import { Recent } from "../std/recent.ts";
import { err, ok, type Result } from "../std/result.ts";
import type { Secret } from "../std/secret.ts";
import { grantOf, isCloudflareAccess } from "./login-rules.ts";

/** No HMAC: the issuer's public key would serve as its secret. */
const ALGORITHMS = [
  "RS256",
  "RS384",
  "RS512",
  "PS256",
  "PS384",
  "PS512",
  "ES256",
  "ES384",
  "ES512",
  "EdDSA",
  "Ed25519",
];
/** A token with an unknown key causes at most one fetch in this time. */
const REFETCH_MS = 1_000;
const FETCH_TIMEOUT_MS = 5_000;
const KEY_SET_OPTIONS = { timeoutDuration: FETCH_TIMEOUT_MS, [customFetch]: fetchDocument };
const CLOCK_TOLERANCE_SECONDS = 30;
const CACHED_ISSUERS = 100;

/** The issuer's keys could not be fetched, which says nothing about the token. */
class KeysUnavailable extends Error {}

export class IssuerVerifier {
  readonly #keySets = new Recent<string, JWTVerifyGetKey>(CACHED_ISSUERS);

  /** `issuer.rules` must be those of the requested cluster. The first that matches decides. */
  async verify(token: Secret, issuer: rimrock.Issuer, version: number): Promise<Checked<Identity>> {
    try {
      const { payload } = await jwtVerify(token.reveal(), this.#keyFinder(issuer), {
        algorithms: ALGORITHMS,
        issuer: issuer.issuer,
        audience: issuer.audience,
        requiredClaims: ["exp"],
        clockTolerance: CLOCK_TOLERANCE_SECONDS,
      });
      const grant = grantOf(payload, issuer.rules ?? []);
      const staleMs = (payload.exp ?? 0) * 1_000;
      return grant.ok
        ? ok(identityOf(grant.value, { issuer: issuer.name, version, staleMs }))
        : grant;
    } catch (error) {
      if (error instanceof errors.JWTExpired) return err(admissionErrors.CREDENTIALS_EXPIRED());
      // Claims are checked after the signature, so only the issuer's own users learn these.
      if (error instanceof errors.JWTClaimValidationFailed) {
        return err(entranceErrors.ISSUER_TOKEN_REFUSED(error.message));
      }
      if (!(error instanceof KeysUnavailable)) return err(admissionErrors.CREDENTIALS_WRONG());
      writeLog(
        "error",
        `could not fetch the signing keys of the identity provider ${issuer.issuer}, so a login with its token failed: ${error.message}`,
        {
          component: "edge",
        },
      );
      return err(entranceErrors.ISSUER_UNREACHED(issuer.issuer));
    }
  }

  #keyFinder({ issuer, jwks_uri }: rimrock.Issuer): JWTVerifyGetKey {
    const name = `${issuer} ${jwks_uri}`;
    const options = { cooldownDuration: REFETCH_MS, ...KEY_SET_OPTIONS };
    return async (header, token) => {
      try {
        const keySet =
          this.#keySets.get(name) ??
          createRemoteJWKSet(new URL(jwks_uri ?? (await discover(issuer))), options);
        this.#keySets.set(name, keySet);
        return await keySet(header, token);
      } catch (error) {
        const isUnknown =
          error instanceof errors.JWKSNoMatchingKey ||
          error instanceof errors.JWKSMultipleMatchingKeys;
        throw isUnknown ? error : new KeysUnavailable(String(error));
      }
    };
  }
}

/** Fetches the issuer's keys as a first login would, and returns their number. */
export async function fetchSigningKeys({
  issuer,
  jwks_uri,
}: rimrock.Issuer): Promise<Result<number, string>> {
  try {
    const url = new URL(jwks_uri ?? (await discover(issuer)));
    const keySet = createRemoteJWKSet(url, KEY_SET_OPTIONS);
    await keySet.reload();
    const count = keySet.jwks()?.keys.length ?? 0;
    return count > 0 ? ok(count) : err("it publishes no signing keys");
  } catch (error) {
    return err(error instanceof Error ? error.message : String(error));
  }
}

/** HTTPS, or HTTP on this machine. */
export function isSafeUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  const isLocal = ["localhost", "127.0.0.1", "[::1]"].includes(hostname);
  return protocol === "https:" || (protocol === "http:" && isLocal);
}

function fetchDocument(url: string, init: RequestInit): Promise<Response> {
  return retryLostConnection(() => fetch(url, init));
}

/** The address of the issuer's keys. Source: OpenID Connect Discovery 1.0, section 4. */
async function discover(issuer: string): Promise<string> {
  if (isCloudflareAccess(issuer)) return `${issuer}/cdn-cgi/access/certs`;
  const url = `${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`;
  const answer = await fetchDocument(url, {
    redirect: "manual",
    signal: AbortSignal.timeout(FETCH_TIMEOUT_MS),
  });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${url} answers ${answer.status}`);
  const found: { issuer?: unknown; jwks_uri?: unknown } = JSON.parse(text);
  if (found.issuer !== issuer) throw new Error(`${url} belongs to a different issuer`);
  if (typeof found.jwks_uri === "string" && isSafeUrl(found.jwks_uri)) return found.jwks_uri;
  throw new Error(`${url} has no HTTPS jwks_uri (the URL of the signing keys)`);
}

/** `staleMs` is the token's `exp`. */
export function identityOf(
  { principal, kind, roles }: Grant,
  {
    issuer,
    version,
    staleMs,
    session,
  }: { issuer: string; version: number; staleMs: number; session?: string },
): Identity {
  const expiresMs = staleMs + CLOCK_TOLERANCE_SECONDS * 1_000;
  const proof = { type: "ISSUER", id: issuerId(issuer), version, expiresMs } as const;
  return { value: principal, kind, roles, proof: session ? { ...proof, session } : proof };
}
