/**
 * Decides whether SIGHUP stops this process.
 *
 * `nohup` ignores SIGHUP and executes its command, but Node resets every ignored signal before any
 * script runs, so no script can ask. What remains visible is the other work of `nohup`: it takes
 * stdout and stderr off the terminal and, except on macOS and the BSDs, stdin too. A command that
 * the user has detached from the terminal in the same way looks alike, and survives as well.
 */
import { fstatSync } from "node:fs";
import { isatty } from "node:tty";

export interface Surroundings {
  readonly platform: NodeJS.Platform;
  /** Of stdin, stdout and stderr. A pipe or socket leads to a program, such as tee or systemd. */
  readonly streams: readonly ("TERMINAL" | "PROGRAM" | "OTHER")[];
  /** The variable `_`, where bash and zsh put the program that they have started. */
  readonly startedAs: string | undefined;
}

export function looksLikeNohup({ platform, streams, startedAs = "" }: Surroundings): boolean {
  const [input, ...outputs] = streams;
  if (outputs.includes("TERMINAL") || (input === "TERMINAL" && platform === "linux")) return false;
  return /(^|\/)nohup$/.test(startedAs) || !outputs.includes("PROGRAM");
}

let signals: readonly NodeJS.Signals[] | undefined;

/**
 * The signals that ask this process to stop. Under `nohup`, the first call also ignores SIGHUP.
 * Call it at the start, because a terminal that has hung up no longer counts as one.
 */
export function stopSignals(): readonly NodeJS.Signals[] {
  if (signals) return signals;
  const streams = [0, 1, 2].map((descriptor) => {
    if (isatty(descriptor)) return "TERMINAL";
    const stat = fstatSync(descriptor);
    return stat.isSocket() || stat.isFIFO() ? "PROGRAM" : "OTHER";
  });
  const survives = looksLikeNohup({
    platform: process.platform,
    streams,
    startedAs: process.env._,
  });
  if (survives) ignoreHangUp();
  signals = survives ? ["SIGINT", "SIGTERM"] : ["SIGINT", "SIGTERM", "SIGHUP"];
  return signals;
}

/** For a caller that has removed all listeners of the signal. */
export function ignoreHangUp(): void {
  process.on("SIGHUP", () => {});
}

/** False before the first call of `stopSignals`. */
export function ignoresHangUp(): boolean {
  return signals?.includes("SIGHUP") === false;
}
