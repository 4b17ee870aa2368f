/**
 * Bundles the programs once, before the tests start them. Otherwise every first command would
 * bundle them too, all at the same time and within the time that its test waits for it.
 */
import { execFileSync } from "node:child_process";
import { ROOT } from "../e2e/harness.ts";

export function setup(): void {
  execFileSync(process.execPath, ["agent/bin/rimrock-agent.mjs", "--help"], { cwd: ROOT });
}
