/** Connects the operations that build and upload from this computer to the terminal. */

import type { LocalContext } from "../../publish/context.ts";
import { ignoresHangUp } from "../../system/hang-up.ts";
import type { CommandContext } from "./command.ts";
import { warn } from "./terminal/print.ts";

export function localContext({ operator, environment, terminal }: CommandContext): LocalContext {
  return {
    operator,
    environment,
    // A child of Node does not inherit that SIGHUP is ignored.
    isDetached: ignoresHangUp(),
    onProgress: (line) => terminal.err(`${line}\n`),
    onWarning: (warning) => warn({ terminal }, warning),
    onOutput: (bytes) => terminal.err(bytes),
  };
}
