/** A workerd without Miniflare or the local proxy, so that its process holds one Worker alone. */

import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { build, type Plugin, stop } from "esbuild";
import { WebSocket } from "ws";
import { workerSettings } from "../../../agent/dev/control-plane.ts";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { freePort, newFolder, ROOT, startProcess, textOf, until } from "../../e2e/harness.ts";
import { cpuMsIn } from "./cluster.ts";

export interface WorkerdOptions {
  /** From `bundleWorker`. It must answer `GET /meter` with JSON. */
  readonly script: string;
  /** The class of each Durable Object binding. An object has the same id in every workerd. */
  readonly objects: Readonly<Record<string, string>>;
  readonly variables?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  readonly v8Flags?: readonly string[];
  /** The only core that its threads may use. */
  readonly core?: number;
}

export interface Workerd {
  readonly url: string;
  /** The JSON at that path. Throws, with workerd's output, if the request fails. */
  read<T>(path: string): Promise<T>;
  /** Of the thread that runs JavaScript and SQLite, without the garbage collector's helpers. */
  threadCpuMs(): number;
  /** What it has printed so far. */
  output(): string;
  /** Sends SIGKILL, and starts another workerd on the same disk and ports. */
  killAndRestart(): Promise<void>;
}

/** Bundles a file of this folder with the `worker/` of the checkout at `root`. */
export async function bundleWorker(file: string, root: string): Promise<string> {
  const fromRoot: Plugin = {
    name: "from-root",
    setup: (bundler) =>
      bundler.onResolve({ filter: /^(\.\.\/)+worker\// }, ({ path }) => ({
        path: join(root, path.replace(/^(\.\.\/)+/, "")),
      })),
  };
  const { outputFiles } = await build({
    entryPoints: [join(ROOT, "test/bench/scale", file)],
    bundle: true,
    loader: TEXT_LOADERS,
    write: false,
    format: "esm",
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    mainFields: ["browser", "module", "main"],
    external: ["cloudflare:*", "node:*"],
    plugins: [fromRoot],
    logLevel: "error",
  });
  await stop();
  return outputFiles.map((file) => file.text).join("");
}

/** Resolves when it responds. `endEverything` ends it. */
export async function startWorkerd(options: WorkerdOptions): Promise<Workerd> {
  const [folder, port] = [newFolder(), await freePort()];
  mkdirSync(join(folder, "disk"));
  writeFileSync(join(folder, "worker.mjs"), options.script);
  writeFileSync(join(folder, "config.capnp"), configOf(options, port));
  // The package's default export is the path of the executable for this machine.
  const executable: string = createRequire(import.meta.url)("workerd").default;
  const args = ["serve", "config.capnp", "--experimental", ...(options.flags ?? [])];
  const pinned = options.core === undefined ? [] : ["taskset", "--cpu-list", `${options.core}`];
  const [program, ...rest] = [...pinned, executable, ...args];
  let workerd = startProcess(program, rest, { cwd: folder });
  const url = `http://127.0.0.1:${port}`;
  const read = async <T>(path: string): Promise<T> => {
    try {
      // On a new connection: workerd may be closing an idle one.
      const [response] = await once(get(url + path, { agent: false }), "response");
      return JSON.parse(await text(response));
    } catch (cause) {
      throw new Error(`GET ${path} failed: ${textOf(workerd)}`, { cause });
    }
  };
  const responds = () =>
    until(() => read("/meter").catch(() => undefined), {
      what: () => `workerd responds: ${textOf(workerd)}`,
      unless: () => workerd.child.exitCode !== null,
    });
  await responds();
  workerd.child.stderr?.pipe(process.stderr);
  return {
    url,
    read,
    output: () => textOf(workerd),
    threadCpuMs: () =>
      cpuMsIn(readFileSync(`/proc/${workerd.pid}/task/${workerd.pid}/stat`, "latin1")),
    async killAndRestart() {
      workerd.child.kill("SIGKILL");
      await once(workerd.child, "exit");
      workerd = startProcess(program, rest, { cwd: folder });
      await responds();
    },
  };
}

function configOf({ objects, variables = {}, v8Flags = [] }: WorkerdOptions, port: number): string {
  const classes = Object.entries(objects);
  // An evicted object would take its state out of the heap, and cost CPU to load it again.
  const namespaces = classes.map(
    ([name, type]) =>
      `(className = "${type}", uniqueKey = "${name}", enableSql = true, preventEviction = true)`,
  );
  const bindings = [
    ...classes.map(([name, type]) => `(name = "${name}", durableObjectNamespace = "${type}")`),
    ...Object.entries(variables).map(([name, it]) => `(name = "${name}", text = "${it}")`),
    '(name = "DEBUG_PORT", workerdDebugPort = void)',
  ];
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  v8Flags = ${JSON.stringify(v8Flags)},
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "rimrock")],
  services = [
    (name = "disk", disk = (path = "disk", writable = true)),
    (name = "rimrock", worker = (
      modules = [(name = "worker.mjs", esModule = embed "worker.mjs")],
      compatibilityDate = "${workerSettings.compatibilityDate}",
      compatibilityFlags = ${JSON.stringify(workerSettings.compatibilityFlags)},
      durableObjectNamespaces = [${namespaces}],
      durableObjectStorage = (localDisk = "disk"),
      bindings = [${bindings}])),
  ]);
`;
}

/** Of the workerd with that `--inspector-addr`, array buffers included. */
export async function heapMb(inspector: string): Promise<number> {
  const socket = new WebSocket(`ws://${inspector}/rimrock`);
  try {
    await once(socket, "open");
    socket.send(JSON.stringify({ id: 1, method: "Runtime.getHeapUsage" }));
    const [response] = await once(socket, "message");
    const { usedSize, backingStorageSize } = JSON.parse(String(response)).result;
    return (usedSize + backingStorageSize) / 2 ** 20;
  } finally {
    socket.terminate();
  }
}
