/**
 * Paces the upgrade of many agents. It keeps no state: each machine finishes or goes back by
 * itself, so an interrupted rollout continues when it is run again.
 */

import { UPGRADE_STEP_MS } from "../../protocol/agents/agent-upgrade.ts";
import type * as link from "../../protocol/link/messages.ts";
import { SchedulerError } from "../error.ts";
import { failIfAborted, reasonOf } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { stateWord } from "../views/states.ts";

/** An agent as `records.search` lists it. */
export interface AgentToUpgrade {
  readonly id: string;
  readonly hostname: string;
  readonly state: string;
  readonly off?: boolean | undefined;
}

/** What an upgrade has done with one agent. */
export interface UpgradeOutcome {
  readonly id: string;
  readonly hostname: string;
  /** Only a preview reports OUTDATED. UNTRIED means that another agent's upgrade failed first. */
  readonly result: "UPGRADED" | "CURRENT" | "OUTDATED" | "SKIPPED" | "FAILED" | "UNTRIED";
  /** Why it failed or was skipped, or a warning after an upgrade. */
  readonly why?: string;
  /** The error of the request, if that is what `why` describes. */
  readonly error?: SchedulerError;
}

type Verdict = Omit<UpgradeOutcome, "id" | "hostname">;

export interface Rollout {
  readonly operator: Pick<Operator, "upgradeStatus" | "upgradeAgent">;
  readonly upgrade: Required<link.Upgrade>;
  readonly parallel: number;
  readonly isDryRun: boolean;
  readonly clock: { nowMs(): number; sleep(ms: number): Promise<void> };
  readonly signal?: AbortSignal | undefined;
  onStart(agent: AgentToUpgrade): void;
  onOutcome(outcome: UpgradeOutcome): void;
}

const POLL_MS = 500;
/** For the two restarts around the trial. */
const RESTARTS_MS = 60_000;

/** Rejects if the caller lacks the right. */
export async function rollOut(
  agents: readonly AgentToUpgrade[],
  rollout: Rollout,
): Promise<UpgradeOutcome[]> {
  const waiting = agents.toReversed();
  const outcomes: UpgradeOutcome[] = [];
  const results = new Set<Verdict["result"]>();
  const work = async (isEnough: () => boolean): Promise<void> => {
    while (!results.has("FAILED") && !isEnough()) {
      const agent = waiting.pop();
      if (agent === undefined) return;
      const verdict =
        (await survey(agent, rollout)) ??
        (results.has("FAILED") ? { result: "UNTRIED" } : await upgradeOne(agent, rollout));
      const outcome = { id: agent.id, hostname: agent.hostname, ...verdict };
      results.add(verdict.result);
      outcomes.push(outcome);
      rollout.onOutcome(outcome);
    }
  };
  // A release that works nowhere should disturb only one machine.
  await work(() => rollout.isDryRun || results.has("UPGRADED"));
  await Promise.all(Array.from({ length: rollout.parallel }, () => work(() => false)));
  for (const { id, hostname } of waiting.reverse())
    outcomes.push({ id, hostname, result: "UNTRIED" });
  return outcomes;
}

/** Undefined if the agent is to be upgraded. */
async function survey(
  { id, state, off }: AgentToUpgrade,
  rollout: Rollout,
): Promise<Verdict | undefined> {
  if (off) return { result: "SKIPPED", why: "its fleet has switched the machine off" };
  if (["UNREACHABLE", "LEFT", "STOPPED", "GONE", "REMOVED"].includes(state))
    return {
      result: "SKIPPED",
      why: `the agent is not connected (${stateWord(state).toUpperCase()})`,
    };
  try {
    const { sha256, upgrading_to, obstacle } = await rollout.operator.upgradeStatus(id);
    if (sha256 === rollout.upgrade.sha256 && !upgrading_to) return { result: "CURRENT" };
    if (obstacle !== undefined) return { result: "SKIPPED", why: obstacle };
    return rollout.isDryRun ? { result: "OUTDATED" } : undefined;
  } catch (error) {
    if (!SchedulerError.is(error) || error.status === 401 || error.status === 403) throw error;
    // Without a status, the control plane itself is out of reach.
    return {
      result: error.status === undefined ? "FAILED" : "SKIPPED",
      why: reasonOf(error),
      error,
    };
  }
}

async function upgradeOne(agent: AgentToUpgrade, rollout: Rollout): Promise<Verdict> {
  failIfAborted(rollout.signal);
  try {
    await rollout.operator.upgradeAgent(agent.id, rollout.upgrade);
    rollout.onStart(agent);
    return await awaitVerdict(agent, rollout);
  } catch (error) {
    if (!SchedulerError.is(error) || error.code === "ABORTED") throw error;
    return { result: "FAILED", why: reasonOf(error), error };
  }
}

async function awaitVerdict(
  { id }: AgentToUpgrade,
  { operator, upgrade, clock, signal }: Rollout,
): Promise<Verdict> {
  const longestMs = 2 * (UPGRADE_STEP_MS + upgrade.timeout_ms) + upgrade.trial_ms + RESTARTS_MS;
  for (const deadlineMs = clock.nowMs() + longestMs; clock.nowMs() < deadlineMs;) {
    await clock.sleep(POLL_MS);
    failIfAborted(signal);
    const status = await operator.upgradeStatus(id).catch(async (error) => {
      if (!SchedulerError.is(error) || !error.retryable) throw error;
      await clock.sleep(error.retryAfterMs ?? 0);
    });
    if (!status || status.upgrading_to !== undefined) continue;
    if (status.sha256 === upgrade.sha256)
      return { result: "UPGRADED", ...(status.warning && { why: status.warning }) };
    const why = status.failure ?? "the agent restarted before the new version was tried";
    return { result: "FAILED", why: `${why}; the previous version is still running` };
  }
  const advice = "on its machine, see: journalctl -eu rimrock-agent";
  return {
    result: "FAILED",
    why: `the agent did not reconnect after the upgrade began; ${advice}`,
  };
}
