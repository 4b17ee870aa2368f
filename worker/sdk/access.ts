/** Manages who may use a cluster. Every method rejects with a `SchedulerError` on failure. */

import type { AclDocument } from "../protocol/http/access.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";

/** `operator.tokens` */
export class Tokens extends RouteGroup {
  /** Also lists passwords and the keys of machines, without their secrets. */
  list(options: CallOptions = {}): Promise<rimrock.Tokens> {
    return this.routes.call("GET /tokens", options);
  }

  /** No later response has the token. */
  create(terms: rimrock.CreateToken, options: CallOptions = {}): Promise<rimrock.CreatedToken> {
    return this.routes.call("POST /tokens", options, terms);
  }

  /** `recursive` also revokes the tokens and passwords that it created, `machines` the keys. */
  revoke(id: string, options: CallOptions & Omit<rimrock.RevokeToken, "id"> = {}): Promise<void> {
    return this.routes.call("DELETE /tokens/:id", { ...options, id });
  }

  /** Imports up to 200 passwords. */
  importPasswords(file: rimrock.ImportCredentials, options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /credentials", options, file);
  }
}

/** `operator.secrets` */
export class Secrets extends RouteGroup {
  /** Without their values, which no route returns. */
  list(options: CallOptions = {}): Promise<rimrock.Secrets> {
    return this.routes.call("GET /secrets", options);
  }

  /** Sets the value, who may use it, or both. */
  set(name: string, secret: rimrock.PutSecret, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /secrets/:name", { ...options, name }, secret);
  }

  remove(name: string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /secrets/:name", { ...options, name });
  }

  /** Encrypts all secrets again with the newest root secret. */
  reseal(options: CallOptions = {}): Promise<rimrock.Resealed> {
    return this.routes.call("POST /secrets/reseal", options);
  }
}

/** `operator.acls` */
export class Acls extends RouteGroup {
  get(options: CallOptions = {}): Promise<AclDocument> {
    return this.routes.call("GET /acls", options);
  }

  /** Replaces all lists. A string is their JSON. */
  set(acls: AclDocument | string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /acls", options, acls);
  }

  check(
    question: rimrock.AccessQuestion,
    options: CallOptions = {},
  ): Promise<rimrock.AccessAnswer> {
    return this.routes.call("POST /acls/check", options, question);
  }
}

/** `operator.isolation` */
export class Isolation extends RouteGroup {
  get(options: CallOptions = {}): Promise<rimrock.Isolation> {
    return this.routes.call("GET /isolation", options);
  }

  /** Without `allow`, the allow list stays. Running tasks are not affected. */
  set(setting: rimrock.SetIsolation, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /isolation", options, setting);
  }
}

/** `operator.issuers`: OpenID Connect issuers. Only the administrator may use it. */
export class Issuers extends RouteGroup {
  list(options: CallOptions = {}): Promise<rimrock.Issuers> {
    return this.routes.call("GET /issuers", options);
  }

  /** Adds an issuer, or replaces the one of that name. */
  set(issuer: rimrock.Issuer, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /issuers", options, issuer);
  }

  remove(name: string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /issuers/:name", { ...options, name });
  }
}

/** `operator.sessions`: the session cookie of a browser. */
export class Sessions extends RouteGroup {
  /** The names of the issuers at which a browser can sign in. */
  issuers(options: CallOptions = {}): Promise<{ readonly issuers: readonly string[] }> {
    return this.routes.call("GET /session", options);
  }

  /** A short-lived code that signs a browser in with this client's credentials. */
  createCode(options: CallOptions = {}): Promise<{ readonly code: string }> {
    return this.routes.call("POST /session/code", options);
  }

  /** In a page of the cluster's origin: trades this client's credentials for the cookie. */
  signIn(options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /session", options);
  }

  signOut(options: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /session", options);
  }
}
