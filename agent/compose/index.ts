/** `rimrock/compose`: does for a program what `rimrock apply` does with a Compose file. */

import { printable } from "../../worker/protocol/files/file-name.ts";
import type { Changed, Deployment } from "../../worker/protocol/services/answers.ts";
import { confirmOrFail, fail, failIfAborted, failOption } from "../../worker/sdk/operation.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import type { LocalContext } from "../publish/context.ts";
import type { ComposeOptions, ComposeResult } from "./options.ts";
import type { Plan } from "./plan.ts";
import { inComposeTerms } from "./plan-fields.ts";
import { prepare, preview, readProject, requireNewFiles, restartForFiles } from "./project.ts";

export type { ComposeOptions, ComposeResult } from "./options.ts";

const OPTIONS: { readonly [Name in keyof ComposeOptions]-?: true } = {
  ...{ files: true, services: true, pull: true, registry: true, force: true, anyway: true },
  ...{ environment: true, signal: true, confirm: true },
  ...{ onProgress: true, onWarning: true, onOutput: true },
};

/** Returns what `applyCompose` would change. It builds and stores nothing. */
export async function planCompose(
  operator: Operator,
  options: ComposeOptions,
): Promise<ComposeResult> {
  const context = contextOf(operator, options);
  const { plan, deploy } = await preview(await readProject(context, options));
  const changed = await deploy({ force: options.force, anyway: options.anyway });
  reportWarnings(context, changed);
  return resultOf(plan, changed);
}

/**
 * Builds and uploads what the project needs, deploys it, and waits until the deployment has
 * succeeded or waits for its canaries to be promoted. If it fails, so does this call. Without
 * `confirm`, it rejects a change that would destroy volumes or leave their data behind. `signal`
 * takes effect between these steps, and does not stop a deployment that has begun.
 */
export async function applyCompose(
  operator: Operator,
  options: ComposeOptions,
): Promise<ComposeResult> {
  const context = contextOf(operator, options);
  const draft = await readProject(context, options);
  const { plan, deploy } = await prepare(draft, (question, warnings) => {
    for (const warning of warnings) context.onWarning?.(warning);
    return confirmOrFail(context, question);
  });
  const changed = await deploy({ force: options.force, anyway: options.anyway });
  reportWarnings(context, changed);
  const deployment = await finished(context, changed);
  if (deployment?.state === "paused") return resultOf(plan, { ...changed, deployment });
  const restart = await restartForFiles(draft, plan, changed);
  const restarted = restart && (await finished(context, restart));
  await requireNewFiles(draft, plan);
  return resultOf(plan, { ...changed, deployment: restarted ?? deployment });
}

function contextOf(operator: Operator, options: ComposeOptions): LocalContext {
  if (!Array.isArray(options.files) || options.files.length === 0)
    failOption('files must be a list of paths, such as ["compose.yaml"]');
  // A caller who passes `dryRun` must not deploy.
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(OPTIONS, name));
  if (unknown)
    failOption(
      `there is no option '${unknown}'; the options are ${Object.keys(OPTIONS).join(", ")}`,
    );
  // A warning about data must not go unseen, so it needs no callback.
  const { environment = process.env, onWarning = console.warn } = options;
  const warned = new Set<string>();
  const warnOnce = (warning: string): void => {
    if (!warned.has(warning)) onWarning(warning);
    warned.add(warning);
  };
  return { ...options, operator, environment, onWarning: warnOnce };
}

function reportWarnings({ onWarning }: LocalContext, { plan }: Changed): void {
  for (const { id, warnings = [], left_data = [] } of plan.services)
    for (const text of warnings) {
      const isAsked = left_data.some(({ warning }) => warning === text);
      onWarning?.(printable(isAsked ? `warning: ${text}` : `warning: ${id}: ${text}`));
    }
}

function resultOf(plan: Plan, changed: Changed): ComposeResult {
  return { ...inComposeTerms(changed, plan), project: plan.group.id };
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
