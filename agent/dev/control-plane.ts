/**
 * The control plane on this machine: the Worker in workerd, started through Miniflare's API.
 *
 * Miniflare v4 does not notice that workerd died, and its exit hooks end this process at the first
 * signal. So here:
 *
 * 1. workerd's process is seen when Node creates it (diagnostics channel `child_process`, Node 18),
 * and
 *    watched from then on.
 * 2. workerd runs behind a script that makes the kernel kill it when this process dies.
 * 3. Requests go to a socket bound straight to the Worker, not through Miniflare's entry Worker,
 * which
 *    would compress (and so hold back) event streams.
 */

import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { closeSync, openSync, writeFileSync, writeSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { Writable } from "node:stream";
import { text } from "node:stream/consumers";
import type { Miniflare, MiniflareOptions, Response } from "miniflare";
import { STRICT_HEAP_MB } from "../../worker/protocol/cloudflare/strict.ts";
import { shellQuoted } from "../../worker/std/shell-words.ts";
import { requireOptional } from "../system/optional-package.ts";
import { readAsset } from "./assets.ts";
import { cacheFolder, requireCached } from "./code-cache.ts";
import { hookNetworkBinding } from "./hook-network.ts";
import { readableLine } from "./readable-log.ts";
import { createRestartPolicy } from "./restart.ts";
import { identifyProcess, type ProcessIdentity } from "./supervised-process.ts";
import { passV8Flags } from "./v8-flags.ts";

export interface ControlPlaneOptions {
  /** The bundled Miniflare. */
  readonly miniflareScript: string;
  /** The bundled Worker. */
  readonly script: string;
  /** For the strict mode: the bundle that imports `script` as "./worker.mjs", and wraps it. */
  readonly strictScript?: string;
  /** The bundled agent, for machines that install it from here. */
  readonly agentScript: string;
  /** Where its state lives. */
  readonly folder: string;
  /** Where Miniflare puts its scratch files, which it leaves behind when it is killed. */
  readonly scratchFolder?: string;
  /** The Worker's variables, such as `RIMROCK_PORT`. */
  readonly variables: Readonly<Record<string, string>>;
  readonly logFile: string;
  readonly report: (line: string) => void;
  /** Called after every start with workerd's loopback port. */
  readonly onStart: (port: number, identity: ProcessIdentity | undefined) => void;
}

export interface ControlPlane {
  identity(): ProcessIdentity | undefined;
  stop(): Promise<void>;
}

/** As in wrangler.toml; a test compares the two. */
export const workerSettings = {
  compatibilityDate: "2026-04-21",
  compatibilityFlags: ["nodejs_compat", "global_fetch_strictly_public"],
  durableObjects: {
    MASTER: { className: "MasterObject", useSQLite: true },
    RELAY: { className: "RelayObject", useSQLite: true },
    DIRECTORY: { className: "DirectoryObject", useSQLite: true },
    FRAMEWORK: { className: "FrameworkObject", useSQLite: true },
  },
};

const HOST = "127.0.0.1";
/** Names the folder of the state: never change it. */
const WORKER_NAME = "rimrock";
/** The old space's limit omits the young generation, which would grow to 48 MB instead of 24. */
const STRICT_V8_FLAGS = [`--max-old-space-size=${STRICT_HEAP_MB}`, "--max-semi-space-size=8"];

/** Resolves when workerd listens; rejects when its first start fails. */
export async function startControlPlane(options: ControlPlaneOptions): Promise<ControlPlane> {
  // Compiling it would be a tenth of a cluster's start.
  const module = requireCached(options.miniflareScript, cacheFolder(options.script));
  const controlPlane = new MiniflareControlPlane(options, module as typeof import("miniflare"));
  try {
    await controlPlane.start();
  } catch (error) {
    await controlPlane.stop();
    throw error;
  }
  return controlPlane;
}

/** Throws a message if workerd is not installed. */
export function workerdPath(): string {
  return requireOptional("workerd", "a local cluster").default;
}

class MiniflareControlPlane implements ControlPlane {
  readonly #options: ControlPlaneOptions;
  readonly #module: typeof import("miniflare");
  readonly #log: Writable;
  readonly #wrapper: string;
  readonly #restartPolicy = createRestartPolicy();
  readonly #watch = (message: unknown): void => this.#noteChild(message);
  /** Stands in for Cloudflare's version binding, which marks a cluster as hosted. */
  readonly #version = { id: randomUUID(), tag: "", timestamp: new Date().toISOString() };
  readonly #liftHeapLimit: (() => void) | undefined;
  #miniflare: Miniflare | undefined;
  #identity: ProcessIdentity | undefined;
  /** Kept over restarts; 0: any free one. */
  #port = 0;
  #startedMs = 0;
  #starting = false;
  #stopping = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: ControlPlaneOptions, module: typeof import("miniflare")) {
    this.#options = options;
    this.#module = module;
    this.#log = openLogFile(options.logFile, (why) =>
      options.report(`The control plane cannot write its log ${options.logFile}: ${why}`),
    );
    this.#wrapper = writeWrapper(options.folder);
    // Miniflare reads it at each start of workerd.
    process.env.MINIFLARE_WORKERD_PATH = this.#wrapper;
    subscribe("child_process", this.#watch);
    if (options.strictScript !== undefined)
      this.#liftHeapLimit = passV8Flags(module, STRICT_V8_FLAGS);
  }

  identity(): ProcessIdentity | undefined {
    return this.#identity;
  }

  async start(): Promise<void> {
    this.#starting = true;
    this.#startedMs = performance.now();
    try {
      const settings = this.#settings();
      if (this.#miniflare === undefined) {
        const make = () => keepingSignals(() => new this.#module.Miniflare(settings));
        this.#miniflare = withTmpdir(this.#options.scratchFolder, make);
        await this.#miniflare.ready;
        await this.#checkConfiguration(this.#miniflare);
      } else {
        await this.#miniflare.setOptions(settings);
      }
      if (this.#identity === undefined) throw new Error("workerd exited during startup");
      this.#port = Number((await this.#miniflare.unsafeGetDirectURL(WORKER_NAME)).port);
      this.#options.onStart(this.#port, this.#identity);
    } finally {
      this.#starting = false;
    }
  }

  /** The master answers every request with the mistakes in its variables, if there are any. */
  async #checkConfiguration(miniflare: Miniflare): Promise<void> {
    const url = new URL("/health", await miniflare.unsafeGetDirectURL(WORKER_NAME));
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(url, { agent: false }, resolve).on("error", reject);
    });
    const lines = (await text(response)).trim().split("\n");
    if (response.statusCode !== 200) throw new Error(lines.join(" "));
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    clearTimeout(this.#timer);
    unsubscribe("child_process", this.#watch);
    this.#liftHeapLimit?.();
    // A Miniflare that did not start may have nothing to dispose of, and says so by rejecting.
    await this.#miniflare?.dispose().catch((error: unknown) => this.#log.write(`${error}\n`));
    this.#log.end();
  }

  /** `message`: the channel's documented one. */
  #noteChild(message: unknown): void {
    const { process: child } = message as { process: ChildProcess };
    child.once("spawn", () => {
      if (child.spawnfile !== this.#wrapper || child.pid === undefined) return;
      this.#identity = identifyProcess(child.pid);
      child.once("exit", (code, signal) => {
        this.#identity = undefined;
        // An exit during start-up is reported by the start itself.
        if (!this.#starting) this.#restartAfter(code, signal);
      });
    });
  }

  #restartAfter(code: number | null, signal: NodeJS.Signals | null): void {
    if (this.#stopping) return;
    const { logFile, report } = this.#options;
    const livedMs = performance.now() - this.#startedMs;
    const death = { name: "control-plane", livedMs, code, signal, logFile };
    const { delayMs, line } = this.#restartPolicy(death);
    if (line !== undefined) report(line);
    this.#timer = setTimeout(() => {
      this.start().catch((error: unknown) => {
        this.#log.write(`${error}\n`);
        // Another process may have taken the port; `onStart` reports the new one.
        this.#port = 0;
        this.#restartAfter(1, null);
      });
    }, delayMs);
  }

  #asset(request: { readonly url: string }): Response {
    const file = readAsset(this.#options.agentScript, new URL(request.url).pathname);
    return new this.#module.Response(file ?? null, { status: file ? 200 : 404 });
  }

  #settings(): MiniflareOptions {
    const { script, strictScript, folder, variables } = this.#options;
    // The first module is the entry point.
    const files = strictScript ? [strictScript, script] : [script];
    return {
      name: WORKER_NAME,
      ...workerSettings,
      // Paths only: Miniflare would keep their contents in memory for as long as it runs.
      modules: files.map((path) => ({ type: "ESModule", path })),
      modulesRoot: dirname(script),
      bindings: { ...variables, ...(strictScript && { RIMROCK_VERSION: this.#version }) },
      defaultPersistRoot: folder,
      r2Buckets: { IMAGES: "images" },
      serviceBindings: {
        HOOK_NETWORK: hookNetworkBinding(variables.RIMROCK_HOOK_ALLOW ?? ""),
        ASSETS: (request) => this.#asset(request),
      },
      unsafeDirectSockets: [{ host: HOST, port: this.#port }],
      host: HOST,
      port: 0,
      // The Worker does not use the cache API, which costs an object of its own.
      cache: false,
      // Do not fetch a sample request.cf from the internet.
      cf: false,
      log: new this.#module.NoOpLog(),
      handleRuntimeStdio: (stdout, stderr) => {
        for (const input of [stdout, stderr]) {
          createInterface({ input }).on("line", (line) => {
            if (this.#log.writable) this.#log.write(`${readableLine(line)}\n`);
          });
        }
      },
    };
  }
}

/**
 * Writes a wrapper for workerd that starts a new session (Ctrl-C is for the supervisor) and
 * requests SIGKILL on this process's death. A changed parent means that it has already died.
 * Without those two programs, workerd ignores Ctrl-C, and the local proxy kills it.
 */
function writeWrapper(folder: string): string {
  const workerd = workerdPath();
  const path = join(folder, "workerd.sh");
  const script = `#!/bin/sh
if command -v setpriv >/dev/null && command -v setsid >/dev/null; then
  exec setsid setpriv --pdeathsig KILL \\
    sh -c '[ "$PPID" = ${process.pid} ] && exec "$0" "$@"' ${shellQuoted(workerd)} "$@"
fi
trap '' INT
exec ${shellQuoted(workerd)} "$@"
`;
  writeFileSync(path, script, { mode: 0o755 });
  return path;
}

/** Miniflare has no option for the place of its scratch files. */
function withTmpdir<T>(folder: string | undefined, make: () => T): T {
  if (folder === undefined) return make();
  const before = process.env.TMPDIR;
  process.env.TMPDIR = folder;
  try {
    return make();
  } finally {
    if (before === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = before;
  }
}

/** Runs `make` and removes its SIGINT and SIGTERM listeners, which would end the process. */
function keepingSignals<T>(make: () => T): T {
  const signals = ["SIGINT", "SIGTERM"] as const;
  const before = new Set(signals.flatMap((signal) => process.listeners(signal)));
  const made = make();
  for (const signal of signals) {
    for (const listener of process.listeners(signal)) {
      if (!before.has(listener)) process.removeListener(signal, listener);
    }
  }
  return made;
}

/**
 * Appends to a log file and never fails, because logging must not end a process that keeps tasks
 * alive. A full disk loses lines until there is room again; `onLost` reports when that begins.
 */
export function openLogFile(path: string, onLost: (why: string) => void = () => {}): Writable {
  const file = openSync(path, "a");
  let isLosing = false;
  return new Writable({
    write: (chunk: Uint8Array, _encoding, done) => {
      try {
        writeSync(file, chunk);
        isLosing = false;
      } catch (error) {
        if (!isLosing) onLost(error instanceof Error ? error.message : String(error));
        isLosing = true;
      }
      done();
    },
    final: (done) => {
      closeSync(file);
      done();
    },
  });
}
