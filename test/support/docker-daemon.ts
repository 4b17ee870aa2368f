/**
 * A private Docker daemon. Its data, socket and containers are in one folder that is removed with
 * it, so no other images or containers are touched. It needs no registry: its one image is built
 * from busybox. It has its own bridge and subnet, because daemons that share docker0 can assign the
 * same addresses, and a daemon with `--bridge=none` deletes docker0.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  createWriteStream,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { keepLog } from "./evidence.ts";
import { killProcesses } from "./processes.ts";

export const TEST_IMAGE = "rimrock-test:1";
const CONTAINERD_PID = "exec/containerd/containerd.pid";
const START_MS = 30_000;
const STOP_MS = 20_000;

export interface DockerDaemon {
  readonly socketPath: string;
  /** The files of its image, as tar. */
  readonly files: Buffer;
  /** Calls the daemon's API, and parses the response if it is JSON. */
  readonly call: (method: string, path: string, body?: Buffer | string) => Promise<unknown>;
  /** As `docker save` does: into a new file. */
  save(image: string, path: string): Promise<void>;
  start(): Promise<void>;
  /** `SIGTERM` shuts it down cleanly, `SIGKILL` does not. */
  stop(signal: "SIGTERM" | "SIGKILL"): Promise<void>;
  /** Stops the daemon and its containers, and removes its folder. */
  remove(): Promise<void>;
}

/**
 * Starts a daemon with the image loaded. `flags`: extra dockerd flags; `through`: its prefix,
 * which must stay in this network namespace; `config`: its daemon.json.
 */
export async function startDockerDaemon(
  flags: readonly string[] = [],
  through: readonly string[] = [],
  config: object = {},
): Promise<DockerDaemon> {
  const bridge = addBridge();
  const folder = mkdtempSync("/tmp/rimrock-docker-");
  let lastLog: string | undefined;
  keepLog(`dockerd in ${folder}`, () => lastLog ?? logOf(folder));
  const socketPath = join(folder, "sock");
  writeFileSync(join(folder, "daemon.json"), JSON.stringify(config));
  let daemon: ChildProcess | undefined;
  const call = callOf(socketPath);
  const start = async (): Promise<void> => {
    daemon = spawnDaemon(folder, [...flags, `--bridge=${bridge}`], through);
    const deadlineMs = performance.now() + START_MS;
    while ((await call("GET", "/_ping").catch(() => undefined)) === undefined) {
      if (daemon.exitCode !== null || performance.now() > deadlineMs) {
        throw new Error(`dockerd did not start:\n${logOf(folder).slice(-3_000)}`);
      }
      await sleep(50);
    }
  };
  const stop = async (signal: "SIGTERM" | "SIGKILL"): Promise<void> => {
    if (daemon === undefined || daemon.exitCode !== null || daemon.signalCode !== null) return;
    // Keep this process alive until the daemon exits.
    daemon.ref();
    const ended = once(daemon, "exit");
    daemon.kill(signal);
    const late = sleep(STOP_MS, "late", { ref: false });
    if ((await Promise.race([ended, late])) === "late") daemon.kill("SIGKILL");
    await ended;
    if (signal === "SIGTERM") return;
    // A killed daemon leaves these behind, and if nothing reaps its zombies the next daemon assumes
    // that they are alive.
    endContainerd(folder);
    for (const file of ["pid", CONTAINERD_PID]) rmSync(join(folder, file), { force: true });
  };
  const remove = async (): Promise<void> => {
    // After the first call, the bridge's name may belong to another daemon.
    if (lastLog !== undefined) return;
    await removeContainers(call).catch(() => {});
    await stop("SIGTERM");
    // A daemon that was killed leaves containerd, its shims and their containers.
    killProcesses([join(folder, "exec")]);
    lastLog = logOf(folder);
    execFileSync("ip", ["link", "delete", bridge]);
    unmountBelow(folder);
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    await start();
    const files = makeImage(folder);
    await call("POST", "/images/create?fromSrc=-&repo=rimrock-test&tag=1", files);
    return { socketPath, files, call, save: saveOf(socketPath), start, stop, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Only one process can create a name, so the name also reserves the subnet. */
function addBridge(): string {
  for (let number = 100; number < 256; number++) {
    const name = `test-docker${number}`;
    // Without a fixed MAC address, a bridge changes its own as containers start and exit.
    const address = `02:42:ac:1d:${number.toString(16)}:01`;
    const added = spawnSync("ip", ["link", "add", name, "address", address, "type", "bridge"]);
    if (added.stderr?.includes("File exists")) continue;
    if (added.status !== 0) throw new Error(`cannot add ${name}: ${added.error ?? added.stderr}`);
    execFileSync("ip", ["address", "add", `172.29.${number}.1/24`, "dev", name]);
    return name;
  }
  throw new Error("all bridges test-docker* exist; remove unused ones with `ip link delete`");
}

function saveOf(socketPath: string): DockerDaemon["save"] {
  return async (image, path) => {
    const asked = request({ socketPath, path: `/images/${encodeURIComponent(image)}/get` }).end();
    const [answer] = await once(asked, "response");
    await pipeline(answer, createWriteStream(path));
  };
}

function spawnDaemon(
  folder: string,
  flags: readonly string[],
  through: readonly string[],
): ChildProcess {
  const log = openSync(join(folder, "log"), "a");
  const own = [
    ...["--data-root", join(folder, "data"), "--exec-root", join(folder, "exec")],
    ...["--pidfile", join(folder, "pid"), "-H", `unix://${join(folder, "sock")}`],
    // Tests must not touch the machine's firewall or settings.
    ...["--config-file", join(folder, "daemon.json"), "--iptables=false", "--ip-masq=false"],
  ];
  const [program = "", ...words] = [...through, "dockerd", ...own, ...flags];
  const child = spawn(program, words, {
    stdio: ["ignore", log, log],
    detached: true,
    env: { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` },
  });
  closeSync(log);
  child.unref();
  return child;
}

function callOf(socketPath: string): DockerDaemon["call"] {
  return (method, path, body) =>
    new Promise((resolve, reject) => {
      const type = typeof body === "string" ? "application/json" : "application/x-tar";
      const headers = body === undefined ? {} : { "content-type": type };
      const sent = request({ socketPath, method, path, headers }, async (answer) => {
        let text = "";
        for await (const chunk of answer) text += chunk;
        if ((answer.statusCode ?? 500) >= 400) return reject(new Error(text));
        try {
          resolve(JSON.parse(text));
        } catch {
          resolve(text);
        }
      });
      sent.on("error", reject);
      sent.end(body);
    });
}

function makeImage(folder: string): Buffer {
  const root = join(folder, "root");
  for (const name of ["bin", "etc", "tmp", "proc"])
    mkdirSync(join(root, name), { recursive: true });
  const busybox = execFileSync("which", ["busybox"], { encoding: "utf8" }).trim();
  writeFileSync(join(root, "bin/busybox"), readFileSync(busybox), { mode: 0o755 });
  for (const applet of execFileSync(busybox, ["--list"], { encoding: "utf8" }).trim().split("\n")) {
    if (applet !== "busybox") symlinkSync("busybox", join(root, "bin", applet));
  }
  const accounts = "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n";
  writeFileSync(join(root, "etc/passwd"), accounts);
  return execFileSync("tar", ["-C", root, "-c", "."], { maxBuffer: 64 * 1_048_576 });
}

async function removeContainers(call: DockerDaemon["call"]): Promise<void> {
  // The Engine's own list.
  const all = (await call("GET", "/containers/json?all=1")) as readonly { readonly Id: string }[];
  await Promise.all(all.map(({ Id }) => call("DELETE", `/containers/${Id}?force=1&v=1`)));
}

/** The daemon's own containerd outlives a daemon that is killed. */
function endContainerd(folder: string): void {
  try {
    const pid = Number(readFileSync(join(folder, CONTAINERD_PID), "utf8"));
    const words = readFileSync(`/proc/${pid}/cmdline`, "utf8");
    if (words.includes(folder)) process.kill(pid, "SIGKILL");
  } catch {
    // It has ended.
  }
}

function unmountBelow(folder: string): void {
  const mounts = readFileSync("/proc/self/mounts", "utf8").split("\n");
  const below = mounts
    .flatMap((line) => line.split(" ")[1] ?? [])
    .filter((path) => path.startsWith(`${folder}/`));
  for (const path of below.reverse()) {
    try {
      execFileSync("umount", ["-l", path], { stdio: "ignore" });
    } catch {
      // Already removed along with another one.
    }
  }
}

function logOf(folder: string): string {
  try {
    return readFileSync(join(folder, "log"), "utf8");
  } catch {
    return "(no log)";
  }
}
