/** Manages who may use a cluster. Every method rejects with a `SchedulerError` on failure. */

import type { AclDocument } from "../protocol/http/access.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { secretLoss } from "./backup-password.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import { RouteGroup } from "./routes.ts";
import { Services } from "./services.ts";

/** `operator.tokens`: creates, lists and revokes credentials. */
export class Tokens extends RouteGroup {
  /** Lists tokens, passwords and machine keys, without their secret values. */
  list(options: CallOptions = {}): Promise<rimrock.Tokens> {
    return this.routes.call("GET /tokens", options);
  }

  /** Creates a token. Its value is in this response only, and cannot be retrieved later. */
  create(terms: rimrock.CreateToken, options: CallOptions = {}): Promise<rimrock.CreatedToken> {
    return this.routes.call("POST /tokens", options, terms);
  }

  /**
   * Revokes a credential. `recursive` also revokes the tokens and passwords that were created with
   * it, and `machines` also revokes the keys of the machines that joined with it.
   */
  revoke(id: string, options: CallOptions & Omit<rimrock.RevokeToken, "id"> = {}): Promise<void> {
    return this.routes.call("DELETE /tokens/:id", { ...options, id });
  }

  /** Imports up to 200 principals and passwords, in the format of a Mesos credentials file. */
  importPasswords(file: rimrock.ImportCredentials, options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /credentials", options, file);
  }
}

/** `operator.secrets`: manages the secrets that tasks can use. */
export class Secrets extends RouteGroup {
  /** Lists the secrets. Their values cannot be read back. */
  list(options: CallOptions = {}): Promise<rimrock.Secrets> {
    return this.routes.call("GET /secrets", options);
  }

  /**
   * Creates or updates a secret: sets its value, who may use it, or both. With `if_changed`, the
   * value that it already has does not count as a new version. With `keep_old`, the replaced value
   * is kept for the Compose services that were applied with it. Otherwise, no old value is kept.
   * The password of a service's backups is replaced only with `force`.
   */
  async set(
    name: string,
    secret: rimrock.PutSecret,
    options: CallOptions & { force?: boolean } = {},
  ): Promise<void> {
    const { force, ...call } = options;
    if (secret.value && !force) await this.#requireNoLoss(name, secret.value, call);
    await this.routes.call("PUT /secrets/:name", { ...call, name }, secret);
  }

  /** Checks whether a secret has this value, without changing it. */
  compare(
    secret: rimrock.CompareSecret,
    options: CallOptions = {},
  ): Promise<rimrock.SecretComparison> {
    return this.routes.call("POST /secrets/compare", options, secret);
  }

  /** Deletes a secret. The password of a service's backups is deleted only with `force`. */
  async remove(name: string, options: CallOptions & { force?: boolean } = {}): Promise<void> {
    const { force, ...call } = options;
    if (!force) await this.#requireNoLoss(name, undefined, call);
    await this.routes.call("DELETE /secrets/:name", { ...call, name });
  }

  /** Re-encrypts all secrets with the newest root secret. Use it after rotating RIMROCK_SECRET. */
  reseal(options: CallOptions = {}): Promise<rimrock.Resealed> {
    return this.routes.call("POST /secrets/reseal", options);
  }

  async #requireNoLoss(
    name: string,
    value: Uint8Array | undefined,
    options: CallOptions,
  ): Promise<void> {
    const clients = { secrets: this, services: new Services(this.routes) };
    const loss = await secretLoss(clients, name, value, options);
    if (loss === undefined) return;
    const message = `secret ${name} was not changed. ${loss} To continue, pass 'force'`;
    throw new SchedulerError("REFUSED", message);
  }
}

/** `operator.acls`: manages the access lists (ACLs), which restrict what principals may do. */
export class Acls extends RouteGroup {
  /** Returns the access lists. */
  get(options: CallOptions = {}): Promise<AclDocument> {
    return this.routes.call("GET /acls", options);
  }

  /** Replaces all access lists. Accepts an object or a JSON string. */
  set(acls: AclDocument | string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /acls", options, acls);
  }

  /** Checks whether a principal is allowed to perform an action, and explains why. */
  check(
    question: rimrock.AccessQuestion,
    options: CallOptions = {},
  ): Promise<rimrock.AccessAnswer> {
    return this.routes.call("POST /acls/check", options, question);
  }
}

/** `operator.isolation`: manages how strictly tasks are isolated from the host and each other. */
export class Isolation extends RouteGroup {
  /** Returns the isolation mode, the allowed host paths, and the agents that cannot enforce it. */
  get(options: CallOptions = {}): Promise<rimrock.Isolation> {
    return this.routes.call("GET /isolation", options);
  }

  /** Sets the mode. Omit `allow` to keep the allowed host paths. Running tasks are not affected. */
  set(setting: rimrock.SetIsolation, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /isolation", options, setting);
  }
}

/** `operator.issuers`: manages OpenID Connect identity providers. For the administrator only. */
export class Issuers extends RouteGroup {
  /** Lists the issuers. */
  list(options: CallOptions = {}): Promise<rimrock.Issuers> {
    return this.routes.call("GET /issuers", options);
  }

  /**
   * Adds an issuer, or replaces the issuer with the same name. Without `client_secret`, the stored
   * secret is kept if URL and audience stay the same. An empty `client_secret` removes it.
   */
  set(issuer: rimrock.Issuer, options: CallOptions = {}): Promise<void> {
    return this.routes.call("PUT /issuers", options, issuer);
  }

  /** Removes an issuer. */
  remove(name: string, options: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /issuers/:name", { ...options, name });
  }
}

/** `operator.sessions`: signs a browser in and out. */
export class Sessions extends RouteGroup {
  /** Lists the names of the issuers that are available for browser sign-in. */
  issuers(options: CallOptions = {}): Promise<{ readonly issuers: readonly string[] }> {
    return this.routes.call("GET /session", options);
  }

  /** Creates a short-lived code that signs a browser in with this client's credentials. */
  createCode(options: CallOptions = {}): Promise<{ readonly code: string }> {
    return this.routes.call("POST /session/code", options);
  }

  /**
   * Exchanges this client's credentials for a session cookie. Call it from a web page on the
   * cluster's origin.
   */
  signIn(options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /session", options);
  }

  /**
   * Refreshes the single sign-on session in the cookie, after a request got 401. Providers may
   * accept a refresh token only once, so hold the Web Lock "rimrock-session" while you call it.
   */
  refresh(options: CallOptions = {}): Promise<void> {
    return this.routes.call("POST /session/refresh", options);
  }

  /**
   * Returns the token that replaces this client's single sign-on token, and the seconds until the
   * next call is due. `rimrock login --issuer` gets the first one with a code from the browser.
   */
  token(
    options: CallOptions = {},
  ): Promise<{ readonly token: string; readonly refresh_in: number }> {
    return this.routes.call("POST /session/token", options);
  }

  /** Clears the session cookie, and revokes the refresh token of a single sign-on session. */
  signOut(options: CallOptions = {}): Promise<void> {
    return this.routes.call("DELETE /session", options);
  }
}
