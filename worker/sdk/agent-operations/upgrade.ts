/** Upgrades agents to the version that the control plane provides. */

import {
  UPGRADE_TIMEOUT_MS,
  UPGRADE_TRIAL_MS,
  upgradeProblem,
} from "../../protocol/agents/agent-upgrade.ts";
import { sleep } from "../clock.ts";
import { failOption, type OperationCallbacks } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { sha256Hex } from "../sha256.ts";
import { findAgent } from "./find.ts";
import { type AgentToUpgrade, rollOut, type UpgradeOutcome } from "./rollout.ts";

export const UPGRADE_PARALLEL = 3;

/** The options of `planUpgrade`. */
export interface UpgradeOptions {
  /** Hostnames, IDs, or rows of `records.search`. */
  readonly agents: readonly (string | AgentToUpgrade)[];
  /** How many agents upgrade at once, after the first. Default: 3. */
  readonly parallel?: number | undefined;
  /** How long the new version may take to register. Default: 45 s. */
  readonly timeoutMs?: number | undefined;
  /** How long the new version must run before it is kept. Default: 10 s. */
  readonly trialMs?: number | undefined;
}

/** After `signal` aborts, no further upgrade starts, and those in progress finish by themselves. */
export interface UpgradeCallbacks extends Pick<OperationCallbacks, "signal"> {
  /** Called when an agent has begun its upgrade. */
  onStart?(agent: AgentToUpgrade): void;
  /** Called as soon as an agent's result is known. */
  onOutcome?(outcome: UpgradeOutcome): void;
}

/** The result of `planUpgrade`. */
export interface UpgradePlan {
  /** The digest of the build that the agents get. */
  readonly sha256: string;
  /** Asks each agent whether it needs the upgrade and can take it. Changes nothing. */
  preview(): Promise<readonly UpgradeOutcome[]>;
  /** Upgrades one agent, then the others. A failure stops it, and is reported as an outcome. */
  run(): Promise<readonly UpgradeOutcome[]>;
}

/**
 * Plans to upgrade agents to the control plane's version. Tasks keep running, and an agent rolls
 * back by itself if the new version fails. Repeating an interrupted upgrade continues it.
 */
export async function planUpgrade(
  operator: Operator,
  options: UpgradeOptions,
  callbacks: UpgradeCallbacks = {},
): Promise<UpgradePlan> {
  const { parallel = UPGRADE_PARALLEL } = options;
  const { signal } = callbacks;
  if (!Number.isInteger(parallel) || parallel < 1)
    failOption("'parallel' must be a whole number of at least 1");
  const agents = new Map<string, AgentToUpgrade>();
  for (const named of options.agents) {
    const agent = typeof named === "string" ? await findAgent(operator, named) : named;
    agents.set(agent.id, agent);
  }
  const upgrade = {
    sha256: sha256Hex((await operator.agentFile({ signal })).data),
    timeout_ms: Math.round(options.timeoutMs ?? UPGRADE_TIMEOUT_MS.fallback),
    trial_ms: Math.round(options.trialMs ?? UPGRADE_TRIAL_MS.fallback),
  };
  const problem = upgradeProblem(upgrade);
  if (problem) failOption(problem);
  const { clock } = operator;
  const roll = ({ isDryRun }: { readonly isDryRun: boolean }): Promise<UpgradeOutcome[]> =>
    rollOut([...agents.values()], {
      ...{ operator, upgrade, parallel, isDryRun, signal },
      clock: { nowMs: () => clock.now(), sleep: (ms) => sleep(clock, ms, signal) },
      onStart: (agent) => callbacks.onStart?.(agent),
      onOutcome: (outcome) => callbacks.onOutcome?.(outcome),
    });
  return {
    sha256: upgrade.sha256,
    preview: () => roll({ isDryRun: true }),
    run: () => roll({ isDryRun: false }),
  };
}
