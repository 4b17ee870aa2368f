/** The allocation policy, with its settings for reclaiming and past use. */

import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { formatDuration } from "../../../worker/std/duration.ts";
import { printDone } from "../toolkit/change.ts";
import { defineCommand, fail, failUsage, oneOperand } from "../toolkit/command.ts";
import { paint, printJson, warn } from "../toolkit/terminal/print.ts";

const SETTINGS = [
  ["--reclaim-after", "reclaim_after_seconds"],
  ["--min-run-time", "min_run_time_seconds"],
  ["--half-life", "half_life_seconds"],
] as const;

type Settings = Omit<rimrock.SetPolicy, "policy">;

const policyShow = defineCommand({
  name: "policy show",
  summary: "Show the current allocation policy and the available ones",
  examples: ["rimrock policy show", "rimrock policy show --json"],
  run: async (_values, context) => {
    const { terminal, json } = context;
    const { policy, policies = [], ...settings } = await context.operator.allocation.policy();
    if (!policies.includes(policy))
      warn(
        context,
        `the policy ${policy} is not deployed, so the master uses drf; deploy it again, or run: rimrock policy set NAME`,
      );
    if (json) return printJson(context, { policy, policies, ...settings });
    const others = policies.filter((name) => name !== policy).join(", ");
    const current = [policy, ...flagsOf(settings)].join(" ");
    terminal.out(`${current}\n${paint(terminal, "dim", `other available policies: ${others}`)}\n`);
    return 0;
  },
});

const policySet = defineCommand({
  name: "policy set",
  summary: "Change the allocation policy",
  description: `The allocation policy decides which team gets free resources first. The change takes
effect immediately and survives restarts: outstanding resource offers are withdrawn and made
again under the new policy. "rimrock policy show" lists the available policies.

The command replaces all settings: one that you omit is turned off. With --reclaim-after, a team
that has been below its fair share for that long preempts the tasks of preemptible teams that are
above theirs. With --half-life, teams and people that have used more than their share get less
for a while. "rimrock team list" shows the fair shares.`,
  flags: {
    "reclaim-after": {
      kind: "duration",
      placeholder: "TIME",
      minimum: 0,
      help: "let a team that has waited this long preempt tasks, up to its fair share",
    },
    "min-run-time": {
      kind: "duration",
      placeholder: "TIME",
      minimum: 0,
      help: "with --reclaim-after, do not preempt tasks that have run for less than this",
    },
    "half-life": {
      kind: "duration",
      placeholder: "TIME",
      minimum: 60_000,
      help: "count past use toward shares; its weight halves in this time",
    },
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: [
    "rimrock policy set priority",
    "rimrock policy set drf --reclaim-after 2min --min-run-time 10min",
    "rimrock policy set drf --half-life 24h",
  ],
  run: async (values, context) => {
    const { allocation } = context.operator;
    const policy = oneOperand(context, "specify one policy; see: rimrock policy show");
    const [reclaim_after_seconds, min_run_time_seconds, half_life_seconds] = [
      values["reclaim-after"],
      values["min-run-time"],
      values["half-life"],
    ].map((ms) => (ms === undefined ? undefined : ms / 1_000));
    if (min_run_time_seconds !== undefined && reclaim_after_seconds === undefined)
      failUsage("--min-run-time applies only together with --reclaim-after");
    const settings = { reclaim_after_seconds, min_run_time_seconds, half_life_seconds };
    const before = await allocation.policy();
    await allocation.setPolicy({ policy, ...settings });
    const flags = flagsOf(settings);
    // An older master ignores the fields that it does not know.
    if (flags.length > 0 && flagsOf(await allocation.policy()).length === 0)
      fail(`this master is too old for ${flags.join(" ")}; upgrade it first`);
    const dropped = flagsOf(before, (field) => settings[field] === undefined);
    if (dropped.length > 0)
      warn(context, `this replaced all settings, and dropped ${dropped.join(" ")}`);
    if (reclaim_after_seconds !== undefined && !(await allocation.preemptible()).roles?.length)
      warn(context, "no team is preemptible yet; run: rimrock team set TEAM --preemptible 30s");
    const current = [policy, ...flags].join(" ");
    return printDone(context, `the allocation policy is now ${current}`, { policy, ...settings });
  },
});

/** The flags that give these settings. */
function flagsOf(settings: Settings, isWanted = (_field: keyof Settings) => true): string[] {
  return SETTINGS.flatMap(([flag, field]) => {
    const seconds = settings[field];
    if (seconds === undefined || !isWanted(field)) return [];
    return `${flag} ${formatDuration(seconds * 1_000)}`;
  });
}

export const policyCommands = [policyShow, policySet];
