import {
  shortDigest,
  UPGRADE_TIMEOUT_MS,
  UPGRADE_TRIAL_MS,
} from "../../../../worker/protocol/agents/agent-upgrade.ts";
import { agentLabel } from "../../../../worker/protocol/ids.ts";
import type { UpgradeOutcome as Outcome } from "../../../../worker/sdk/agent-operations/rollout.ts";
import { planUpgrade, UPGRADE_PARALLEL } from "../../../../worker/sdk/agent-operations/upgrade.ts";
import {
  type CommandContext,
  defineCommand,
  EXIT_FAILED,
  failUsage,
} from "../../toolkit/command.ts";
import { AGENT_HELP, agentAmong, type KnownAgent } from "../../toolkit/lookup/known-agents.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { listAgents } from "./search.ts";

const WORDS: { readonly [R in Outcome["result"]]: string } = {
  UPGRADED: "upgraded",
  CURRENT: "up to date",
  OUTDATED: "would be upgraded",
  SKIPPED: "skipped",
  FAILED: "failed",
  UNTRIED: "not attempted",
};
const SUCCESSES: readonly Outcome["result"][] = ["UPGRADED", "CURRENT", "OUTDATED"];

export const agentUpgrade = defineCommand({
  name: "agent upgrade",
  summary: "Upgrade agents to the version that the master provides",
  description: `Upgrades one agent first, then --parallel agents at a time, and stops at the first failure.
Tasks keep running. An agent rolls back automatically if the new version crashes, hangs or does
not register with the master. Exits with 1 if any agent failed or was skipped, except that --all
may skip machines that their fleet has switched off.

${AGENT_HELP}`,
  flags: {
    all: { kind: "switch", help: "upgrade every agent" },
    parallel: {
      kind: "integer",
      placeholder: "N",
      help: "number of agents to upgrade at once, after the first",
      minimum: 1,
      maximum: 500,
      fallback: UPGRADE_PARALLEL,
    },
    timeout: {
      kind: "duration",
      placeholder: "TIME",
      help: "time allowed for the new version to register",
      ...UPGRADE_TIMEOUT_MS,
    },
    trial: {
      kind: "duration",
      placeholder: "TIME",
      help: "how long the new version must run before it is kept",
      ...UPGRADE_TRIAL_MS,
    },
    "dry-run": { kind: "switch", help: "only show which agents would be upgraded" },
  },
  operands: { kind: "words", placeholder: "[AGENT...]" },
  examples: ["rimrock agent upgrade S1 --trial 5m", "rimrock agent upgrade --all --parallel 10"],
  run: async ({ all, parallel, timeout, trial, "dry-run": isDryRun }, context) => {
    const { operator, terminal, json, operands } = context;
    if (all === operands.words.length > 0)
      failUsage("specify either the agents to upgrade or --all");
    const agents = await chosenAgents(context);
    const say = (line: string): void => {
      if (!json) terminal.out(`${printable(line)}\n`);
    };
    const plan = await planUpgrade(
      operator,
      { agents, parallel, timeoutMs: timeout, trialMs: trial },
      {
        onStart: (agent) => say(`${agentLabel(agent)}: upgrading`),
        onOutcome(outcome) {
          const { result, why, ...agent } = worded(outcome);
          say(`${agentLabel(agent)}: ${WORDS[result]}${why === undefined ? "" : `: ${why}`}`);
        },
      },
    );
    const { sha256 } = plan;
    say(`target agent build: ${shortDigest(sha256)}`);
    const outcomes = (await (isDryRun ? plan.preview() : plan.run())).map(worded);
    if (json) printJson(context, { sha256, agents: outcomes });
    const excused = new Set(agents.filter(({ off }) => all && off).map(({ id }) => id));
    const isDone = outcomes.every(
      ({ id, result }) => SUCCESSES.includes(result) || excused.has(id),
    );
    if (isDone) say(summaryOf(outcomes));
    else warn(context, summaryOf(outcomes));
    return isDone ? 0 : EXIT_FAILED;
  },
});

async function chosenAgents(context: CommandContext): Promise<readonly KnownAgent[]> {
  const known = await listAgents(context, undefined);
  const { words } = context.operands;
  return words.length === 0 ? known : [...new Set(words.map((word) => agentAmong(known, word)))];
}

function worded({ error, ...outcome }: Outcome): Outcome {
  return error ? { ...outcome, why: errorText(error) } : outcome;
}

function summaryOf(outcomes: readonly Outcome[]): string {
  const parts = Object.entries(WORDS).flatMap(([kind, words]) => {
    const { length } = outcomes.filter(({ result }) => result === kind);
    return length === 0 ? [] : [`${length} ${words}`];
  });
  return parts.join(", ") || "the cluster has no agents";
}
