/** An identity provider in memory, which replaces `fetch`, and a browser that signs in with it. */
import { createHash, randomBytes } from "node:crypto";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { onTestFinished, vi } from "vitest";
import type { Sent, TestDeployment } from "../control-plane/deployment.ts";
import { SITE } from "./user.ts";

export const CLIENT_SECRET = "s3cr3t~with.odd+characters";
const { publicKey, privateKey } = await generateKeyPair("ES256");

export class Provider {
  readonly issuer: string;
  readonly client: string;
  claims: object = { sub: "u1", groups: ["ops"] };
  /** Further members of the discovery document. */
  metadata: object = {};
  /** The method that the client is registered for. */
  method: "basic" | "post" = "basic";
  secret = CLIENT_SECRET;
  refreshTokenLength = 40;
  /** Whether a sign-in with these parameters gets a refresh token. */
  isOffline = (_query: URLSearchParams): boolean => true;
  /** Replaces the token endpoint's response. */
  failure: (() => Response) | undefined;
  /** The forms that the token endpoint has received. */
  readonly forms: URLSearchParams[] = [];
  /** Each works once, and using one twice revokes all. */
  readonly refreshTokens = new Set<string>();
  #query = new URLSearchParams();

  constructor(issuer = "https://id.example", client = "rimrock") {
    this.issuer = issuer;
    this.client = client;
    const real = fetch;
    vi.stubGlobal("fetch", async (url: string, init: RequestInit) => {
      if (new URL(url).hostname === "127.0.0.1") return real(url, init);
      if (!String(url).startsWith(issuer)) throw new Error(`${url} is not the provider`);
      return this.#serve(new Request(url, init));
    });
    onTestFinished(() => void vi.unstubAllGlobals());
  }

  /** Returns the URL that the user is sent back to. */
  authorize(url: string): string {
    this.#query = new URL(url).searchParams;
    return `${this.#query.get("redirect_uri")}?code=c&state=${this.#query.get("state")}`;
  }

  sign(claims: object = {}): Promise<string> {
    return new SignJWT({ iss: this.issuer, aud: this.client, ...this.claims, ...claims })
      .setProtectedHeader({ alg: "ES256" })
      .setIssuedAt()
      .setExpirationTime("5m")
      .sign(privateKey);
  }

  async #serve(request: Request): Promise<Response> {
    const { issuer } = this;
    const path = request.url.slice(issuer.length);
    if (path === "/keys") return Response.json({ keys: [await exportJWK(publicKey)] });
    if (path === "/.well-known/openid-configuration")
      return Response.json({
        issuer,
        jwks_uri: `${issuer}/keys`,
        id_token_signing_alg_values_supported: ["ES256"],
        authorization_endpoint: `${issuer}/auth`,
        token_endpoint: `${issuer}/token`,
        revocation_endpoint: `${issuer}/revoke`,
        ...this.metadata,
      });
    const form = new URLSearchParams(await request.text());
    this.forms.push(form);
    if (this.failure) return this.failure();
    const basic = atob(request.headers.get("Authorization")?.slice(6) ?? "").split(":")[1] ?? "";
    const secret = this.method === "post" ? form.get("client_secret") : decodeURIComponent(basic);
    if (secret !== this.secret) return refusal("invalid_client", "Invalid credentials", 401);
    if (path === "/revoke")
      return Response.json(this.refreshTokens.delete(form.get("token") ?? ""));
    return await this.#tokens(form);
  }

  async #tokens(form: URLSearchParams): Promise<Response> {
    const used = form.get("refresh_token");
    const challenge = createHash("sha256").update(form.get("code_verifier") ?? "");
    const isValid = used
      ? this.refreshTokens.delete(used)
      : challenge.digest("base64url") === this.#query.get("code_challenge");
    if (!isValid) {
      this.refreshTokens.clear();
      return refusal("invalid_grant", "Session not active");
    }
    const length = this.refreshTokenLength;
    const refresh_token = this.isOffline(this.#query)
      ? randomBytes(length).toString("base64url").slice(0, length)
      : undefined;
    if (refresh_token) this.refreshTokens.add(refresh_token);
    const id_token = await this.sign(used ? {} : { nonce: this.#query.get("nonce") });
    return Response.json({ access_token: "a", token_type: "Bearer", id_token, refresh_token });
  }
}

export function refusal(error: string, error_description: string, status = 400): Response {
  return Response.json({ error, error_description }, { status });
}

export class Browser {
  readonly cookies = new Map<string, string>();
  readonly #site: TestDeployment;

  constructor(site: TestDeployment) {
    this.#site = site;
  }

  async send(path: string, sent: Sent = {}): Promise<Response> {
    const headers = { Cookie: [...this.cookies.values()].join("; "), ...sent.headers };
    const response = await this.#site.request(new URL(path, SITE).href, { ...sent, headers });
    const cookie = response.headers.get("Set-Cookie") ?? "";
    if (cookie.length > 4_096) throw new Error(`a cookie has ${cookie.length} bytes`);
    if (cookie) this.cookies.set(cookie.replace(/=.*/, ""), cookie.replace(/;.*/, ""));
    return response;
  }

  /** Returns the callback's response. */
  async signIn(provider: Provider, url = "/session/begin?issuer=staff"): Promise<Response> {
    const begun = await this.send(url);
    const location = begun.headers.get("Location");
    return location ? await this.send(provider.authorize(location)) : begun;
  }

  /** The caller or the error. Like the web UI, it refreshes the session after a 401. */
  async whoami(): Promise<string> {
    let response = await this.send("/whoami");
    if (response.status === 401) {
      const refreshed = await this.send("/session/refresh", { method: "POST" });
      if (refreshed.status !== 404)
        response = refreshed.ok ? await this.send("/whoami") : refreshed;
    }
    if (!response.ok) return `${response.status} ${await response.text()}`;
    const { kind, principal } = await response.json();
    return `${kind} ${principal}`;
  }
}
