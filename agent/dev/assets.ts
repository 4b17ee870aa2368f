/** Finds the files that the platform serves to a deployed Worker as its static assets. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** The web UI lies beside the bundled agent. */
export function readAsset(agentScript: string, path: string): Buffer | undefined {
  if (path === "/agent/rimrock-agent.mjs") return readFileSync(agentScript);
  if (!/^\/ui\/(?:assets\/[\w-]+\.\w+)?$/.test(path)) return undefined;
  const file = join(dirname(agentScript), path === "/ui/" ? "ui/index.html" : path);
  return existsSync(file) ? readFileSync(file) : undefined;
}
