/**
 * Bundles the programs once, before the tests start them. Otherwise every first command would
 * bundle them too, all at the same time and within the time that its test waits for it.
 * Also provides the shared control plane, which starts only if a test asks for it.
 */
import { execFileSync } from "node:child_process";
import type { TestProject } from "vitest/node";
import { ROOT } from "../e2e/harness.ts";
import { provideControlPlane } from "../e2e/shared-control-plane.ts";

export function setup(project: TestProject): Promise<() => Promise<void>> {
  execFileSync(process.execPath, ["agent/bin/rimrock-agent.mjs", "--help"], { cwd: ROOT });
  return provideControlPlane(project);
}
