/** The commands that act on a deployment. It is named by its id or by one of its services. */

import type { Deployment } from "../../../../worker/protocol/services/answers.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import { type CommandContext, defineCommand, fail } from "../../toolkit/command.ts";
import { lastOf } from "../../toolkit/lookup/names.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { exactServiceIn, serviceIn } from "./operands.ts";
import { conclude, timeoutFlag, WAIT_HELP, waitFlags } from "./wait.ts";

const operands = { kind: "words", placeholder: "SERVICE|DEPLOYMENT" } as const;

export const wait = defineCommand({
  name: "service wait",
  summary: "Wait for a service's latest deployment to finish",
  description: WAIT_HELP,
  flags: timeoutFlag,
  operands,
  examples: ["rimrock service wait web --timeout 5m"],
  run: async ({ timeout }, context) => {
    const latest = await deploymentIn(context);
    // A roll-back that succeeds must not pass for the success of what it takes back.
    const undone = latest.id === exactServiceIn(context) ? undefined : latest.rolls_back;
    const deployment = undone ? await context.operator.services.deployment(undone) : latest;
    return await conclude(context, { deployment }, { wait: true, timeout });
  },
});

export const promote = defineCommand({
  name: "service promote",
  summary: "Promote a canary deployment",
  flags: waitFlags,
  operands,
  examples: ["rimrock service promote web --wait"],
  run: async (values, context) => {
    const { id } = await runningIn(context);
    const deployment = await context.operator.services.promote(id);
    return await conclude(context, { deployment }, values);
  },
});

export const cancel = defineCommand({
  name: "service cancel",
  summary: "Cancel and roll back the current deployment",
  description: "Services that the deployment created are removed. Their volumes are kept.",
  flags: {
    keep: { kind: "switch", help: "cancel without rolling back; keep the new definition" },
    ...waitFlags,
    ...yesFlag,
  },
  operands,
  examples: ["rimrock service cancel web --wait"],
  run: async (values, context) => {
    const { services } = context.operator;
    const { keep, yes } = values;
    const running = await runningIn(context);
    const created = running.services.flatMap(({ id, action }) => (action === "create" ? id : []));
    const lost = keep ? "" : lastOf(created, 10);
    const { cancel_warnings: warnings = [] } = keep ? {} : await services.deployment(running.id);
    for (const warning of warnings) warn(context, `warning: ${printable(warning)}`);
    if (warnings.length > 0 && !lost && !yes) await confirmOrFail(context, "Roll back anyway?");
    if (lost && !yes)
      await confirmOrFail(
        context,
        `Canceling deletes ${lost}, which this deployment created. Persistent volumes are kept. Continue?`,
      );
    const cancelled = await services.cancel(running.id, { keep });
    if (!context.json)
      context.terminal.out(`Canceled the deployment${lost && ` and deleted ${lost}`}.\n`);
    const back = cancelled.rolled_back_by;
    const answer = { cancelled, deployment: back ? await services.deployment(back) : undefined };
    return await conclude(context, answer, values);
  },
});

async function deploymentIn(
  context: CommandContext,
  { changes = false } = {},
): Promise<Deployment> {
  const { services } = context.operator;
  const word = exactServiceIn(context);
  if (/^[0-9a-f]{8}-[0-9a-f-]{27}$/.test(word)) return await services.deployment(word);
  const { deployments } = await services.history(await serviceIn(context, { changes }), {
    limit: 1,
  });
  const latest = deployments[0] ?? fail(`${word} has no recorded deployments`);
  return latest.services_left_out ? await services.deployment(latest.id) : latest;
}

async function runningIn(context: CommandContext): Promise<Deployment> {
  const deployment = await deploymentIn(context, { changes: true });
  const { id, ended, state } = deployment;
  return ended
    ? fail(
        `no deployment is in progress: deployment ${id} finished at ${ended} (${stateWord(state)})`,
      )
    : deployment;
}
