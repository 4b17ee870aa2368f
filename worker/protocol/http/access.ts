/** The routes of credentials, secrets and access lists. `contract.ts` explains the entries. */

import type * as rimrock from "../rimrock/operator.ts";

export interface AclEntity {
  readonly type?: "SOME" | "ANY" | "NONE";
  readonly values?: readonly string[];
}

/** Access lists in Mesos' JSON: `permissive`, and a list of entries for each action. */
export interface AclDocument {
  readonly permissive?: boolean;
  readonly [list: string]: readonly Readonly<Record<string, AclEntity>>[] | boolean | undefined;
}

export interface AccessRoutes {
  /** Get the caller's identity */
  "GET /whoami": { response: rimrock.Caller };
  /** List tokens, passwords and machine keys */
  "GET /tokens": { response: rimrock.Tokens };
  /** Create a token */
  "POST /tokens": { body: rimrock.CreateToken; response: rimrock.CreatedToken };
  /** Revoke a credential and optionally the tokens (`recursive`) or keys (`machines`) it created */
  "DELETE /tokens/:id": {
    query: { readonly recursive?: boolean; readonly machines?: boolean };
    response: undefined;
  };
  /** Import passwords from a Mesos credentials file */
  "POST /credentials": { body: rimrock.ImportCredentials };
  /** List secrets, without their values */
  "GET /secrets": { response: rimrock.Secrets };
  /** Set a secret's value, or who may use it */
  "PUT /secrets/:name": { body: rimrock.PutSecret };
  /** Check whether a secret has this value, without changing it */
  "POST /secrets/compare": { body: rimrock.CompareSecret; response: rimrock.SecretComparison };
  /** Re-encrypt all secrets with the newest root secret */
  "POST /secrets/reseal": { response: rimrock.Resealed };
  /** Remove a secret */
  "DELETE /secrets/:name": { response: undefined };
  /** Get the access lists (ACLs) */
  "GET /acls": { response: AclDocument };
  /** Replace the access lists (ACLs) */
  "PUT /acls": { body: AclDocument };
  /** Check whether a principal is allowed to perform an action */
  "POST /acls/check": { body: rimrock.AccessQuestion; response: rimrock.AccessAnswer };
  /** Get the tenant isolation mode, allowed host paths, and agents that cannot enforce it */
  "GET /isolation": { response: rimrock.Isolation };
  /** Set tenant isolation to `strict` or `trusted`; omit `allow` to keep the allowed host paths */
  "PUT /isolation": { body: rimrock.SetIsolation };
  /** List OpenID Connect issuers */
  "GET /issuers": { response: rimrock.Issuers };
  /** Add or replace an OpenID Connect issuer; omit `client_secret` to keep it, or send "" */
  "PUT /issuers": { body: rimrock.Issuer };
  /** Remove an OpenID Connect issuer */
  "DELETE /issuers/:name": { response: undefined };
  /** List the OpenID Connect issuers available for browser sign-in */
  "GET /session": { response: { readonly issuers: readonly string[] } };
  /** Sign in: exchange the `Authorization` or `Rimrock-Code` header for a session cookie */
  "POST /session": { response: undefined };
  /** Sign out: clear the session cookie, and revoke the session's refresh token */
  "DELETE /session": { response: undefined };
  /** Create a short-lived code that signs a browser in with the caller's credentials */
  "POST /session/code": { response: { readonly code: string } };
  /** Refresh the single sign-on session in the cookie; never call it concurrently */
  "POST /session/refresh": { response: undefined };
  /** Get or refresh the token of `rimrock login --issuer`; call again in `refresh_in` seconds */
  "POST /session/token": { response: { readonly token: string; readonly refresh_in: number } };
  /** Redirect a browser to an issuer's sign-in page; `to` is the UI page to return to */
  "GET /session/begin": {
    query: {
      readonly issuer: string;
      readonly to?: string;
      /** For `rimrock login`: the loopback port that receives the result, in place of the UI. */
      readonly port?: number;
      /** With `port`: the SHA-256 of the `Rimrock-Verifier` header, in base64url. */
      readonly challenge?: string;
    };
    status: 303;
  };
  /** Complete an OpenID Connect sign-in, and redirect the browser to the UI */
  "GET /session/callback": { status: 303 };
}
