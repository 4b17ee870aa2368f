/** `rimrock apply` for a Compose project: prints what `agent/compose/` does, and asks for it. */

import { stringify } from "yaml";
import type { Changed } from "../../../worker/protocol/services/answers.ts";
import { RejectedPlanError } from "../../../worker/sdk/service-plan.ts";
import { inComposeTerms } from "../../compose/plan-fields.ts";
import {
  type Draft,
  InvalidProjectError,
  type Prepared,
  prepare,
  preview,
  readProject,
  requireNewFiles,
  restartForFiles,
} from "../../compose/project.ts";
import { canAsk, confirmOrFail } from "../toolkit/change.ts";
import { type CommandContext, fail } from "../toolkit/command.ts";
import { localContext } from "../toolkit/local-context.ts";
import { printJson, warn } from "../toolkit/terminal/print.ts";
import { change, failRejected } from "./service/changes.ts";
import { printPlan } from "./service/plan-text.ts";
import { conclude } from "./service/wait.ts";

type Values = Parameters<typeof change>[1] & {
  print: boolean;
  pull: boolean;
  service: readonly string[];
  registry: string | undefined;
};

export async function applyCompose(
  files: readonly string[],
  context: CommandContext,
  values: Values,
): Promise<number> {
  try {
    const options = { ...values, files, services: values.service };
    const draft = await readProject(localContext(context), options);
    if (values.print) return printGroup(context, draft);
    if (!values.plan) return await carryOut(context, values, draft);
    const previewed = await preview(draft);
    return await change(context, values, async (how) =>
      shown(context, previewed, await previewed.deploy(how)),
    );
  } catch (error) {
    if (!(error instanceof InvalidProjectError)) throw error;
    for (const problem of error.problems) warn(context, `error: ${problem}`);
    return fail(error.summary);
  }
}

function printGroup(context: CommandContext, { plan }: Draft): number {
  if (context.json) return printJson(context, plan.group);
  context.terminal.out(stringify(plan.group, { aliasDuplicateObjects: false }));
  return 0;
}

function shown(
  { json }: CommandContext,
  { plan }: Pick<Prepared, "plan">,
  changed: Changed,
): Changed {
  return json ? changed : inComposeTerms(changed, plan);
}

async function carryOut(context: CommandContext, values: Values, draft: Draft): Promise<number> {
  const prepared = await prepare(draft, async ({ text }, warnings) => {
    if (values.yes || !canAsk(context)) return;
    for (const warning of warnings) warn(context, warning);
    await confirmOrFail(context, text);
  }).catch((error: unknown) => {
    if (error instanceof RejectedPlanError && error.option === "anyway" && !context.json)
      printPlan(context.terminal, shown(context, draft, { plan: error.plan }).plan);
    return failRejected(error);
  });
  let changed: Changed | undefined;
  const code = await change(context, { ...values, yes: true }, async (how) => {
    changed = await prepared.deploy(how);
    return shown(context, prepared, changed);
  });
  if (code !== 0 || changed === undefined) return code;
  const restart = await restartForFiles(draft, prepared.plan, changed);
  // With --json, the output stays one document.
  const terminal = context.json ? { ...context.terminal, out() {} } : context.terminal;
  const restartCode = restart ? await conclude({ ...context, terminal }, restart, values) : 0;
  if (restartCode === 0 && (values.wait || values.timeout))
    await requireNewFiles(draft, prepared.plan);
  return restartCode;
}
