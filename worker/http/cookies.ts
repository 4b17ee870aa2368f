/** The cookies of the web UI: sealed, hidden from scripts, and one per cluster and port. */
import { parse, serialize } from "hono/utils/cookie";
import { type Envelopes, LIFETIME_SECONDS, openEnvelope, sealEnvelope } from "../auth/envelopes.ts";
import type { Keys } from "../auth/keys.ts";
import { UI_COOKIE_PREFIX } from "../protocol/agents/router.ts";

type Purpose = "session" | "signOn" | "flow";

export function hasOurCookie(headers: Headers): boolean {
  return headers.get("Cookie")?.includes(UI_COOKIE_PREFIX) === true;
}

export class Cookies {
  readonly #keys: Keys;
  readonly #scope: string;
  readonly #request: Request;

  constructor(keys: Keys, clusterId: string, request: Request) {
    this.#keys = keys;
    this.#scope = clusterId;
    this.#request = request;
  }

  /** The sealed value, which may be of any age or origin. */
  text(purpose: Purpose): string | undefined {
    const name = this.#nameOf(purpose);
    return parse(this.#request.headers.get("Cookie") ?? "", name)[name];
  }

  async read<P extends Purpose>(purpose: P): Promise<Envelopes[P] | undefined> {
    const text = this.text(purpose);
    return text ? await openEnvelope(this.#keys, { scope: this.#scope, purpose }, text) : undefined;
  }

  /** The value for `Set-Cookie`. Without content it removes the cookie. */
  async header<P extends Purpose>(purpose: P, content?: Envelopes[P]): Promise<string> {
    const text = content
      ? await sealEnvelope(this.#keys, { scope: this.#scope, purpose }, content)
      : "";
    // A flow's cookie must come along when the issuer sends the browser back.
    const sameSite = purpose === "flow" ? "Lax" : "Strict";
    return serialize(this.#nameOf(purpose), text, {
      path: "/",
      secure: true,
      httpOnly: true,
      sameSite,
      maxAge: content ? LIFETIME_SECONDS[purpose] : 0,
    });
  }

  #nameOf(purpose: Purpose): string {
    const [, port = ""] = /^\w+:\/\/[^/]*:(\d+)\//.exec(this.#request.url) ?? [];
    // Both kinds of session share a cookie, so that each replaces the other.
    const kind = purpose === "flow" ? purpose : "session";
    return `${UI_COOKIE_PREFIX}-${kind}-${this.#scope.replace(/\W/g, "-")}-${port}`;
  }
}
