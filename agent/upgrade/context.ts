/** Finds how this process was installed and started, and whether it can replace itself. */
import { constants, realpathSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { canAccess, ignoreErrors } from "../containerizer/host/files.ts";
import type { Config } from "../options/config.ts";
import { stderrLog } from "../shell/log.ts";
import { Installation } from "./installation.ts";
import type { UpgradeContext } from "./trial.ts";

/** `env`: the environment before the agent removed its secrets. */
export function upgradeContext(config: Config, env: NodeJS.ProcessEnv): UpgradeContext {
  // The whole agent is one bundle.
  const file = fileURLToPath(import.meta.url);
  return {
    installation: new Installation({ file, workDirectory: config.workDirectory }),
    invocation: { nodeArgs: process.execArgv, args: process.argv.slice(2), env },
    obstacle: obstacleOf(config, file),
    log: stderrLog({ json: config.jsonLog }),
  };
}

function obstacleOf(config: Config, file: string): string | undefined {
  if (config.forbidsUpgrades) return "its machine's owner forbids upgrades (--no-upgrades)";
  if (config.dieWithParent) return "it belongs to the program that started it; restart that one";
  if (ignoreErrors(() => realpathSync(process.argv[1] ?? "")) !== file) {
    return "it runs from a checkout or an npm package; update that, and restart the agent";
  }
  if (!config.isSupervised) {
    return "no service manager would restart it; run the installer, or see the agent's --supervised";
  }
  const folder = dirname(file);
  return canAccess(folder, constants.W_OK) ? undefined : `it cannot write to ${folder}`;
}
