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
  /** List tokens, passwords and the keys of machines */
  "GET /tokens": { response: rimrock.Tokens };
  /** Create a token */
  "POST /tokens": { body: rimrock.CreateToken; response: rimrock.CreatedToken };
  /** Revoke a credential; `recursive` adds the tokens that it created, `machines` the keys */
  "DELETE /tokens/:id": {
    query: { readonly recursive?: boolean; readonly machines?: boolean };
    response: undefined;
  };
  /** Import passwords from a credentials file of Mesos */
  "POST /credentials": { body: rimrock.ImportCredentials };
  /** List secrets, without their values */
  "GET /secrets": { response: rimrock.Secrets };
  /** Set a secret's value, or who may use it */
  "PUT /secrets/:name": { body: rimrock.PutSecret };
  /** Encrypt all secrets again with the newest root secret */
  "POST /secrets/reseal": { response: rimrock.Resealed };
  /** Remove a secret */
  "DELETE /secrets/:name": { response: undefined };
  /** Get the access lists */
  "GET /acls": { response: AclDocument };
  /** Replace the access lists */
  "PUT /acls": { body: AclDocument };
  /** Check whether a principal may take an action */
  "POST /acls/check": { body: rimrock.AccessQuestion; response: rimrock.AccessAnswer };
  /** Get the isolation mode, its allow list, and the agents that cannot enforce `strict` */
  "GET /isolation": { response: rimrock.Isolation };
  /** Set the isolation mode to `strict` or `trusted`; without `allow`, the allow list stays */
  "PUT /isolation": { body: rimrock.SetIsolation };
  /** List OpenID Connect issuers */
  "GET /issuers": { response: rimrock.Issuers };
  /** Add or replace an issuer */
  "PUT /issuers": { body: rimrock.Issuer };
  /** Remove an issuer */
  "DELETE /issuers/:name": { response: undefined };
  /** List the issuers at which a browser can sign in */
  "GET /session": { response: { readonly issuers: readonly string[] } };
  /** Set the session cookie, for the credentials in `Authorization` or a `Rimrock-Code` */
  "POST /session": { response: undefined };
  /** Clear the session cookie */
  "DELETE /session": { response: undefined };
  /** Create a short-lived code that signs a browser in with the caller's credentials */
  "POST /session/code": { response: { readonly code: string } };
  /** Redirect a browser to an issuer's sign-in page; `to` is the UI's page to return to */
  "GET /session/begin": { query: { readonly issuer: string; readonly to?: string }; status: 303 };
  /** Finish a sign-in at an issuer, and redirect the browser to the UI */
  "GET /session/callback": { status: 303 };
}
