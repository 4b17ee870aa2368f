/** Finds how this process was installed and started, and whether it can replace itself. */
import { constants, realpathSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { installedFolderOf } from "../containerizer/cgroups/space/host-facts.ts";
import { stderrLog } from "../host/log.ts";
import type { Config } from "../options/config.ts";
import { canAccess, ignoreErrors } from "../system/files.ts";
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
    warning: config.containerizer === "cgroups" ? exposureOf(file) : undefined,
    log: stderrLog({ json: config.jsonLog }),
  };
}

/** Replacing the file drops its read-only mounts, unless containers have its whole folder so. */
export function exposureOf(file: string): string | undefined {
  if (installedFolderOf(file) !== undefined) return undefined;
  return (
    `unconfined tasks that were already running may now be able to overwrite ${file}, so restart ` +
    "them; to prevent this, move it to /opt/rimrock, and keep that free of subdirectories"
  );
}

function obstacleOf(config: Config, file: string): string | undefined {
  if (config.forbidsUpgrades) return "remote upgrades are disabled on this agent (--no-upgrades)";
  if (config.dieWithParent)
    return "the agent is managed by its parent process, such as `rimrock start`; upgrade and restart that process";
  if (ignoreErrors(() => realpathSync(process.argv[1] ?? "")) !== file) {
    return "the agent runs from a source checkout or an npm package; update that, and restart the agent";
  }
  if (!config.isSupervised) {
    return "no service manager would restart the agent; use the installer, or run the agent under a service manager with --supervised";
  }
  const folder = dirname(file);
  return canAccess(folder, constants.W_OK) ? undefined : `the agent cannot write to ${folder}`;
}
