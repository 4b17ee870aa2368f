/** `rimrock/compose`: does for a program what `rimrock apply` does with a Compose file. */

import type { Changed, Deployment } from "../../worker/protocol/services/answers.ts";
import { confirmOrFail, fail, failIfAborted, failOption } from "../../worker/sdk/operation.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import type { LocalContext } from "../publish/context.ts";
import type { ComposeOptions, ComposeResult } from "./options.ts";
import type { Plan } from "./plan.ts";
import { inComposeTerms } from "./plan-fields.ts";
import { prepare, preview, readProject, requireNewFiles, restartForFiles } from "./project.ts";

export type { ComposeOptions, ComposeResult } from "./options.ts";

/** Returns what `applyCompose` would change. It builds and stores nothing. */
export async function planCompose(
  operator: Operator,
  options: ComposeOptions,
): Promise<ComposeResult> {
  const { context, resultOf } = begin(operator, options);
  const { plan, deploy } = await preview(await readProject(context, options));
  return resultOf(plan, await deploy({ force: options.force, anyway: options.anyway }));
}

/**
 * Builds and uploads what the project needs, deploys it, and waits until the deployment has
 * succeeded or waits for its canaries to be promoted. If it fails, so does this call. Without
 * `confirm`, it rejects a change that would destroy volumes or leave their data behind. `signal`
 * ends the wait, but not a deployment that has begun.
 */
export async function applyCompose(
  operator: Operator,
  options: ComposeOptions,
): Promise<ComposeResult> {
  const { context, resultOf } = begin(operator, options);
  const draft = await readProject(context, options);
  const { plan, deploy } = await prepare(draft, (question, warnings) => {
    for (const warning of warnings) context.onWarning?.(warning);
    return confirmOrFail(context, question);
  });
  const changed = await deploy({ force: options.force, anyway: options.anyway });
  const deployment = await finished(context, changed);
  if (deployment?.state === "paused") return resultOf(plan, { ...changed, deployment });
  const restart = await restartForFiles(draft, plan, changed);
  const restarted = restart && (await finished(context, restart));
  await requireNewFiles(draft, plan);
  return resultOf(plan, { ...changed, deployment: restarted ?? deployment });
}

/** Collects the warnings, so that a caller without `onWarning` gets them too. */
function begin(
  operator: Operator,
  options: ComposeOptions,
): { readonly context: LocalContext; resultOf(plan: Plan, changed: Changed): ComposeResult } {
  if (!Array.isArray(options.files) || options.files.length === 0)
    failOption('files must be a list of paths, such as ["compose.yaml"]');
  const warnings = new Set<string>();
  const onWarning = (warning: string): void => {
    if (!warnings.has(warning)) options.onWarning?.(warning);
    warnings.add(warning);
  };
  return {
    context: { ...options, operator, environment: options.environment ?? process.env, onWarning },
    resultOf(plan, changed) {
      for (const { left_data = [] } of changed.plan.services)
        for (const { warning } of left_data) onWarning(`warning: ${warning}`);
      const shown = inComposeTerms(changed, plan);
      return { ...shown, project: plan.group.id, warnings: [...warnings] };
    },
  };
}

async function finished(
  { operator, signal }: LocalContext,
  { deployment }: Changed,
): Promise<Deployment | undefined> {
  if (deployment === undefined) return undefined;
  let last = deployment;
  for await (last of operator.services.follow(deployment.id, { signal }))
    if (last.state !== "running") break;
  if (last.state === "succeeded" || last.state === "paused") return last;
  failIfAborted(signal);
  const then = last.rolled_back_by ? `, and deployment ${last.rolled_back_by} rolls it back` : "";
  const outcome = last.state === "failed" ? "failed" : `was ${last.state}`;
  return fail(`deployment ${last.id} ${outcome}${then}${last.why ? `: ${last.why}` : ""}`);
}
