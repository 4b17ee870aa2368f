/** What the command, the edge and the agent share about upgrades (agents.md#upgrading). */
import type * as link from "../link/messages.ts";

export const AGENT_FILE_PATH = "/agent/rimrock-agent.mjs";

/** The default leaves the old agent time to return before it counts as unreachable (75 s). */
export const UPGRADE_TIMEOUT_MS = { minimum: 1_000, fallback: 45_000, maximum: 600_000 } as const;
export const UPGRADE_TRIAL_MS = { minimum: 0, fallback: 10_000, maximum: 3_600_000 } as const;

/** The limit for the download, and again for the new agent's check. */
export const UPGRADE_STEP_MS = 120_000;

/** What is wrong with the request, if anything. */
export function upgradeProblem(upgrade: link.Upgrade): string | undefined {
  if (!/^[0-9a-f]{64}$/.test(upgrade.sha256)) {
    return `'sha256' must be the digest of ${AGENT_FILE_PATH}, as 64 lower-case hex digits`;
  }
  for (const [name, { minimum, fallback, maximum }] of [
    ["timeout_ms", UPGRADE_TIMEOUT_MS],
    ["trial_ms", UPGRADE_TRIAL_MS],
  ] as const) {
    const ms = upgrade[name] ?? fallback;
    if (ms < minimum || ms > maximum) return `'${name}' must be from ${minimum} to ${maximum}`;
  }
  return undefined;
}

export function shortDigest(sha256: string): string {
  return sha256.slice(0, 12);
}
