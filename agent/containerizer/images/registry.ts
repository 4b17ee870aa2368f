/**
 * A registry of images, by the distribution protocol. Whoever it is asked as, a token is fetched
 * for when it wants one. Nothing is believed before its digest is right.
 *
 * 1. A registry's password goes to nobody but the registry and whom it names for tokens, and never
 * over a plain connection where the registry itself has a safe one.
 * 2. What breaks off is asked for again from where it broke off, a bounded number of times.
 *
 * Sources: https://github.com/opencontainers/distribution-spec/blob/main/spec.md,
 * https://distribution.github.io/distribution/spec/auth/token/
 */

import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import {
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
} from "node:http";
import { request as httpsRequest } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { RegistryLogin } from "../docker/credentials.ts";
import type { ImageName } from "../docker/image-name.ts";
import { listOf, objectOf, parseJson, text } from "../docker/json.ts";
import { describeTransferError, errnoOf } from "../host/files.ts";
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
const REDIRECTS_MAX = 5;
const TRIES = 4;
const PAUSE_MS = 500;
const USER_AGENT = "rimrock-agent";

/** The errors are clauses. */
export class Registry {
  readonly #options: RegistryOptions;
  /** Of the header `authorization`. */
  #authorization: string | undefined;

  constructor(options: RegistryOptions) {
    this.#options = options;
    const token = options.login?.registrytoken;
    if (token !== undefined) this.#authorization = `Bearer ${token}`;
  }

  /** `version`: a tag or a digest. */
  async manifest(version: string): Promise<Result<{ content: string; digest: string }, string>> {
    const read = await this.#text(`manifests/${version}`, MANIFEST_TYPES.join(", "));
    if (!read.ok) return read;
    const digest = digestOf(read.value);
    if (version.includes(":") && version !== digest) return err(wrongDigest(version, digest));
    return ok({ content: read.value.toString("utf8"), digest });
  }

  /** A small one. */
  async config({ digest }: Descriptor): Promise<Result<string, string>> {
    const read = await this.#text(`blobs/${digest}`, "*/*");
    if (!read.ok) return read;
    const found = digestOf(read.value);
    return found === digest ? ok(read.value.toString("utf8")) : err(wrongDigest(digest, found));
  }

  /** Into an empty file. */
  async blob(
    { digest, size }: Descriptor,
    file: FileHandle,
    progress: (bytes: number) => void,
  ): Promise<Result<void, string>> {
    const hash = createHash("sha256");
    let bytes = 0;
    for (let failures = 0; ; failures++) {
      const answer = await this.#ask(`blobs/${digest}`, {
        accept: "*/*",
        ...(bytes > 0 && { range: `bytes=${bytes}-` }),
      });
      if (!answer.ok) return answer;
      const { body, status } = answer.value;
      if (status !== 200 && status !== 206) return await this.#refused(answer.value);
      // Who does not know of ranges begins anew; what has come by now is skipped.
      let skipped = status === 206 ? bytes : 0;
      try {
        for await (const chunk of body) {
          const fresh = chunk.subarray(Math.min(bytes - skipped, chunk.length));
          skipped += chunk.length - fresh.length;
          if (fresh.length === 0) continue;
          if (bytes + fresh.length > size) return err(`it has more than its ${size} bytes`);
          await file.appendFile(fresh);
          hash.update(fresh);
          bytes += fresh.length;
          skipped = bytes;
          progress(fresh.length);
        }
      } catch (cause) {
        const why = whyFailed(cause);
        if (why.startsWith("ENOSPC") || failures >= TRIES || this.#options.signal.aborted) {
          return err(why);
        }
        await this.#pause(failures);
        continue;
      }
      if (bytes >= size || failures >= TRIES) break;
    }
    const found = `sha256:${hash.digest("hex")}`;
    return found === digest ? ok(undefined) : err(wrongDigest(digest, found));
  }

  async #text(path: string, accept: string): Promise<Result<Buffer, string>> {
    const answer = await this.#ask(path, { accept });
    if (!answer.ok) return answer;
    if (answer.value.status !== 200) return await this.#refused(answer.value);
    return await readAll(answer.value.body);
  }

  /** With a token where one is wanted, and patience where it is asked for. */
  async #ask(path: string, headers: OutgoingHttpHeaders): Promise<Result<Answer, string>> {
    const { url, repository } = this.#options;
    const target = new URL(`/v2/${repository}/${path}`, url);
    let isKnown = false;
    for (let tries = 1; ; tries++) {
      const answer = await this.#follow(target, headers);
      const isLast = tries >= TRIES || this.#options.signal.aborted;
      if (!answer.ok) {
        if (isLast) return answer;
        await this.#pause(tries);
        continue;
      }
      const { status } = answer.value;
      if (status === 401 && !isKnown) {
        isKnown = true;
        const said = await this.#introduce(answer.value);
        if (!said.ok) return said;
        if (said.value) continue;
        return answer;
      }
      if (isLast || (status < 500 && status !== 429)) return answer;
      answer.value.body.destroy();
      await this.#pause(tries, answer.value.headers["retry-after"]);
    }
  }

  async #follow(from: URL, headers: OutgoingHttpHeaders): Promise<Result<Answer, string>> {
    let url = from;
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      // A store that it is redirected to has its own way of knowing, in the URL.
      const isOwn = url.host === from.host && url.protocol === from.protocol;
      const authorization = isOwn ? this.#authorization : undefined;
      const sent = { ...headers, ...(authorization !== undefined && { authorization }) };
      const answer = await this.#send(url, { method: "GET", headers: sent });
      if (!answer.ok) return answer;
      const { status, body } = answer.value;
      const { location } = answer.value.headers;
      if (status < 300 || status >= 400 || location === undefined) return answer;
      body.destroy();
      if (!URL.canParse(location, url.href))
        return err(`it is redirected to '${location}', no URL`);
      const next = new URL(location, url);
      if (next.protocol !== "https:" && next.protocol !== from.protocol) {
        return err(`its registry redirects to ${next.protocol}//${next.host}, which is not safe`);
      }
      url = next;
    }
    return err(`its registry redirected more than ${REDIRECTS_MAX} times`);
  }

  #send(
    url: URL,
    sent: { method: string; headers: OutgoingHttpHeaders; body?: string },
  ): Promise<Result<Answer, string>> {
    const { outward, signal, stallMs } = this.#options;
    const { method } = sent;
    const ask = url.protocol === "https:" ? httpsRequest : httpRequest;
    const headers = { "user-agent": USER_AGENT, "accept-encoding": "identity", ...sent.headers };
    return new Promise((resolve) => {
      const options = { method, headers, signal, agent: outward.agentFor(url), timeout: stallMs };
      const asked = ask(url, options);
      const seconds = Math.round(stallMs / 1_000);
      asked.once("timeout", () => {
        asked.destroy(new Error(`not a byte came from ${url.host} for ${seconds} s`));
      });
      asked.on("error", (cause) => resolve(err(`${url.host}: ${whyFailed(cause)}`)));
      asked.once("response", (body) => {
        const { statusCode: status = 0, headers: got } = body;
        // Whoever reads it is told; nobody may do so.
        body.on("error", () => {});
        resolve(ok({ status, headers: got, body, url }));
      });
      asked.end(sent.body);
    });
  }

  /** True: another try may be let in. */
  async #introduce(answer: Answer): Promise<Result<boolean, string>> {
    const challenge = parseChallenge(answer.headers["www-authenticate"]);
    const { login } = this.#options;
    if (challenge === undefined) return ok(false);
    answer.body.destroy();
    if (challenge.scheme === "basic") {
      const basic = basicOf(login);
      if (basic === undefined) return err(this.#unknown());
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
    if (!URL.canParse(realm)) return err("its registry wants a token and does not say from where");
    const from = new URL(realm);
    if (from.protocol !== "https:" && from.protocol !== url.protocol) {
      return err(
        `its registry wants a token from ${from.host} by ${from.protocol}, which is not safe`,
      );
    }
    const identity = login?.identitytoken;
    const fields = new URLSearchParams({ ...(service !== undefined && { service }), scope });
    let answer: Result<Answer, string>;
    if (identity === undefined) {
      for (const [name, value] of fields) from.searchParams.append(name, value);
      const authorization = basicOf(login);
      const headers = { ...(authorization !== undefined && { authorization }) };
      answer = await this.#send(from, { method: "GET", headers });
    } else {
      fields.set("grant_type", "refresh_token");
      fields.set("refresh_token", identity);
      fields.set("client_id", USER_AGENT);
      const headers = { "content-type": "application/x-www-form-urlencoded" };
      answer = await this.#send(from, { method: "POST", headers, body: fields.toString() });
    }
    if (!answer.ok) return answer;
    if (answer.value.status === 401 || answer.value.status === 403) {
      answer.value.body.destroy();
      return err(this.#unknown());
    }
    const read = await readAll(answer.value.body);
    if (!read.ok) return read;
    const members = parseJson(read.value.toString("utf8")) ?? {};
    const token = text(members.token) ?? text(members.access_token);
    if (answer.value.status !== 200 || token === undefined) {
      return err(`${from.host} gives no token for it (HTTP ${answer.value.status})`);
    }
    return ok(token);
  }

  async #refused(answer: Answer): Promise<Result<never, string>> {
    const { status, url, body } = answer;
    const read = await readAll(body);
    const json = read.ok ? parseJson(read.value.toString("utf8")) : undefined;
    const first = objectOf(listOf(json?.errors)[0]);
    const message = text(first.message) ?? "";
    const words = message === "" ? "" : ` (${message.slice(0, 200)})`;
    if (status === 401 || status === 403) return err(`${this.#unknown()}${words}`);
    if (status === 404 && text(first.code) === "NAME_UNKNOWN") {
      return err(`${this.#where()} has no repository '${this.#options.repository}'; see its name`);
    }
    if (status === 404) return err(`${this.#where()} has no such image; see its name and tag`);
    if (status === 429) {
      return err(`${url.host} limits pulls${words}; log in to it with --docker-config`);
    }
    return err(`${url.host} answers with HTTP ${status}${words}`);
  }

  #unknown(): string {
    if (this.#options.login === undefined) {
      return (
        `${this.#where()} lets nobody in without credentials, or has no such image; ` +
        "see its name, or give the agent credentials with --docker-config"
      );
    }
    return `${this.#where()} refuses the credentials that this agent has for it`;
  }

  #where(): string {
    return this.#options.url.host;
  }

  async #pause(tries: number, retryAfter?: string): Promise<void> {
    const asked = /^\d{1,2}$/.test(retryAfter ?? "") ? Number(retryAfter) * 1_000 : undefined;
    const ms = asked ?? PAUSE_MS * 2 ** (tries - 1);
    await sleep(ms, undefined, { signal: this.#options.signal }).catch(() => {});
  }
}

function basicOf(login: RegistryLogin | undefined): string | undefined {
  if (login?.username === undefined || login.password === undefined) return undefined;
  const pair = Buffer.from(`${login.username}:${login.password}`).toString("base64");
  return `Basic ${pair}`;
}

function wrongDigest(wanted: string, found: string): string {
  return `its digest is ${found}, not ${wanted} as it should be; somebody changed it on its way`;
}

async function readAll(body: IncomingMessage): Promise<Result<Buffer, string>> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of body) {
      bytes += chunk.length;
      if (bytes > TEXT_BYTES_MAX) return err(`an answer has more than ${TEXT_BYTES_MAX} bytes`);
      chunks.push(chunk);
    }
    return ok(Buffer.concat(chunks));
  } catch (cause) {
    return err(whyFailed(cause));
  }
}

function whyFailed(cause: unknown): string {
  const errno = errnoOf(cause);
  if (errno === "ABORT_ERR") return "it was cancelled";
  if (errno === "ENOSPC") return "ENOSPC: no space is left for it; free some, or prune images";
  return describeTransferError(cause);
}

/** The header `www-authenticate`, as far as registries use it. Pure. Source: RFC 9110, 11.6.1. */
interface Challenge {
  readonly scheme: "basic" | "bearer";
  readonly parameters: Readonly<Partial<Record<string, string>>>;
}

const SEPARATOR = /[\s,]*/y;
const PARAMETER = /([\w!#$%&'*+.^`|~-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))/y;
const SCHEME = /([\w!#$%&'*+.^`|~-]+)/y;
/** In place of parameters, and what tells it from the first of them: nothing comes behind it. */
const TOKEN68 = /[ \t]+[\w.~+/-]+=*[ \t]*(?=,|$)/y;

/**
 * Of all that are offered the one to answer: a token before a password, which would go out with
 * every request. Undefined: nothing that this agent can answer.
 */
export function parseChallenge(header: string | undefined): Challenge | undefined {
  const all = challengesOf(header ?? "");
  return all.find(({ scheme }) => scheme === "bearer") ?? all[0];
}

/** Several may stand in one line, with the same commas between them as between parameters. */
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

// Where an image is: names without a registry are the operator's own one's, or Docker's. Pure.

export interface RegistryPlace {
  readonly url: URL;
  /** As files with credentials call it: "docker.io", or a host with its port. */
  readonly registry: string;
  /** As the registry calls it, like "library/debian". */
  readonly repository: string;
}

const DOCKERS_OWN = ["docker.io", "index.docker.io", "registry-1.docker.io"];

/** `given`: the operator's, of names without one. */
export function placeOf(
  { registry, repository }: ImageName,
  given: URL | undefined,
): RegistryPlace {
  const isNamed = repository.startsWith(`${registry}/`);
  const path = isNamed ? repository.slice(registry.length + 1) : repository;
  const host = isNamed ? registry : (given?.host ?? registry);
  if (!DOCKERS_OWN.includes(host)) {
    return { url: given?.host === host ? given : urlOf(host), registry: host, repository: path };
  }
  // Docker's has a folder for names without one; no other registry does.
  return {
    url: !isNamed && given !== undefined ? given : new URL(DEFAULT_REGISTRY),
    registry: "docker.io",
    repository: path.includes("/") ? path : `library/${path}`,
  };
}

/** On this machine none needs TLS. */
function urlOf(registry: string): URL {
  const isHere = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/.test(registry);
  return new URL(`${isHere ? "http" : "https"}://${registry}`);
}
