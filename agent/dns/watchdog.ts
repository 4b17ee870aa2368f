/** Runs `WATCHDOG_SCRIPT` beside the process that serves the tasks' DNS. */

import { type ChildProcess, spawn } from "node:child_process";
import { ignoreErrors } from "../system/files.ts";
import { BARE_ENVIRONMENT } from "../system/programs.ts";
import { WATCHDOG_SCRIPT } from "./resolv-conf.ts";

export class Watchdog {
  #child: ChildProcess | undefined;

  /** Does nothing while it runs. After a failure, the next call tries again. */
  start(directory: string, mark: string): void {
    const argv = ["-c", WATCHDOG_SCRIPT, "rimrock-dns-watchdog", directory, mark];
    const options = { detached: true, env: BARE_ENVIRONMENT, cwd: "/" };
    const again = (): void => {
      this.#child = undefined;
    };
    this.#child ??= ignoreErrors(() =>
      spawn("/bin/sh", argv, { ...options, stdio: ["pipe", "ignore", "ignore"] })
        .on("error", again)
        .on("exit", again),
    );
  }

  /** Leaves the files as they are. */
  dismiss(): void {
    this.#child?.kill("SIGKILL");
  }
}
