/** The process of `rimrock start --temporary`, which ends with this one and cleans up itself. */

import { type ChildProcess, spawn } from "node:child_process";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { formatSpan } from "../../worker/std/readable.ts";

/** The package's bundle lies two folders below its root, as this file does. */
const COMMAND = "../../agent/bin/rimrock.cjs";
const LINES_KEPT = 100;
/** Stopping takes about a second. After a kill, the cluster's proxy process cleans up. */
const STOP_MS = 30_000;

export interface ClusterAddress {
  readonly url: string;
  readonly data: string;
  readonly router: string | undefined;
}

export class ClusterProcess {
  /** The last lines that it has printed, except for its address. */
  readonly output: string[] = [];
  /** Resolves with how it ended, such as "exited with code 1". */
  readonly ended: Promise<string>;
  readonly #child: ChildProcess;
  readonly #address: Promise<ClusterAddress>;

  constructor(flags: readonly string[], env: Readonly<Record<string, string | undefined>>) {
    const argv = [fileURLToPath(new URL(COMMAND, import.meta.url)), "start", "--temporary"];
    // The channel carries no messages. It closes even if only this worker thread ends.
    const child = spawn(process.execPath, [...argv, ...flags], {
      env: { ...process.env, ...env },
      stdio: ["ignore", "pipe", "pipe", "ipc"],
    });
    this.#child = child;
    this.ended = new Promise((resolve) => {
      child.on("error", (error) => resolve(`failed (${error.message})`));
      child.once("close", (code, signal) =>
        resolve(signal ? `was killed by ${signal}` : `exited with code ${code}`),
      );
    });
    this.#address = new Promise((resolve) => {
      for (const input of [child.stdout, child.stderr].filter((stream) => !!stream)) {
        createInterface({ input }).on("line", (line) => {
          const address = input === child.stdout ? parseAddress(line) : undefined;
          if (address !== undefined) resolve(address);
          else if (this.output.push(line) > LINES_KEPT) this.output.shift();
        });
      }
    });
  }

  /** Rejects with the output, and leaves nothing running, if the cluster does not start. */
  async ready(withinMs: number): Promise<ClusterAddress> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<string>((resolve) => {
      const ms = Math.min(withinMs, 2 ** 31 - 1);
      timer = setTimeout(resolve, ms, `was not ready within ${formatSpan(withinMs)}`);
    });
    const outcome = await Promise.race([this.#address, this.ended, late]);
    clearTimeout(timer);
    if (typeof outcome !== "string") {
      // A test that forgets to close its cluster must still end.
      this.#keepThisProcessAlive(false);
      return outcome;
    }
    await this.stop();
    throw new Error(`LocalCluster did not start: ${this.describe(outcome)}`);
  }

  /** `how` completes a sentence about the command. */
  describe(how: string): string {
    const lines = this.output.map((line) => `\n  ${line}`).join("");
    return `"rimrock start --temporary" ${how}.${lines && ` Its output:${lines}`}`;
  }

  async stop(): Promise<void> {
    this.#keepThisProcessAlive(true);
    // After a second signal, the command exits without waiting for its cleanup.
    if (!this.#child.killed) this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), STOP_MS);
    await this.ended;
    clearTimeout(timer);
  }

  #keepThisProcessAlive(isKept: boolean): void {
    const child = this.#child;
    const pipes = [child.stdout, child.stderr].filter((pipe) => pipe instanceof Socket);
    for (const handle of [child, child.channel, ...pipes]) handle?.[isKept ? "ref" : "unref"]();
  }
}

/** Undefined for any other line, such as one from a module that NODE_OPTIONS loads. */
function parseAddress(line: string): ClusterAddress | undefined {
  try {
    const parsed: unknown = JSON.parse(line);
    const { url, data, router } = isObject(parsed) ? parsed : {};
    if (typeof url !== "string" || typeof data !== "string") return undefined;
    return { url, data, router: typeof router === "string" ? router : undefined };
  } catch {
    return undefined;
  }
}
