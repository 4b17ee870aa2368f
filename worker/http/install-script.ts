/**
 * `install.sh`, behind `curl -fsSL https://<control plane>/agent/install | sh -s -- --join TOKEN`:
 * POSIX sh, run as root, with or without systemd.
 *
 * 1. A partial download runs nothing: only the last line calls a function.
 * 2. The script changes nothing until the agent's bundle has arrived, matches the digest, starts,
 *    and passes its own check.
 * 3. A second run upgrades. Tasks keep running, because systemd stops only the agent, and the
 *    configuration stays, except for the options that are given.
 * 4. `apply` lists the steps once, and either prints or runs them.
 * 5. The values of headers appear in no command line, and follow no redirect.
 */

import {
  DEFAULT_PLUGIN_DIRECTORIES,
  DISTRIBUTIONS,
  FEATURE_PACKAGES,
} from "../protocol/agents/packages.ts";
import { USER_AGENT } from "../protocol/user-agent.ts";
import { filledIn } from "../std/script-text.ts";
import { shellQuoted } from "../std/shell-words.ts";
import script from "./install.sh";
import { PINNED_NODE } from "./install-node.ts";

export interface InstallFacts {
  /** The origin that the caller used, without a trailing slash. */
  readonly controlPlane: string;
  /** The SHA-256 of the agent's bundle, in hexadecimal. */
  readonly digest: string;
}

export function installScript({ controlPlane, digest }: InstallFacts): string {
  const checks = FEATURE_PACKAGES.map((it) => `has_program ${it.program} || need ${it.name}`);
  const distributions = DISTRIBUTIONS.map(({ pattern, manager, names, notes }) => {
    const words = [pattern, manager, tableOf(names), tableOf(notes)];
    return `is_distribution ${words.map(shellQuoted).join(" ")}`;
  });
  return filledIn(script, {
    CONTROL_PLANE: shellQuoted(controlPlane),
    DIGEST: digest,
    USER_AGENT,
    NODE_VERSION: PINNED_NODE.version,
    NODE_SHA256_X64: PINNED_NODE.x64,
    NODE_SHA256_ARM64: PINNED_NODE.arm64,
    PLUGIN_DIRECTORIES: DEFAULT_PLUGIN_DIRECTORIES.join(" "),
    DISTRIBUTION_CHECKS: distributions.join(" ||\n    "),
    PACKAGE_CHECKS: checks.join("\n  "),
  });
}

/** For the script's `look_up`. */
function tableOf(values: Readonly<Record<string, string>>): string {
  return ["", ...Object.entries(values).map((entry) => entry.join("=")), ""].join("|");
}
