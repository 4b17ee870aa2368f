/** Puts a configuration into its file and reloads the proxy. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { err, ok, type Result } from "../../../../../worker/std/result.ts";
import { busyPorts } from "../../../../host/launch/busy-ports.ts";
import { errnoOf, readIfReadable } from "../../../../system/files.ts";
import { writeWholeFile } from "../../../../system/whole-file.ts";

const RELOAD_TIMEOUT_MS = 30_000;
/** HAProxy's master ignores the signal while it is still reloading. */
const RELOAD_PAUSE_MS = 500;
const RETRY_PAUSE_MS = 2_000;

export interface ProxyFile {
  readonly path: string;
  /** A shell command. */
  readonly reload: string | undefined;
}

/** If the reload fails, the file gets its former content back. The error is a sentence. */
export async function install(file: ProxyFile, text: string): Promise<Result<void, string>> {
  try {
    const exists = existsSync(file.path);
    const path = exists ? realpathSync(file.path) : file.path;
    if (exists && !statSync(path).isFile()) return err(`${file.path} is not a regular file`);
    const before = exists ? readFileSync(path) : undefined;
    const access = exists ? statSync(path) : { mode: 0o644 };
    const fresh = `${path}.${process.pid}.new`;
    writeWholeFile(path, text, fresh, access);
    const failure = file.reload && (await reloadFailure(file.reload));
    if (!failure) return ok(undefined);
    if (before === undefined) return err(failure);
    writeWholeFile(path, before, fresh, access);
    return err(`${failure}; restored the previous ${file.path}`);
  } catch (cause) {
    return err(`cannot write ${file.path}: ${errnoOf(cause)}`);
  }
}

/** Where HAProxy, nginx and Caddy are told to listen. */
const LISTENER = /^\s*(?:bind |listen |http:\/\/)\S*:(\d+)/gm;

/** The busy ports of `text`, which would fail the reload. The proxy has those in its file. */
export function portsOfOthers(path: string, ip: string, text: string): Promise<readonly number[]> {
  const portsIn = (it: string) => Array.from(it.matchAll(LISTENER), ([, port]) => Number(port));
  const own = portsIn(readIfReadable(path) ?? "");
  const added = portsIn(text).filter((port) => !own.includes(port));
  return busyPorts(
    added.map((port) => ({ port, protocol: "tcp" })),
    ip,
    ip,
  );
}

async function reloadFailure(command: string): Promise<string | undefined> {
  // No pipes: a proxy that the command starts would hold them open.
  const child = spawn(command, {
    shell: true,
    stdio: ["ignore", 2, 2],
    timeout: RELOAD_TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  const [code, signal] = await once(child, "exit").catch((cause) => [errnoOf(cause)]);
  if (child.killed) return `the reload command took more than ${RELOAD_TIMEOUT_MS / 1_000} s`;
  return code === 0 ? undefined : `the reload command exited with ${signal ?? `code ${code}`}`;
}

interface KeeperPorts {
  install(text: string): Promise<Result<void, string>>;
  pause(ms: number): Promise<void>;
  report(outcome: Result<void, string>): void;
}

/** Installs the newest text, one at a time, and tries again until that succeeds. */
export class FileKeeper {
  readonly #ports: KeeperPorts;
  #wanted: string | undefined;
  /** Unknown at the start: an earlier process may have died between writing and reloading. */
  #installed: string | undefined;
  #work = Promise.resolve();

  constructor(ports: KeeperPorts) {
    this.#ports = ports;
  }

  /** Resolves when nothing is left to do. Undefined gives up after the present attempt. */
  want(text: string | undefined): Promise<void> {
    this.#wanted = text;
    this.#work = this.#work.then(() => this.#catchUp());
    return this.#work;
  }

  async #catchUp(): Promise<void> {
    while (this.#wanted !== undefined && this.#wanted !== this.#installed) {
      const text = this.#wanted;
      const outcome = await this.#ports.install(text);
      this.#installed = outcome.ok ? text : undefined;
      this.#ports.report(outcome);
      await this.#ports.pause(outcome.ok ? RELOAD_PAUSE_MS : RETRY_PAUSE_MS);
    }
  }
}
