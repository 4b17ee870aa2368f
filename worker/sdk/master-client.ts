/**
 * One request to a master: encode, send, follow redirects, bound the wait, and turn every failure
 * into a `SchedulerError`. Knows no call by name and keeps no subscription.
 */

import {
  explainBlock,
  limitBehind,
  MITIGATED_HEADER,
} from "../protocol/cloudflare/cloudflare-blocks.ts";
import type { MessageName, Messages } from "../protocol/descriptors.ts";
import { ANSWER_JSON } from "../protocol/limits.ts";
import { ERROR_CODE_HEADER, REQUEST_ID_HEADER, UNDELIVERED_HEADER } from "../protocol/trace.ts";
import { USER_AGENT } from "../protocol/user-agent.ts";
import { decodeJsonWithin, describeDecodeError, encodeJson } from "../protocol/wire/json.ts";
import { retryAfterMsOf } from "./back-off.ts";
import { type ClockOptions, sleep, type Timing, timingOf } from "./clock.ts";
import { type AccessOptions, withAccess } from "./credentials.ts";
import { InterceptedError, responseError, SchedulerError } from "./error.ts";
import { abortable, type RequestMaker, type Transport } from "./transport.ts";

/** Mesos redirects once, to the leader; more than this is a loop. */
const REDIRECTS_MAX = 5;

export interface MasterClientOptions extends AccessOptions, ClockOptions {
  /** Base URL, with a path when the cluster is not the only one: "https://host/c/blue". */
  readonly master: string;
  readonly transport: Transport;
  /** The longest wait for an answer's head, and for its body unless it is a stream; ms. */
  readonly callTimeoutMs: number;
}

export interface PostOptions<N extends MessageName> {
  /** Below the base URL: "/api/v1/scheduler". */
  readonly path: string;
  readonly name: N;
  readonly message: Messages[N];
  readonly headers?: Readonly<Record<string, string>>;
  /** Defaults to POST. */
  readonly method?: "PUT";
}

export interface GetOptions<A extends MessageName> {
  /** Below the base URL, with its parameters: "/audit?limit=5". */
  readonly path: string;
  readonly answer: A;
}

/** The options that every SDK call accepts. */
export interface CallOptions {
  /** Cancels the call, which then rejects with ABORTED. The master may still have received it. */
  readonly signal?: AbortSignal;
}

export class MasterClient {
  readonly timing: Timing;
  readonly #configured: string;
  readonly #transport: RequestMaker;
  readonly #callTimeoutMs: number;
  /** Restarts the time limit that aborts a signal. */
  readonly #timeLimits = new WeakMap<AbortSignal, () => void>();
  /** Where the leader was found; differs from the configured URL after a redirect. */
  #leader: string;

  constructor(options: MasterClientOptions) {
    this.timing = timingOf(options);
    this.#configured = baseUrl(options.master);
    this.#leader = this.#configured;
    this.#transport = withAccess(options.transport, options);
    this.#callTimeoutMs = options.callTimeoutMs;
  }

  /** The URL in use, for error messages. */
  get url(): string {
    return this.#leader;
  }

  /** Returns to the configured URL, because the previous leader may be gone. */
  forgetLeader(): void {
    this.#leader = this.#configured;
  }

  /** Sends and expects no body back. Rejects with a `SchedulerError` unless the status is 2xx. */
  async post<N extends MessageName>(post: PostOptions<N>, options: CallOptions): Promise<void> {
    await this.#timed(options.signal, async (signal) => {
      const response = await this.open(post, signal);
      await response.body?.cancel();
    });
  }

  /** As `post`, for a call that `attempt` sends. That resolves with the refusal, if any. */
  postBy(
    path: string,
    attempt: (signal: AbortSignal) => Promise<Response | undefined>,
    options: CallOptions,
  ): Promise<void> {
    return this.#timed(options.signal, async (signal) => {
      const url = `${this.#leader}${path}`;
      const refusal = await this.#patiently(url, () => attempt(signal), signal);
      if (refusal !== undefined) await this.#checked(refusal, url);
    });
  }

  /**
   * Sends any request, and passes the 2xx response to `use` within the time limit. `carried`: the
   * signals of the calls in this request, whose time limits restart with its own.
   */
  exchange<T>(
    path: string,
    { signal: caller, ...init }: RequestInit,
    use: (response: Response) => Promise<T>,
    carried?: readonly AbortSignal[],
  ): Promise<T> {
    const work = async (signal: AbortSignal) => use(await this.follow(path, init, signal));
    return this.#timed(caller ?? undefined, work, carried);
  }

  /** Sends and decodes the answer as `answer`. Rejects with a `SchedulerError`. */
  async ask<N extends MessageName, A extends MessageName>(
    post: PostOptions<N> & { readonly answer: A },
    options: CallOptions,
  ): Promise<Messages[A]> {
    return (await this.askAccepting(post, "application/json", options)).message;
  }

  /** As `ask`, for a choice of JSON types. `type` is the response's. */
  askAccepting<N extends MessageName, A extends MessageName>(
    post: PostOptions<N> & { readonly answer: A },
    accept: string,
    options: CallOptions,
  ): Promise<{ readonly message: Messages[A]; readonly type: string | null }> {
    return this.#timed(options.signal, async (signal) => {
      const headers = { ...post.headers, Accept: accept };
      const response = await this.open({ ...post, headers }, signal);
      const message = this.decoded(post, await response.text());
      return { message, type: response.headers.get("Content-Type") };
    });
  }

  /** Sends and hands back the 2xx response with its body unread. The caller bounds the wait. */
  async open<N extends MessageName>(post: PostOptions<N>, signal: AbortSignal): Promise<Response> {
    const body = encodeJson(post.name, post.message);
    const headers = { "Content-Type": "application/json", ...post.headers };
    return this.follow(post.path, { method: post.method ?? "POST", headers, body }, signal);
  }

  /** Throws a `SchedulerError` unless the text is that message. */
  decoded<A extends MessageName>({ path, answer }: GetOptions<A>, text: string): Messages[A] {
    const decoded = decodeJsonWithin(answer, text, ANSWER_JSON);
    if (decoded.ok) return decoded.value;
    const problem = describeDecodeError(decoded.error);
    throw new SchedulerError(
      "PROTOCOL",
      `the response from ${this.#leader}${path} is not a valid ${answer}: ${problem}`,
    );
  }

  /** Resolves with the 2xx response, its body unread. The caller bounds the wait. */
  async follow(path: string, init: RequestInit, signal: AbortSignal): Promise<Response> {
    for (let hop = 0; hop <= REDIRECTS_MAX; hop++) {
      const url = `${this.#leader}${path}`;
      const response = await this.#patiently(url, () => this.#send(url, init, signal), signal);
      const location = redirectTarget(response, url);
      const isPage = location === undefined && isPageForCall(response, init);
      if (location === undefined && !isPage) return this.#checked(response, url);
      if (response.status >= 400) throwIfBlocked(response, url, await textOf(response));
      else await response.body?.cancel();
      const leader = location === undefined ? undefined : leaderIn(location, path);
      if (leader === undefined) {
        this.forgetLeader();
        throw intercepted(response, url);
      }
      this.#leader = leader;
    }
    const url = this.#configured;
    this.forgetLeader();
    throw new SchedulerError(
      "UNAVAILABLE",
      `too many redirects from ${url}: no master there is the leader`,
    );
  }

  /**
   * A 429 has changed nothing, so any call is repeated, with pauses of up to half of its time limit
   * in all. The master may wait for memory before each 429, so each attempt has the full limit.
   */
  async #patiently<R extends Response | undefined>(
    url: string,
    attempt: () => Promise<R>,
    signal: AbortSignal,
  ): Promise<R> {
    for (let leftMs = this.#callTimeoutMs / 2; ;) {
      const response = await attempt();
      if (response === undefined) return response;
      const waitMs = retryAfterMsOf(response, this.timing.clock.now());
      if (waitMs === undefined || waitMs > leftMs) return response;
      leftMs -= waitMs;
      await response.body?.cancel();
      this.#timeLimits.get(signal)?.();
      await sleep(this.timing.clock, waitMs, signal);
      if (signal.aborted) throw failure(signal.reason, url, signal);
      this.#timeLimits.get(signal)?.();
    }
  }

  async #send(url: string, init: RequestInit, signal: AbortSignal): Promise<Response> {
    const send = (redirect: "manual" | "follow"): Promise<Response> => {
      const request = newRequest(this.#transport, url, { ...init, redirect });
      return abortable(this.#transport.send(request, signal), signal);
    };
    try {
      const response = await send("manual");
      // Browsers hide where a redirect leads behind a status 0; the platform has to follow it by
      // itself.
      return response.status === 0 ? await send("follow") : response;
    } catch (cause) {
      this.forgetLeader();
      throw failure(cause, url, signal);
    }
  }

  async #checked(response: Response, url: string): Promise<Response> {
    if (response.ok) return response;
    const body = await textOf(response);
    throwIfBlocked(response, url, body);
    if (response.status < 400 && response.headers.has("Location")) throw intercepted(response, url);
    const sentence = this.#explainRedirect(response, url) ?? body;
    throw responseError(
      { url, status: response.status, body: sentence },
      {
        retryAfterMs: retryAfterMsOf(response, this.timing.clock.now()),
        requestId: response.headers.get(REQUEST_ID_HEADER) ?? undefined,
        serverCode: response.headers.get(ERROR_CODE_HEADER) ?? undefined,
        hadNoEffect: response.status === 429 || response.headers.has(UNDELIVERED_HEADER),
      },
    );
  }

  /** Explains a refusal that a redirect has caused. */
  #explainRedirect({ status }: Response, url: string): string | undefined {
    const { origin } = new URL(this.#configured);
    if (status !== 401 || url.startsWith(`${origin}/`)) return undefined;
    return (
      `Credentials are not sent after a redirect from ${origin}. Use the redirect's target as ` +
      "the master URL."
    );
  }

  /** Runs `work` with a signal that aborts with the caller's, or when the time is up. */
  async #timed<T>(
    caller: AbortSignal | undefined,
    work: (signal: AbortSignal) => Promise<T>,
    carried: readonly AbortSignal[] = caller ? [caller] : [],
  ): Promise<T> {
    const controller = new AbortController();
    const abort = (): void => controller.abort(caller?.reason);
    if (caller?.aborted) abort();
    caller?.addEventListener("abort", abort, { once: true });
    const expire = (): void => {
      const seconds = this.#callTimeoutMs / 1_000;
      const message = `${this.#leader} did not respond within ${seconds} s`;
      controller.abort(new SchedulerError("UNAVAILABLE", message));
    };
    const { clock } = this.timing;
    let cancelTimer = clock.after(this.#callTimeoutMs, expire);
    this.#timeLimits.set(controller.signal, () => {
      cancelTimer();
      cancelTimer = clock.after(this.#callTimeoutMs, expire);
      // A scheduler's call has another limit, which includes its wait for a batch.
      for (const signal of carried) this.#timeLimits.get(signal)?.();
    });
    try {
      return await abortable(work(controller.signal), controller.signal);
    } catch (cause) {
      throw failure(cause, this.#leader, caller);
    } finally {
      cancelTimer();
      this.#timeLimits.delete(controller.signal);
      caller?.removeEventListener("abort", abort);
    }
  }
}

/** What a failed request means: an abort by the caller, our own time limit, or no answer. */
export function failure(
  cause: unknown,
  url: string,
  caller: AbortSignal | undefined,
): SchedulerError {
  if (caller?.aborted) {
    const { reason } = caller;
    if (SchedulerError.is(reason)) return reason;
    return new SchedulerError("ABORTED", `the call to ${url} was aborted`, { cause: reason });
  }
  if (SchedulerError.is(cause)) return cause;
  return new SchedulerError("UNAVAILABLE", `no response from ${url}: ${causeText(cause)}`, {
    cause,
  });
}

/** The innermost reason: fetch says "fetch failed" and hides ECONNREFUSED in its cause. */
function causeText(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.cause !== undefined) return causeText(error.cause);
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  if (error.message === "") return code === "" ? error.name : code;
  return error.message.includes(code) ? error.message : `${code}: ${error.message}`;
}

/** Mesos answers "//host:port/path": the scheme of the request stays. */
function redirectTarget(response: Response, url: string): string | undefined {
  if (response.status !== 307 && response.status !== 308) return undefined;
  const location = response.headers.get("Location");
  return location === null ? undefined : new URL(location, url).href;
}

/** A master redirects to the same path or to a cluster's URL. Anything else is not a master. */
function leaderIn(location: string, path: string): string | undefined {
  const base = baseUrl(location);
  const suffix = new URL(`http://master${path}`).pathname.replace(/\/+$/, "");
  if (base.endsWith(suffix)) return base.slice(0, base.length - suffix.length);
  return /^(\/c\/[^/]+)?\/?$/.test(new URL(base).pathname) ? base : undefined;
}

/**
 * A master never responds to a call with HTML. A proxy's limits and outages mean the same as the
 * master's, and 202 has no body to judge by.
 */
function isPageForCall({ status, headers }: Response, { method = "GET" }: RequestInit): boolean {
  if (method === "GET" || status >= 500 || [202, 204, 413, 429].includes(status)) return false;
  return headers.get("Content-Type")?.startsWith("text/html") === true;
}

/** A browser keeps its own User-Agent: another would be dropped, or need a preflight request. */
function newRequest(transport: RequestMaker, url: string, init: RequestInit): Request {
  const request = transport.newRequest?.(url, init) ?? new Request(url, init);
  const own: unknown = Reflect.get(globalThis, "navigator")?.userAgent;
  if (!String(own).startsWith("Mozilla/")) request.headers.set("User-Agent", USER_AGENT);
  return request;
}

async function textOf(response: Response): Promise<string> {
  return (await response.text().catch(() => "")).trim();
}

function throwIfBlocked({ status, headers }: Response, url: string, body: string): void {
  const why = explainBlock({ status, mitigated: headers.get(MITIGATED_HEADER), body });
  if (why === undefined) return;
  const code = limitBehind({ status, body }) && "UNAVAILABLE";
  throw new InterceptedError(url, status, `${why}.`, code);
}

function intercepted({ status, headers }: Response, url: string): InterceptedError {
  // The query of a sign-in page may hold a token.
  const page = headers.get("Location")?.replace(/\?.*/, "");
  const what = page ? `The request was redirected to ${page}.` : "The response is a web page.";
  const hint = "If that is a sign-in page, send the headers that your access proxy requires.";
  return new InterceptedError(url, status, `${what} ${hint}`);
}

/** Drops a trailing slash, query and fragment. Throws `INVALID_CALL` unless it is an HTTP URL. */
function baseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== "http:" && url?.protocol !== "https:") {
    const hint = "use a URL such as http://127.0.0.1:5050";
    throw new SchedulerError("INVALID_CALL", `"${text}" is not a master URL: ${hint}`);
  }
  return `${url.origin}${url.pathname.replace(/\/+$/, "")}`;
}
