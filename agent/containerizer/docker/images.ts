/**
 * Pulls images through the Engine and logs the progress. Tasks that want the same image share a
 * pull, which is aborted when the last of them is cancelled.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type ImageName, imageName } from "../../../worker/protocol/docker/image-name.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { SharedJobs } from "../../system/waiting.ts";
import { type CredentialSource, credentialsFor } from "./credentials.ts";
import { type Engine, jsonLines, query } from "./engine.ts";
import type { DockerError } from "./errors.ts";
import { type Json, number, objectOf, text } from "./json.ts";

export interface PullOptions {
  readonly engine: Engine;
  readonly log: (line: string) => void;
  /** A pull fails after this long without progress. */
  readonly stallMs: number;
  readonly pulled: (tookMs: number) => void;
}

export interface PullRequest {
  readonly image: string;
  readonly platform: string | undefined;
  readonly credentials: CredentialSource;
  readonly signal: AbortSignal;
}

interface PullHow {
  readonly platform: string | undefined;
  readonly auth: string | undefined;
  readonly abort: AbortController;
}

/** PULL_BROKEN: the daemon went away during the pull. */
type Attempt = Result<void, DockerError | { readonly code: "PULL_BROKEN" }>;
const BROKEN: Attempt = err({ code: "PULL_BROKEN" });
const LOST = "ECONNRESET";
/** A daemon that shuts down cleanly fails its pulls with these messages. */
const DROPPED = /context canceled|daemon is shutting down/i;

const RETRY_EVERY_MS = 500;
const PROGRESS_EVERY_MS = 10_000;

export class Images {
  readonly #options: PullOptions;
  readonly #pulls = new SharedJobs<Result<void, DockerError>>();

  constructor(options: PullOptions) {
    this.#options = options;
  }

  async pull(asked: PullRequest): Promise<Result<void, DockerError>> {
    const { image, platform, signal } = asked;
    const name = imageName(image);
    if (!name.ok) return name;
    const auth = await credentialsFor(name.value.registry, asked.credentials);
    if (!auth.ok) return auth;
    // Share a pull only between equal credentials: others might be denied the image.
    const key = JSON.stringify([image, platform, auth.value]);
    const pulled = await this.#pulls.join(key, { signal }, (abort) =>
      this.#pull(name.value, { platform, auth: auth.value, abort }),
    );
    return pulled ?? err({ code: "LAUNCH_CANCELLED" });
  }

  async #pull(name: ImageName, how: PullHow): Promise<Result<void, DockerError>> {
    const { log, stallMs } = this.#options;
    const { text: image } = name;
    const startMs = performance.now();
    log(`pulling the image '${image}'`);
    let isStalled = false;
    const watch = setTimeout(() => {
      isStalled = true;
      how.abort.abort();
    }, stallMs);
    const attempt = await this.#pullWithRetries(name, how, watch);
    clearTimeout(watch);
    const seconds = Math.round(stallMs / 1_000);
    const outcome = isStalled
      ? err({ code: "IMAGE_PULL_STALLED", image, seconds } as const)
      : settled(image, attempt);
    const tookMs = performance.now() - startMs;
    if (outcome.ok) {
      this.#options.pulled(tookMs);
      log(`pulled the image '${image}' in ${(tookMs / 1_000).toFixed(1)} s`);
    }
    return outcome;
  }

  /** Retries across daemon restarts until the pull succeeds, is refused or is aborted. */
  async #pullWithRetries(name: ImageName, how: PullHow, watch: NodeJS.Timeout): Promise<Attempt> {
    const first = await this.#attempt(name, how, watch);
    let attempt = isLost(first) ? BROKEN : first;
    if (isBroken(attempt) && !how.abort.signal.aborted) {
      this.#options.log(
        `the pull of '${name.text}' was interrupted; it will resume when Docker is reachable again`,
      );
    }
    while (isBroken(attempt) && !how.abort.signal.aborted) {
      await sleep(RETRY_EVERY_MS, undefined, { ref: false });
      const next = await this.#attempt(name, how, watch);
      attempt = isAway(next) ? BROKEN : next;
    }
    return attempt;
  }

  async #attempt(
    { text: image, repository, version }: ImageName,
    how: PullHow,
    watch: NodeJS.Timeout,
  ): Promise<Attempt> {
    const members = { fromImage: repository, tag: version, platform: how.platform };
    const answer = await this.#options.engine.stream({
      method: "POST",
      path: `/images/create${query(members)}`,
      ...(how.auth !== undefined && { headers: { "x-registry-auth": how.auth } }),
      operation: `pull the image '${image}'`,
      signal: how.abort.signal,
    });
    if (answer.ok) return await this.#follow(image, jsonLines(answer.value), watch);
    return answer.error.code === "DOCKER_REFUSED" ? failed(image, answer.error.message) : answer;
  }

  async #follow(
    image: string,
    lines: AsyncIterable<Json>,
    watch: NodeJS.Timeout,
  ): Promise<Attempt> {
    const layers = new Map<string, Json>();
    let reportedMs = performance.now();
    try {
      for await (const line of lines) {
        watch.refresh();
        const error = text(objectOf(line.errorDetail).message) ?? text(line.error);
        if (error !== undefined) return DROPPED.test(error) ? BROKEN : failed(image, error);
        if (text(line.id) !== undefined) layers.set(text(line.id) ?? "", line);
        if (performance.now() - reportedMs < PROGRESS_EVERY_MS) continue;
        reportedMs = performance.now();
        this.#options.log(`pulling the image '${image}': ${progressOf([...layers.values()])}`);
      }
      return ok(undefined);
    } catch (cause) {
      // Connection errors have a code; parse errors do not.
      if (cause instanceof Error && "code" in cause) return BROKEN;
      return failed(image, cause instanceof Error ? cause.message : String(cause));
    }
  }
}

function isBroken(attempt: Attempt): boolean {
  return !attempt.ok && attempt.error.code === "PULL_BROKEN";
}

/** The daemon accepted the connection and then dropped it. */
function isLost(attempt: Attempt): boolean {
  return isAway(attempt) && !attempt.ok && "errno" in attempt.error && attempt.error.errno === LOST;
}

function isAway(attempt: Attempt): boolean {
  return !attempt.ok && attempt.error.code === "DOCKER_UNREACHABLE";
}

/** The final result, after the last retry. */
function settled(image: string, attempt: Attempt): Result<void, DockerError> {
  if (attempt.ok) return attempt;
  const { error } = attempt;
  return error.code === "PULL_BROKEN" ? failed(image, "the download was interrupted") : err(error);
}

function failed(image: string, message: string): Result<never, DockerError> {
  return err({ code: "IMAGE_PULL_FAILED", image, message });
}

/** Like "12.3 of 40.0 MB, 2 of 5 layers done". */
function progressOf(layers: readonly Json[]): string {
  const done = layers.filter(({ status }) =>
    /^(Pull complete|Already exists)/.test(text(status) ?? ""),
  );
  const sum = (member: "current" | "total"): string => {
    const all = layers.map((line) => number(objectOf(line.progressDetail)[member]) ?? 0);
    return (all.reduce((total, each) => total + each, 0) / 1_000_000).toFixed(1);
  };
  return `${sum("current")} of ${sum("total")} MB in progress, ${done.length} of ${layers.length} layers done`;
}
