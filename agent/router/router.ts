/**
 * `--router`: serves the hostnames of services (ingress.md). The router runs in a thread with its
 * own event loop and heap, so that no traffic can delay the agent's work or use up its memory.
 */

import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { DEFAULT_ROUTER_PORT, type RouterInfo } from "../../worker/protocol/router.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import { lastPort, rememberPort } from "../shell/last-port.ts";
import type { Log } from "../shell/log.ts";
import { Counts } from "./counts.ts";
import { LIMITS } from "./limits.ts";
import { changeBetween, type Services } from "./table.ts";
import type { ThreadOptions, ToThread } from "./thread.ts";

const HEAP_MB = 512;
const RESTART_MS = 500;

export interface RouterOptions extends Omit<RouterInfo, "port"> {
  /** 0: the previous port, or any. Undefined: the previous port, the default, or any. */
  readonly port: number | undefined;
}

/** The error is a sentence. */
export async function openRouter(
  { ip, port, hasLocalNames }: RouterOptions,
  metaDirectory: string,
  log: Log,
): Promise<Result<Router, string>> {
  const path = join(metaDirectory, "router-port");
  const ports = port ? [port] : [...lastPort(path), port ?? DEFAULT_ROUTER_PORT, 0];
  const router = new Router({ ip, port: 0, hasLocalNames }, log);
  const started = await router.start(ports);
  if (!started.ok) {
    const why = started.error === "EADDRINUSE" ? "the port is in use" : started.error;
    return err(`the router cannot listen on ${ip}:${ports[0]}: ${why}; change --router`);
  }
  const stored = rememberPort(path, started.value);
  if (!stored.ok) return stored;
  const moved = [0, started.value].includes(ports[0] ?? 0) ? "" : `, because ${ports[0]} is in use`;
  log(`routing HTTP requests for services at ${ip}:${started.value}${moved}`);
  return ok(router);
}

export class Router {
  info: RouterInfo;
  readonly #log: Log;
  readonly #counts = new Counts();
  /** What the thread has been sent. */
  #services: Services;
  #thread: Worker | undefined;
  #isClosed = false;

  constructor(info: RouterInfo, log: Log) {
    this.info = info;
    this.#log = log;
  }

  /** Returns the port, or the reason. Once a thread has listened, another follows if it fails. */
  start(ports: readonly number[]): Promise<Result<number, string>> {
    const table = changeBetween(undefined, this.#services);
    const workerData: ThreadOptions = { ...this.info, ports, table, counts: this.#counts.memory };
    // The agent is one file, whose `main` also starts this thread.
    const thread = new Worker(new URL(import.meta.url), {
      workerData,
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
    });
    this.#thread = thread;
    return new Promise((resolve) => {
      let why = "its thread exited";
      thread.once("message", (listening: Result<number, string>) => {
        if (listening.ok) this.info = { ...this.info, port: listening.value };
        else why = `cannot listen: ${listening.error}`;
        resolve(listening);
      });
      thread.once("error", (error) => {
        why = String(error);
      });
      thread.once("exit", () => {
        this.#thread = undefined;
        this.#counts.set("connections", 0);
        resolve(err(why));
        if (this.info.port === 0 || this.#isClosed) return;
        this.#log(`the router failed (${why}), and its connections were closed; restarting it`);
        setTimeout(() => this.#isClosed || void this.start([this.info.port]), RESTART_MS);
      });
    });
  }

  /** The agent announces the port, so the router listens before there are endpoints. */
  follow(endpoints: EndpointCopy): void {
    const update = (): void => {
      const listed = endpoints.list();
      const services = listed && new Map(listed.map((each) => [each.id, each]));
      this.#send(changeBetween(this.#services, services));
      this.#services = services;
    };
    endpoints.onChange(update);
    update();
  }

  /** Resolves when open requests have finished, or their time is up. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const thread = this.#thread;
    if (thread === undefined) return;
    this.#send("CLOSE");
    // A thread that is too busy to close must not hold the agent.
    await new Promise((resolve) => {
      thread.once("exit", resolve);
      setTimeout(resolve, LIMITS.closeMs);
    });
  }

  metrics(): Record<string, number> {
    return this.#counts.metrics();
  }

  #send(message: ToThread): void {
    this.#thread?.postMessage(message);
  }
}
