/**
 * Runs a benchmark in a process of its own. A cluster that fails makes its clients throw where
 * nothing can catch it, and leaves them retrying; neither may reach the next benchmark.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { err, type Result } from "../../worker/std/result.ts";
import type { Measured } from "./figure.ts";

/** The figures, or why there are none. */
export type Outcome = Result<readonly Measured[], string>;

/** The script answers with `reportOutcome`. */
export async function measureApart(script: string, args: readonly string[]): Promise<Outcome> {
  const child = fork(script, args, { serialization: "advanced" });
  let outcome: Outcome | undefined;
  child.once("message", (message: Outcome) => {
    outcome = message;
  });
  const [code, signal] = await once(child, "close");
  return outcome ?? err(`its process ended with ${signal ?? code}`);
}

/** Does nothing in a process that `measureApart` has not started. */
export async function reportOutcome(outcome: Outcome): Promise<void> {
  if (process.connected) await new Promise((sent) => process.send?.(outcome, sent));
}
