/**
 * Sends the link's requests with the machine's token. It renews the token after half its lifetime
 * and after a 401, and never reads the date, which may be wrong on this machine.
 */
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { JOIN_ADVICE, type Login, type LoginOptions, logIn } from "./login.ts";
import {
  isUnauthenticated,
  type PostError,
  type Posted,
  type Poster,
  type PostOptions,
  refusalOf,
} from "./poster.ts";

const RENEWAL_RETRY_MS = 60_000;
/** How often an agent without a token tries to get one. */
const WITHOUT_TOKEN_MS = 600_000;

interface Options extends LoginOptions {
  monotonicMs(): number;
}

type Request<T> = (options: PostOptions) => Promise<Result<T, PostError>>;

export class TokenPoster implements Poster {
  readonly #options: Options;
  #login: Login | undefined;
  /** Kept after a rejection: an agent that is marked gone still uploads output with it. */
  #lastLogin: Login | undefined;
  #renewAtMs = 0;
  /** Requests share one renewal. */
  #renewal: Promise<Result<Login, PostError>> | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  post(path: string, body: string, options: PostOptions): Promise<Posted> {
    const { poster } = this.#options;
    return this.#withToken(
      { timeoutMs: options.timeoutMs, mayBeParting: path.endsWith("/output") },
      (signed) => poster.post(path, body, { ...options, ...signed }),
    );
  }

  /** For a socket, which ends with its token: waits for a renewal that is due. */
  async withFreshToken<T>(timeoutMs: number, request: Request<T>): Promise<Result<T, PostError>> {
    const isDue = this.#login !== undefined && this.#options.monotonicMs() >= this.#renewAtMs;
    if (isDue) await within(timeoutMs, this.#renew());
    return await this.#withToken({ timeoutMs, mayBeParting: false }, request);
  }

  async #withToken<T>(
    options: { readonly timeoutMs: number; readonly mayBeParting: boolean },
    request: Request<T>,
  ): Promise<Result<T, PostError>> {
    const { monotonicMs, joinToken, log } = this.#options;
    const deadlineMs = monotonicMs() + options.timeoutMs;
    const leftMs = (): number => Math.max(1, deadlineMs - monotonicMs());
    const send = async (login: Login): Promise<Result<T, PostError>> => {
      const token = login.type === "TOKEN" ? login.token : undefined;
      const posted = await request({ token, timeoutMs: leftMs() });
      if (isRejected(login, posted) && this.#login === login) this.#login = undefined;
      return posted;
    };
    const held = this.#login;
    if (held !== undefined) {
      if (monotonicMs() >= this.#renewAtMs) void this.#renew();
      const posted = await send(held);
      if (!isRejected(held, posted)) return posted;
    }
    const renewed = this.#login ? ok(this.#login) : await within(leftMs(), this.#renew());
    if (!renewed.ok) {
      const isParting = options.mayBeParting && refusalOf(renewed)?.code === "AGENT_GONE";
      return isParting && this.#lastLogin ? await send(this.#lastLogin) : renewed;
    }
    const login = renewed.value;
    const posted = await send(login);
    if (login.type !== "NONE") return posted;
    if (isRejected(login, posted))
      return err({ code: "REFUSED", why: `${login.why}; ${JOIN_ADVICE}` });
    if (posted.ok && joinToken) log(`${login.why}; continuing without credentials`);
    return posted;
  }

  close(): void {
    this.#options.poster.close();
  }

  /** If it fails, the old token serves for as long as it is accepted. */
  #renew(): Promise<Result<Login, PostError>> {
    this.#renewal ??= logIn(this.#options).then((outcome) => {
      this.#renewal = undefined;
      if (outcome.ok) this.#login = outcome.value;
      this.#lastLogin = this.#login ?? this.#lastLogin;
      this.#renewAtMs = this.#options.monotonicMs() + renewalDelayMs(outcome);
      return outcome;
    });
    return this.#renewal;
  }
}

function renewalDelayMs(outcome: Result<Login, PostError>): number {
  if (!outcome.ok) return RENEWAL_RETRY_MS;
  return outcome.value.type === "TOKEN" ? outcome.value.lifetimeMs / 2 : WITHOUT_TOKEN_MS;
}

function isRejected(login: Login, posted: Result<unknown, PostError>): boolean {
  return (
    isUnauthenticated(posted) ||
    (login.type === "NONE" && refusalOf(posted)?.code === "AGENT_ID_TAKEN")
  );
}

function within<T>(timeoutMs: number, work: Promise<Result<T, PostError>>): typeof work {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => resolve(err({ code: "UNREACHABLE", errno: "ETIMEDOUT" })),
      timeoutMs,
    );
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
