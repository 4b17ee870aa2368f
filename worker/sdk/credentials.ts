/** Adds a caller's credentials and headers to the requests for one origin, and to no others. */
import { encodeBase64 } from "../protocol/wire/base64.ts";
import { SchedulerError, TokenError } from "./error.ts";
import type { RequestMaker } from "./transport.ts";

/**
 * A bearer token, or a principal and password. `token` can be a function, which is called for every
 * request and can therefore renew the token.
 */
export type Credentials = { readonly token: string | (() => string | Promise<string>) } | Password;

/** A principal (user name) and its password, sent with HTTP Basic authentication. */
export interface Password {
  readonly principal: string;
  readonly secret: string;
}

/** How a client authenticates. Neither option is sent to another origin after a redirect. */
export interface AccessOptions {
  /** Omit this only if the cluster has authentication disabled. */
  readonly credentials?: Credentials | undefined;
  /** Extra HTTP headers, for an access proxy in front of the master. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/**
 * Reads credentials from RIMROCK_TOKEN, or from RIMROCK_PRINCIPAL and RIMROCK_PASSWORD. Returns
 * undefined if none is set. Throws `INVALID_CALL` for any other combination.
 */
export function credentialsFromEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): { readonly token: string } | Password | undefined {
  const {
    RIMROCK_TOKEN: token,
    RIMROCK_PRINCIPAL: principal,
    RIMROCK_PASSWORD: secret,
  } = environment;
  if (!principal && !secret) return token ? { token } : undefined;
  if (principal && secret && !token) return { principal, secret };
  throw invalid("set either RIMROCK_TOKEN, or both RIMROCK_PRINCIPAL and RIMROCK_PASSWORD");
}

export function withAccess(
  transport: RequestMaker,
  { master, credentials, headers = {} }: AccessOptions & { readonly master: string },
): RequestMaker {
  const extra = Object.entries(headers);
  if (credentials === undefined && extra.length === 0) return transport;
  const origin = `${new URL(master).origin}/`;
  return {
    newRequest: transport.newRequest,
    send: async (request, signal) => {
      if (!request.url.startsWith(origin)) return transport.send(request, signal);
      // A browser that follows a redirect to another origin drops Authorization, but no others.
      if (request.redirect !== "follow") setHeaders(request, extra);
      if (credentials) request.headers.set("Authorization", await authorizationOf(credentials));
      return transport.send(request, signal);
    },
  };
}

function setHeaders(request: Request, headers: readonly (readonly [string, string])[]): void {
  try {
    for (const [name, value] of headers) request.headers.set(name, value);
  } catch {
    // The platform's message would quote the value.
    throw invalid("an extra HTTP header has an invalid name or value");
  }
}

async function authorizationOf(credentials: Credentials): Promise<string> {
  if ("principal" in credentials) {
    const { principal, secret } = credentials;
    return `Basic ${encodeBase64(new TextEncoder().encode(`${principal}:${secret}`))}`;
  }
  const { token } = credentials;
  // JavaScript callers may pass an unset variable.
  const text = ((typeof token === "function" ? await renewed(token) : token) ?? "").trim();
  if (/^[\x21-\x7e]+$/.test(text)) return `Bearer ${text}`;
  throw invalid("the token is empty, or contains spaces or other invalid characters");
}

/** The failure is retryable: a scheduler has to outlast a short outage of its issuer. */
async function renewed(token: () => string | Promise<string>): Promise<string> {
  try {
    return await token();
  } catch (cause) {
    throw new TokenError(cause);
  }
}

function invalid(message: string): SchedulerError {
  return new SchedulerError("INVALID_CALL", message);
}
