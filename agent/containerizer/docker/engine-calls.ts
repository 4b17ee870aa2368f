/** The Engine's container calls and its event stream. */

import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId, ResourceLimits } from "../containerizer.ts";
import { CONTAINER_LABEL, NAME_PREFIX, OWNER_LABEL, updateBody } from "./create-body.ts";
import { type Engine, jsonLines, query } from "./engine.ts";
import type { DockerError } from "./errors.ts";
import { type Inspected, inspected } from "./inspected.ts";
import { type Json, listOf, number, objectOf, text } from "./json.ts";

const ARCHIVE_IDLE_MS = 30_000;
/** How many warnings to remember as already logged. */
const WARNINGS_MAX = 1_000;

export interface Listed {
  readonly dockerId: string;
  /** From its label. */
  readonly containerId: string;
}

export class EngineCalls {
  readonly #engine: Engine;
  readonly #log: (line: string) => void;
  readonly #warnings = new Set<string>();

  /** `log` receives the Engine's warnings. */
  constructor(engine: Engine, log: (line: string) => void) {
    this.#engine = engine;
    this.#log = log;
  }

  /** Logs each warning once: most name a missing kernel feature and repeat for every container. */
  #logWarnings(answer: Json): void {
    for (const warning of listOf(answer.Warnings).flatMap((each) => text(each) ?? [])) {
      if (this.#warnings.has(warning)) continue;
      if (this.#warnings.size < WARNINGS_MAX) this.#warnings.add(warning);
      this.#log(`Docker warning: ${warning}`);
    }
  }

  async hasCdi(): Promise<Result<boolean, DockerError>> {
    const operation = "report its features";
    const info = await this.#engine.json({ method: "GET", path: "/info", operation });
    return info.ok ? ok(listOf(info.value.CDISpecDirs).length > 0) : info;
  }

  /** Returns Docker's id. */
  async create(
    id: ContainerId,
    body: Json,
    platform: string | undefined,
  ): Promise<Result<string, DockerError>> {
    const created = await this.#engine.json({
      method: "POST",
      path: `/containers/create${query({ name: `${NAME_PREFIX}${id}`, platform })}`,
      body,
      operation: "create the container",
    });
    if (!created.ok) return created;
    this.#logWarnings(created.value);
    return ok(text(created.value.Id) ?? "");
  }

  /** Streams a path in the container as tar, without following a symlink. */
  archive(dockerId: string, path: string): Promise<Result<IncomingMessage, DockerError>> {
    const operation = "read a file from the container";
    const at = `/containers/${dockerId}/archive${query({ path })}`;
    return this.#engine.stream({ method: "GET", path: at, operation, idleMs: ARCHIVE_IDLE_MS });
  }

  start(dockerId: string): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/start`;
    return this.#engine.json({ method: "POST", path, operation: "start the container" });
  }

  /** Undefined: Docker has no such container. */
  async inspect(dockerId: string): Promise<Result<Inspected | undefined, DockerError>> {
    const path = `/containers/${dockerId}/json`;
    const found = await this.#engine.json({
      method: "GET",
      path,
      operation: "inspect the container",
    });
    if (found.ok) return ok(inspected(found.value));
    return isStatus(found, 404) ? ok(undefined) : found;
  }

  network(name: string): Promise<Result<Json, DockerError>> {
    const path = `/networks/${encodeURIComponent(name)}`;
    return this.#engine.json({ method: "GET", path, operation: "inspect the network" });
  }

  /** False: it is not running. */
  async kill(dockerId: string, signal: string): Promise<Result<boolean, DockerError>> {
    const path = `/containers/${dockerId}/kill${query({ signal })}`;
    const sent = await this.#engine.json({ method: "POST", path, operation: "send a signal" });
    if (sent.ok) return ok(true);
    return isStatus(sent, 404) || isStatus(sent, 409) ? ok(false) : sent;
  }

  async update(dockerId: string, limits: ResourceLimits): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/update`;
    const operation = "change the container's limits";
    const body = updateBody(limits);
    const updated = await this.#engine.json({ method: "POST", path, body, operation });
    if (updated.ok) this.#logWarnings(updated.value);
    return updated;
  }

  /** The size of its writable layer, if Docker reports it. */
  async ownBytes(dockerId: string): Promise<Result<number | undefined, DockerError>> {
    const path = `/containers/${dockerId}/json${query({ size: "1" })}`;
    const found = await this.#engine.json({
      method: "GET",
      path,
      operation: "report the container's disk usage",
    });
    return found.ok ? ok(number(found.value.SizeRw)) : found;
  }

  stats(dockerId: string): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/stats${query({ stream: "0", "one-shot": "1" })}`;
    return this.#engine.json({
      method: "GET",
      path,
      operation: "report the container's resource usage",
    });
  }

  /** Also removes its anonymous volumes; `force` kills it first. Succeeds if already removed. */
  async remove(
    dockerId: string,
    { force }: { readonly force: boolean },
  ): Promise<Result<void, DockerError>> {
    const path = `/containers/${dockerId}${query({ v: "1", force: force ? "1" : "0" })}`;
    const operation = "remove the container";
    const removed = await this.#engine.json({ method: "DELETE", path, operation });
    const isGone = isStatus(removed, 404) || (force && isStatus(removed, 409));
    return removed.ok || isGone ? ok(undefined) : removed;
  }

  /** This owner's containers, running or not. */
  async list(owner: string): Promise<Result<readonly Listed[], DockerError>> {
    const filters = JSON.stringify({ label: [`${OWNER_LABEL}=${owner}`] });
    const answer = await this.#engine.json({
      method: "GET",
      path: `/containers/json${query({ all: "1", filters })}`,
      operation: "list the agent's containers",
    });
    if (!answer.ok) return answer;
    return ok(
      listOf(answer.value).map((each) => {
        const { Id, Labels } = objectOf(each);
        return {
          dockerId: text(Id) ?? "",
          containerId: text(objectOf(Labels)[CONTAINER_LABEL]) ?? "",
        };
      }),
    );
  }
}

export function isStatus(result: Result<unknown, DockerError>, status: number): boolean {
  return !result.ok && result.error.code === "DOCKER_REFUSED" && result.error.status === status;
}

/** A 404 from create has several causes. "was found but" means an image of another platform. */
const LACKS_IMAGE = /no such image|image .*not found|image with reference .* was found but/i;

export function lacksImage(result: Result<unknown, DockerError>): boolean {
  if (result.ok || result.error.code !== "DOCKER_REFUSED") return false;
  return result.error.status === 404 && LACKS_IMAGE.test(result.error.message);
}

// `EventWatch` follows the exits and OOM kills of this agent's containers on one connection. It
// calls `connected` after each connect, so that the caller can catch up on missed events.

const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 5_000;
/** The Engine responds before it subscribes, so replay this much history. */
const OVERLAP_SECONDS = 2;

export interface EventWatchOptions {
  readonly engine: Engine;
  /** The containers' label, as `name=value`. */
  readonly label: string;
  readonly onEvent: (dockerId: string, event: { readonly isOutOfMemory: boolean }) => void;
  readonly connected: () => void;
  /** Called with a reason when the daemon goes away, and with undefined when it returns. */
  readonly onOutage: (why: string | undefined) => void;
}

export class EventWatch {
  readonly #options: EventWatchOptions;
  readonly #stop = new AbortController();

  constructor(options: EventWatchOptions) {
    this.#options = options;
    void this.#run();
  }

  close(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { connected, onOutage } = this.#options;
    let retryMs = RETRY_MIN_MS;
    let wasAway = false;
    while (!this.#stop.signal.aborted) {
      // A restarted daemon may have another version.
      const answer = wasAway ? await this.#afterNegotiation() : await this.#subscribe();
      if (answer.ok) {
        if (wasAway) onOutage(undefined);
        wasAway = false;
        retryMs = RETRY_MIN_MS;
        answer.value.socket.unref();
        connected();
        await this.#follow(jsonLines(answer.value));
      } else if (!wasAway && !this.#stop.signal.aborted) {
        wasAway = true;
        onOutage(
          answer.error.code === "DOCKER_UNREACHABLE" ? answer.error.errno : answer.error.code,
        );
      }
      const signal = this.#stop.signal;
      await sleep(retryMs, undefined, { ref: false, signal }).catch(() => {});
      retryMs = Math.min(2 * retryMs, RETRY_MAX_MS);
    }
  }

  async #afterNegotiation() {
    const version = await this.#options.engine.negotiate();
    return version.ok ? await this.#subscribe() : version;
  }

  #subscribe() {
    const { engine, label } = this.#options;
    const filters = JSON.stringify({ type: ["container"], event: ["die", "oom"], label: [label] });
    const since = String(Math.floor(Date.now() / 1_000) - OVERLAP_SECONDS);
    return engine.stream({
      method: "GET",
      path: `/events${query({ filters, since })}`,
      operation: "stream events",
      signal: this.#stop.signal,
    });
  }

  async #follow(events: ReturnType<typeof jsonLines>): Promise<void> {
    try {
      for await (const event of events) {
        const id = text(objectOf(event.Actor).ID);
        if (id !== undefined) this.#options.onEvent(id, { isOutOfMemory: event.Action === "oom" });
      }
    } catch {
      // The connection is lost, or was closed.
    }
  }
}
