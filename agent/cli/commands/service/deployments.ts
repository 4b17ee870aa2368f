/** The commands that act on a deployment. It is named by its id or by one of its services. */

import type { Deployment } from "../../../../worker/protocol/services/answers.ts";
import { confirmOrFail, yesFlag } from "../../toolkit/change.ts";
import { type CommandContext, defineCommand, fail } from "../../toolkit/command.ts";
import { lastOf } from "../../toolkit/names.ts";
import { serviceIn } from "./operands.ts";
import { conclude, timeoutFlag, WAIT_HELP, waitFlags } from "./wait.ts";

const operands = { kind: "words", placeholder: "SERVICE|DEPLOYMENT" } as const;

export const wait = defineCommand({
  name: "service wait",
  summary: "Follow a service's latest deployment until it ends",
  description: WAIT_HELP,
  flags: timeoutFlag,
  operands,
  examples: ["rimrock service wait web --timeout 5m"],
  run: async ({ timeout }, context) => {
    const latest = await deploymentIn(context);
    // A roll-back that succeeds must not pass for the success of what it takes back.
    const undone = latest.id === serviceIn(context) ? undefined : latest.rolls_back;
    const deployment = undone ? await context.operator.services.deployment(undone) : latest;
    return await conclude(context, { deployment }, { wait: true, timeout });
  },
});

export const promote = defineCommand({
  name: "service promote",
  summary: "Let an update go on beyond its canaries",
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
  summary: "Take back the deployment that is under way",
  description: "The services that it has created are removed, and keep their volumes.",
  flags: {
    keep: { kind: "switch", help: "only end it, and keep the new definition" },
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
    if (lost && !yes)
      await confirmOrFail(context, `This deletes ${lost}, and keeps any volumes. Go on?`);
    const cancelled = await services.cancel(running.id, { keep });
    if (!context.json)
      context.terminal.out(`The deployment is cancelled${lost && `, which deletes ${lost}`}.\n`);
    const back = cancelled.rolled_back_by;
    const answer = { cancelled, deployment: back ? await services.deployment(back) : undefined };
    return await conclude(context, answer, values);
  },
});

async function deploymentIn(context: CommandContext): Promise<Deployment> {
  const { services } = context.operator;
  const word = serviceIn(context);
  if (/^[0-9a-f]{8}-[0-9a-f-]{27}$/.test(word)) return await services.deployment(word);
  const { deployments } = await services.history(word, { limit: 1 });
  const latest = deployments[0] ?? fail(`no deployment of ${word} is on record`);
  return latest.services_left_out ? await services.deployment(latest.id) : latest;
}

async function runningIn(context: CommandContext): Promise<Deployment> {
  const deployment = await deploymentIn(context);
  const { id, ended, state } = deployment;
  return ended
    ? fail(`no deployment is under way: ${id} ended at ${ended} (${state})`)
    : deployment;
}
