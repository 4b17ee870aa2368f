/**
 * A client of the Docker Engine API, over its unix socket. It knows HTTP, JSON and versions, and
 * nothing of containers. Every failure is a value.
 *
 * API: https://docs.docker.com/reference/api/engine/
 */
import { Agent, type IncomingMessage, request } from "node:http";
import type { Duplex } from "node:stream";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import type { DockerError } from "./errors.ts";
import { type Json, listOf, objectOf, parseJson, text } from "./json.ts";

export interface EngineRequest {
  readonly method: "GET" | "POST" | "DELETE" | "HEAD";
  /** Including the query string: see `query`. */
  readonly path: string;
  readonly body?: Json;
  readonly headers?: Readonly<Record<string, string>>;
  /** For error messages, like "start the container". */
  readonly operation: string;
  readonly signal?: AbortSignal;
  /** Idle timeout. Default: none, since a stream may be quiet. */
  readonly idleMs?: number;
}

/** An Engine that takes this long is hung. The slowest call is starting a container. */
const IDLE_MS = 120_000;
/** Longer error bodies are truncated. */
const ERROR_BYTES_MAX = 65_536;
/** The range of API versions that this client supports. */
const API_NEWEST = [1, 47] as const;
const API_OLDEST = [1, 24] as const;

export interface EngineVersion {
  /** Like "20.10.24". */
  readonly engine: string;
  /** Includes the distribution's patch level, like "1.1.5+ds1-1+deb12u1". */
  readonly runc: string | undefined;
}

export class Engine {
  readonly socketPath: string;
  // One connection per request: the daemon may close a kept one just as we reuse it, and a request
  // like "start" is not safe to retry. Local connections are cheap.
  readonly #agent = new Agent({ keepAlive: false });
  #prefix: string | undefined;

  constructor(socketPath: string) {
    this.socketPath = socketPath;
  }

  /** Asks which API the daemon speaks; every later request is made in that version. */
  async negotiate(): Promise<Result<EngineVersion, DockerError>> {
    this.#prefix = undefined;
    const operation = "report its version";
    const asked = await this.#json({ method: "GET", path: "/version", operation, idleMs: 10_000 });
    if (!asked.ok) return asked;
    const podman = podmanOf(asked.value);
    if (podman !== undefined) return err({ code: "DOCKER_VERSION", why: this.#notDocker(podman) });
    const newest = versionOf(asked.value.ApiVersion) ?? API_OLDEST;
    const oldest = versionOf(asked.value.MinAPIVersion) ?? API_OLDEST;
    if (isBefore(newest, API_OLDEST) || isBefore(API_NEWEST, oldest)) {
      const range = `${oldest.join(".")} to ${newest.join(".")}`;
      const required = `${API_OLDEST.join(".")} to ${API_NEWEST.join(".")}`;
      const why = `The Docker daemon at ${this.socketPath} supports API versions ${range}, but this agent requires ${required}`;
      return err({ code: "DOCKER_VERSION", why });
    }
    const used = isBefore(newest, API_NEWEST) ? newest : API_NEWEST;
    this.#prefix = `/v${used.join(".")}`;
    return ok({ engine: text(asked.value.Version) ?? "unknown", runc: runcOf(asked.value) });
  }

  /** An empty body is returned as `{}`. */
  async json(request: EngineRequest): Promise<Result<Json, DockerError>> {
    const ready = await this.#ready();
    return ready.ok ? this.#json(request) : ready;
  }

  /** The caller must read the response to its end, or destroy it. */
  async stream(request: EngineRequest): Promise<Result<IncomingMessage, DockerError>> {
    const ready = await this.#ready();
    return ready.ok ? this.#stream(request) : ready;
  }

  /** Upgrades to a two-way stream, for a command's input and output. */
  async hijack(asked: EngineRequest): Promise<Result<Duplex, DockerError>> {
    const ready = await this.#ready();
    if (!ready.ok) return ready;
    const payload = JSON.stringify(asked.body ?? {});
    return new Promise((resolve) => {
      const sent = request({
        socketPath: this.socketPath,
        method: asked.method,
        path: `${this.#prefix ?? ""}${asked.path}`,
        headers: {
          host: "docker",
          "content-type": "application/json",
          "content-length": Buffer.byteLength(payload),
          connection: "Upgrade",
          upgrade: "tcp",
        },
      });
      sent.on("error", (cause) => resolve(err(this.#unreachable(cause))));
      sent.on("upgrade", (_answer, socket, head) => {
        if (head.length > 0) socket.unshift(head);
        resolve(ok(socket));
      });
      sent.on("response", (answer) => resolve(refusalOf(answer, asked.operation)));
      sent.end(payload);
    });
  }

  async #ready(): Promise<Result<unknown, DockerError>> {
    return this.#prefix === undefined ? this.negotiate() : ok(undefined);
  }

  async #json(request: EngineRequest): Promise<Result<Json, DockerError>> {
    const answer = await this.#stream({ idleMs: IDLE_MS, ...request });
    if (!answer.ok) return answer;
    try {
      const body = await textOf(answer.value, Number.POSITIVE_INFINITY);
      return ok(body.trim() === "" ? {} : objectOf(JSON.parse(body)));
    } catch (cause) {
      return err(this.#unreachable(cause));
    }
  }

  #stream(asked: EngineRequest): Promise<Result<IncomingMessage, DockerError>> {
    const { method, path, body, headers, operation, signal, idleMs } = asked;
    const payload = body === undefined ? undefined : JSON.stringify(body);
    const type = payload !== undefined && { "content-type": "application/json" };
    const length = { "content-length": payload === undefined ? 0 : Buffer.byteLength(payload) };
    return new Promise((resolve) => {
      const sent = request({
        agent: this.#agent,
        socketPath: this.socketPath,
        method,
        path: `${this.#prefix ?? ""}${path}`,
        headers: { host: "docker", ...type, ...(method !== "GET" && length), ...headers },
        ...(signal !== undefined && { signal }),
      });
      if (idleMs !== undefined) {
        sent.setTimeout(idleMs, () => sent.destroy(new Error(`no response for ${idleMs} ms`)));
      }
      sent.on("error", (cause) => resolve(err(this.#unreachable(cause))));
      sent.on("response", (answer) => {
        resolve((answer.statusCode ?? 0) < 400 ? ok(answer) : refusalOf(answer, operation));
      });
      sent.end(payload);
    });
  }

  /** Podman implements most of the API, but not limit updates or OOM reports. */
  #notDocker(podman: string): string {
    return (
      `The daemon at ${this.socketPath} is Podman ${podman}, which lacks Docker features that this ` +
      "agent needs; set --docker-socket to a Docker daemon's socket, or run images without " +
      "a daemon by using container type MESOS"
    );
  }

  #unreachable(cause: unknown): DockerError {
    const errno = errnoOf(cause);
    return { code: "DOCKER_UNREACHABLE", socketPath: this.socketPath, errno };
  }
}

/** Builds `?a=1&b=…`, omitting undefined values. */
export function query(members: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(members).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return given.length === 0 ? "" : `?${given.join("&")}`;
}

/** Parses a response with one JSON object per line. */
export async function* jsonLines(answer: IncomingMessage): AsyncGenerator<Json> {
  let rest = "";
  answer.setEncoding("utf8");
  for await (const chunk of answer) {
    rest += chunk;
    const lines = rest.split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line.trim() !== "") yield objectOf(JSON.parse(line));
  }
  if (rest.trim() !== "") yield objectOf(JSON.parse(rest));
}

async function textOf(answer: IncomingMessage, bytesMax: number): Promise<string> {
  answer.setEncoding("utf8");
  let body = "";
  for await (const chunk of answer) if (body.length < bytesMax) body += chunk;
  return body;
}

async function refusalOf(answer: IncomingMessage, operation: string) {
  const body = await textOf(answer, ERROR_BYTES_MAX).catch(() => "");
  // A proxy may answer in HTML.
  const message = text(parseJson(body)?.message) ?? body;
  const status = answer.statusCode ?? 0;
  return err<DockerError>({ code: "DOCKER_REFUSED", operation, status, message });
}

function versionOf(value: unknown): readonly number[] | undefined {
  const found = /^(\d+)\.(\d+)$/.exec(text(value) ?? "");
  return found === null ? undefined : [Number(found[1]), Number(found[2])];
}

/** Compares two versions number by number. */
export function isBefore(one: readonly number[], other: readonly number[]): boolean {
  const at = one.findIndex((number, index) => number !== other[index]);
  return at >= 0 && (one[at] ?? 0) < (other[at] ?? 0);
}

/** Podman's version, if the daemon is Podman. */
function podmanOf(version: Json): string | undefined {
  const names = listOf(version.Components).map((each) => text(objectOf(each).Name) ?? "");
  const isPodman = names.some((name) => /^podman\b/i.test(name));
  return isPodman ? (text(version.Version) ?? "") : undefined;
}

/** Prefers the commit field, where distributions put their patch level. */
function runcOf(version: Json): string | undefined {
  const runc = listOf(version.Components)
    .map(objectOf)
    .find(({ Name }) => Name === "runc");
  if (runc === undefined) return undefined;
  const commit = text(objectOf(runc.Details).GitCommit) ?? "";
  return /^v?\d+\.\d+/.test(commit) ? commit.replace(/^v/, "") : text(runc.Version);
}
