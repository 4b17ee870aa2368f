/**
 * A client for the OCI distribution protocol. It fetches tokens on demand and verifies digests.
 *
 * 1. A password goes only to the registry and its token service, and never over plain HTTP if the
 *    registry uses HTTPS.
 * 2. A temporary failure of any request, also for a token, is retried a limited number of times.
 *    An interrupted download resumes where it stopped.
 *
 * Sources: https://github.com/opencontainers/distribution-spec/blob/main/spec.md,
 * https://distribution.github.io/distribution/spec/auth/token/
 */

import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import type { ImageName } from "../../../worker/protocol/docker/image-name.ts";
import { USER_AGENT } from "../../../worker/protocol/user-agent.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { sendRequest } from "../../http-client/send.ts";
import { describeTransferError, errnoOf } from "../../system/files.ts";
import type { RegistryLogin } from "../docker/credentials.ts";
import { listOf, objectOf, parseJson, text } from "../docker/json.ts";
import { type Descriptor, digestOf, MANIFEST_TYPES } from "./manifest.ts";
import { DEFAULT_REGISTRY, type ImageOptions } from "./options.ts";

export interface RegistryOptions extends RegistryPlace, Pick<ImageOptions, "outward" | "stallMs"> {
  readonly login: RegistryLogin | undefined;
  readonly signal: AbortSignal;
}

interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: IncomingMessage;
  readonly url: URL;
}

const TEXT_BYTES_MAX = 4 * 1_048_576;
const REDIRECTS_MAX = 10;
/** About 4 s, so that a wrong registry name fails soon. */
const MANIFEST_TRIES = 5;
/** About 50 s, as in Docker. */
const BLOB_TRIES = 9;
const PAUSE_MS = 250;
const PAUSE_MS_MAX = 16_000;
/** A server that asks for a longer pause gets the usual ones, and so fails the pull soon. */
const RETRY_AFTER_MS_MAX = 100_000;
const CLIENT_ID = "rimrock-agent";

interface Sent {
  readonly method: string;
  readonly headers: OutgoingHttpHeaders;
  readonly body?: string;
}

/** Thrown by any step of an attempt, and caught by `#retry`. */
class TemporaryError extends Error {
  readonly retryAfter: string;

  constructor(message: string, retryAfter = "") {
    super(message);
    this.retryAfter = retryAfter;
  }
}

/** DENIED is also the answer for a repository that does not exist, as on Docker Hub. */
export type Presence =
  | { readonly state: "FOUND"; readonly digest: string | undefined }
  | { readonly state: "MISSING" | "DENIED" | "UNKNOWN" };

/** The errors are clauses. */
export class Registry {
  readonly #options: RegistryOptions;
  /** The value of the `authorization` header. */
  #authorization: string | undefined;

  constructor(options: RegistryOptions) {
    this.#options = options;
    const token = options.login?.registrytoken;
    if (token !== undefined) this.#authorization = `Bearer ${token}`;
  }

  /** `version`: a tag or a digest. */
  async manifest(version: string): Promise<Result<{ content: string; digest: string }, string>> {
    const read = await this.#retry(MANIFEST_TRIES, () =>
      this.#text(`manifests/${version}`, MANIFEST_TYPES.join(", ")),
    );
    if (!read.ok) return read;
    const digest = digestOf(read.value);
    if (version.includes(":") && version !== digest) return err(wrongDigest(version, digest));
    return ok({ content: read.value.toString("utf8"), digest });
  }

  /** Asks only for the manifest's digest, which Docker Hub does not count as a pull. */
  async head(version: string): Promise<Presence> {
    try {
      const answer = await this.#request(
        `manifests/${version}`,
        { accept: MANIFEST_TYPES.join(", ") },
        "HEAD",
      );
      if (!answer.ok) return { state: "DENIED" };
      const { status, headers, body } = answer.value;
      body.resume();
      if (status === 200) return { state: "FOUND", digest: text(headers["docker-content-digest"]) };
      if (status === 404) return { state: "MISSING" };
      return { state: status === 401 || status === 403 ? "DENIED" : "UNKNOWN" };
    } catch (cause) {
      if (!(cause instanceof TemporaryError)) throw cause;
      return { state: "UNKNOWN" };
    }
  }

  /** Reads a small blob into memory. */
  async config({ digest }: Descriptor): Promise<Result<string, string>> {
    const read = await this.#retry(BLOB_TRIES, () => this.#text(`blobs/${digest}`, "*/*"));
    if (!read.ok) return read;
    const found = digestOf(read.value);
    return found === digest ? ok(read.value.toString("utf8")) : err(wrongDigest(digest, found));
  }

  /** Downloads into an empty file. */
  async blob(
    { digest, size }: Descriptor,
    file: FileHandle,
    progress: (bytes: number) => void,
  ): Promise<Result<void, string>> {
    const hash = createHash("sha256");
    let bytes = 0;
    let resumes = true;
    const downloaded = await this.#retry(BLOB_TRIES, async (): Promise<Result<void, string>> => {
      const answer = await this.#request(`blobs/${digest}`, {
        accept: "*/*",
        ...(bytes > 0 && resumes && { range: `bytes=${bytes}-` }),
      });
      if (!answer.ok) return answer;
      const { body, status } = answer.value;
      if (status === 416 && resumes) {
        resumes = false;
        body.destroy();
        throw new TemporaryError(`${this.#where()} cannot resume a download`);
      }
      if (status !== 200 && status !== 206) return err(await this.#whyRefused(answer.value));
      // A server that ignores the range starts over, so skip the bytes that we have.
      let skipped = status === 206 ? bytes : 0;
      try {
        for await (const chunk of body) {
          const fresh = chunk.subarray(Math.min(bytes - skipped, chunk.length));
          skipped += chunk.length - fresh.length;
          if (fresh.length === 0) continue;
          if (bytes + fresh.length > size)
            return err(`the download is larger than its declared size of ${size} bytes`);
          await file.appendFile(fresh);
          hash.update(fresh);
          bytes += fresh.length;
          skipped = bytes;
          progress(fresh.length);
        }
      } catch (cause) {
        const why = whyFailed(cause);
        if (why.startsWith("ENOSPC")) return err(why);
        if (bytes < size) throw new TemporaryError(why);
      }
      // The digest decides: a manifest may state too large a size.
      if (bytes < size && `sha256:${hash.copy().digest("hex")}` !== digest)
        throw new TemporaryError(`the download ended after ${bytes} of ${size} bytes`);
      return ok(undefined);
    });
    if (!downloaded.ok) return downloaded;
    const found = `sha256:${hash.digest("hex")}`;
    return found === digest ? ok(undefined) : err(wrongDigest(digest, found));
  }

  async #text(path: string, accept: string): Promise<Result<Buffer, string>> {
    const answer = await this.#request(path, { accept });
    if (!answer.ok) return answer;
    if (answer.value.status !== 200) return err(await this.#whyRefused(answer.value));
    return await readAll(answer.value.body);
  }

  async #retry<T>(
    triesMax: number,
    attempt: () => Promise<Result<T, string>>,
  ): Promise<Result<T, string>> {
    const { signal } = this.#options;
    for (let tries = 1; ; tries++) {
      try {
        return await attempt();
      } catch (cause) {
        if (!(cause instanceof TemporaryError)) throw cause;
        if (tries === triesMax || signal.aborted) return err(cause.message);
        await sleep(pauseMs(tries, cause.retryAfter), undefined, { signal }).catch(() => {});
      }
    }
  }

  /** Authenticates after a 401. */
  async #request(
    path: string,
    headers: OutgoingHttpHeaders,
    method = "GET",
  ): Promise<Result<Answer, string>> {
    const { url, repository } = this.#options;
    const target = new URL(`/v2/${repository}/${path}`, url);
    const sent = { method, headers };
    const answer = await this.#follow(target, sent, this.#authorization);
    if (!answer.ok || answer.value.status !== 401) return answer;
    const retry = await this.#authenticate(answer.value);
    if (!retry.ok) return retry;
    return retry.value ? await this.#follow(target, sent, this.#authorization) : answer;
  }

  async #follow(from: URL, sent: Sent, authorization?: string): Promise<Result<Answer, string>> {
    let url = from;
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      // Send no credentials to another origin; blob stores use signed URLs.
      const isOwn = url.origin === from.origin;
      if (!isOwn && sent.body !== undefined)
        return err(`${from.host} redirected the login to another server, ${url.host}`);
      const headers = { ...sent.headers, ...(isOwn && authorization && { authorization }) };
      const answer = await this.#send(url, { ...sent, headers });
      const { status, body } = answer;
      const { location, "retry-after": retryAfter } = answer.headers;
      if (status >= 500 || status === 429 || status === 408)
        throw new TemporaryError(await this.#whyRefused(answer), retryAfter);
      if (status < 300 || status >= 400 || location === undefined) return ok(answer);
      body.destroy();
      if (!URL.canParse(location, url.href))
        return err(`the registry redirected to the invalid URL '${location}'`);
      const next = new URL(location, url);
      if (next.protocol !== "https:" && next.protocol !== from.protocol) {
        return err(`the registry redirected to ${next.protocol}//${next.host}, which is insecure`);
      }
      url = next;
    }
    return err(`the registry redirected more than ${REDIRECTS_MAX} times`);
  }

  async #send(url: URL, sent: Sent): Promise<Answer> {
    const { outward, signal, stallMs } = this.#options;
    const stalled = `no data received from ${url.host} for ${Math.round(stallMs / 1_000)} s`;
    const body = await sendRequest(url, {
      ...sent,
      headers: { "user-agent": USER_AGENT, "accept-encoding": "identity", ...sent.headers },
      agent: outward.agentFor(url),
      signal,
      isRepeatable: true,
      timeout: stallMs,
      onAttempt: (request) => request.once("timeout", () => request.destroy(new Error(stalled))),
    }).catch((cause) => {
      throw new TemporaryError(`${url.host}: ${whyFailed(cause)}`);
    });
    // A reader gets the error anyway, but there may be no reader.
    body.on("error", () => {});
    return { status: body.statusCode ?? 0, headers: body.headers, body, url };
  }

  /** Answers an authentication challenge. True if the request is worth retrying. */
  async #authenticate(answer: Answer): Promise<Result<boolean, string>> {
    const challenge = parseChallenge(answer.headers["www-authenticate"]);
    const { login } = this.#options;
    if (challenge === undefined) return ok(false);
    answer.body.destroy();
    if (challenge.scheme === "basic") {
      const basic = basicOf(login);
      if (basic === undefined) return err(this.#accessDenied());
      this.#authorization = basic;
      return ok(true);
    }
    const token = await this.#token(challenge);
    if (!token.ok) return token;
    this.#authorization = `Bearer ${token.value}`;
    return ok(true);
  }

  async #token(challenge: Challenge): Promise<Result<string, string>> {
    const { url, repository, login } = this.#options;
    const { realm = "", service, scope = `repository:${repository}:pull` } = challenge.parameters;
    if (!URL.canParse(realm))
      return err("the registry requires a token but did not provide a valid token URL");
    const from = new URL(realm);
    if (from.protocol !== "https:" && from.protocol !== url.protocol) {
      return err(
        `the registry's token server ${from.host} uses ${from.protocol}, which is insecure`,
      );
    }
    const identity = login?.identitytoken;
    const fields = new URLSearchParams({ ...(service !== undefined && { service }), scope });
    let answer: Result<Answer, string>;
    if (identity === undefined) {
      for (const [name, value] of fields) from.searchParams.append(name, value);
      answer = await this.#follow(from, { method: "GET", headers: {} }, basicOf(login));
    } else {
      fields.set("grant_type", "refresh_token");
      fields.set("refresh_token", identity);
      fields.set("client_id", CLIENT_ID);
      const headers = { "content-type": "application/x-www-form-urlencoded" };
      answer = await this.#follow(from, { method: "POST", headers, body: fields.toString() });
    }
    if (!answer.ok) return answer;
    if (answer.value.status === 401 || answer.value.status === 403) {
      answer.value.body.destroy();
      return err(this.#accessDenied());
    }
    const read = await readAll(answer.value.body);
    if (!read.ok) return read;
    const members = parseJson(read.value.toString("utf8")) ?? {};
    const token = text(members.token) ?? text(members.access_token);
    if (answer.value.status !== 200 || token === undefined) {
      return err(`${from.host} did not issue a pull token (HTTP ${answer.value.status})`);
    }
    return ok(token);
  }

  async #whyRefused(answer: Answer): Promise<string> {
    const { status, url, body } = answer;
    const read = await readAll(body).catch(() => undefined);
    const json = read?.ok ? parseJson(read.value.toString("utf8")) : undefined;
    const first = objectOf(listOf(json?.errors)[0]);
    const message = text(first.message) ?? "";
    const words = message === "" ? "" : ` (${message.slice(0, 200)})`;
    if (status === 401 || status === 403) return `${this.#accessDenied()}${words}`;
    if (status === 404 && text(first.code) === "NAME_UNKNOWN") {
      return `${this.#where()} has no repository '${this.#options.repository}'; check the image name`;
    }
    if (status === 404) return `${this.#where()} has no such image; check the image name and tag`;
    if (status === 429) {
      return `${url.host} is rate limiting pulls${words}; give the agent registry credentials with --docker-config`;
    }
    return `${url.host} responded with HTTP ${status}${words}`;
  }

  #accessDenied(): string {
    if (this.#options.login === undefined) {
      return (
        `${this.#where()} requires credentials, or has no such image; ` +
        "check the image name, or give the agent credentials with --docker-config"
      );
    }
    return `${this.#where()} rejected this agent's credentials`;
  }

  #where(): string {
    return this.#options.url.host;
  }
}

/** `retryAfter`: seconds, a date, or empty. */
function pauseMs(tries: number, retryAfter: string): number {
  const askedMs = /^\d+$/.test(retryAfter)
    ? Number(retryAfter) * 1_000
    : Date.parse(retryAfter) - Date.now();
  if (askedMs >= 0 && askedMs < RETRY_AFTER_MS_MAX) return askedMs;
  return Math.min(PAUSE_MS * 2 ** (tries - 1), PAUSE_MS_MAX);
}

function basicOf(login: RegistryLogin | undefined): string | undefined {
  if (login?.username === undefined || login.password === undefined) return undefined;
  const pair = Buffer.from(`${login.username}:${login.password}`).toString("base64");
  return `Basic ${pair}`;
}

function wrongDigest(wanted: string, found: string): string {
  return `digest mismatch: expected ${wanted}, got ${found}; the download was corrupted or tampered with`;
}

async function readAll(body: IncomingMessage): Promise<Result<Buffer, string>> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of body) {
      bytes += chunk.length;
      if (bytes > TEXT_BYTES_MAX)
        return err(`the registry's response is larger than ${TEXT_BYTES_MAX} bytes`);
      chunks.push(chunk);
    }
    return ok(Buffer.concat(chunks));
  } catch (cause) {
    throw new TemporaryError(whyFailed(cause));
  }
}

function whyFailed(cause: unknown): string {
  const errno = errnoOf(cause);
  if (errno === "ABORT_ERR") return "the pull was canceled";
  if (errno === "ENOSPC")
    return "ENOSPC: no space left on the disk; free up space, or have the agent remove unused images with --image-gc-config";
  return describeTransferError(cause);
}

/** The part of `www-authenticate` that registries use. Source: RFC 9110, 11.6.1. */
interface Challenge {
  readonly scheme: "basic" | "bearer";
  readonly parameters: Readonly<Partial<Record<string, string>>>;
}

const SEPARATOR = /[\s,]*/y;
const PARAMETER = /([\w!#$%&'*+.^`|~-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))/y;
const SCHEME = /([\w!#$%&'*+.^`|~-]+)/y;
/** A token68 replaces the parameters. Unlike a parameter, it has no value after the "=". */
const TOKEN68 = /[ \t]+[\w.~+/-]+=*[ \t]*(?=,|$)/y;

/** Picks a supported challenge. Prefers bearer: basic sends the password with every request. */
export function parseChallenge(header: string | undefined): Challenge | undefined {
  const all = challengesOf(header ?? "");
  return all.find(({ scheme }) => scheme === "bearer") ?? all[0];
}

/** One header may hold several challenges, separated by the same commas as parameters. */
function challengesOf(header: string): readonly Challenge[] {
  const found: Challenge[] = [];
  let parameters: Record<string, string> = {};
  let at = 0;
  const read = (pattern: RegExp): RegExpExecArray | undefined => {
    pattern.lastIndex = at;
    const match = pattern.exec(header) ?? undefined;
    if (match !== undefined) at = pattern.lastIndex;
    return match;
  };
  for (;;) {
    read(SEPARATOR);
    const parameter = read(PARAMETER);
    if (parameter !== undefined) {
      const [, name = "", quoted, bare] = parameter;
      parameters[name.toLowerCase()] ??= quoted?.replace(/\\(.)/g, "$1") ?? bare ?? "";
      continue;
    }
    const scheme = read(SCHEME)?.[1]?.toLowerCase();
    if (scheme === undefined) return found;
    read(TOKEN68);
    parameters = {};
    if (scheme === "basic" || scheme === "bearer") found.push({ scheme, parameters });
  }
}

export interface RegistryPlace {
  readonly url: URL;
  /** Its key in credential files: "docker.io", or a host and port. */
  readonly registry: string;
  /** As the registry calls it, like "library/debian". */
  readonly repository: string;
}

const DOCKER_HUB_HOSTS = ["docker.io", "index.docker.io", "registry-1.docker.io"];

/** Locates an image. A name without a registry uses the operator's (`given`), or Docker Hub. */
export function placeOf(
  { registry, repository }: ImageName,
  given: URL | undefined,
): RegistryPlace {
  const isNamed = repository.startsWith(`${registry}/`);
  const path = isNamed ? repository.slice(registry.length + 1) : repository;
  const host = isNamed ? registry : (given?.host ?? registry);
  if (!DOCKER_HUB_HOSTS.includes(host)) {
    return { url: given?.host === host ? given : urlOf(host), registry: host, repository: path };
  }
  // Only Docker Hub puts single-component names under `library/`.
  return {
    url: !isNamed && given !== undefined ? given : new URL(DEFAULT_REGISTRY),
    registry: "docker.io",
    repository: path.includes("/") ? path : `library/${path}`,
  };
}

/** Loopback registries use plain HTTP. */
function urlOf(registry: string): URL {
  const isHere = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/.test(registry);
  return new URL(`${isHere ? "http" : "https"}://${registry}`);
}
