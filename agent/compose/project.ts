/** Applies a Compose project. Nothing is built or stored until the cluster accepts its plan. */

import { printable } from "../../worker/protocol/files/file-name.ts";
import { hasOldFiles } from "../../worker/protocol/files/project-files.ts";
import type { Changed } from "../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { fail, failIfAborted, type OperationQuestion } from "../../worker/sdk/operation.ts";
import { deletionQuestion, requireAccepted } from "../../worker/sdk/service-plan.ts";
import { formatCount } from "../../worker/std/readable.ts";
import type { LocalContext } from "../publish/context.ts";
import { gather } from "./gather.ts";
import type { ProjectReport } from "./model.ts";
import { failWithTakeovers, planTakeovers, reportTies, reportUnrefreshed } from "./notes.ts";
import type { ProjectOptions } from "./options.ts";
import { fillIn, type Plan, planOf } from "./plan.ts";
import { readCompose } from "./read.ts";
import { rescueUnkept, warnOfUnknown } from "./rescue.ts";
import { secretVersionsOf } from "./secrets.ts";
import { reportFileChanges, withoutSeeds } from "./sent-files.ts";
import {
  type Applying,
  CHECK,
  type Deploy,
  publishImages,
  requireUnchangedFiles,
  resolve,
  restarting,
  takeOver,
  uploadFiles,
} from "./steps.ts";

/** A project that has been read and converted. */
export interface Draft extends Applying {
  readonly plan: Plan;
}

/** A project whose definitions are ready to be sent. */
export interface Prepared {
  readonly plan: Plan;
  readonly deploy: Deploy;
}

/** Throws unless the user agrees. `warnings`: what a user who is asked has to read first. */
export type Ask = (question: OperationQuestion, warnings: readonly string[]) => Promise<void>;

/** The file has mistakes, or needs something that Rimrock does not support. */
export class InvalidProjectError extends SchedulerError {
  readonly summary: string;
  /** Each starts with its key in the file. */
  readonly problems: readonly string[];

  constructor(source: string, problems: readonly string[]) {
    const summary = `${source} has ${formatCount(problems.length, "error")}; nothing was changed`;
    super("REFUSED", [summary, ...problems].join("\n"));
    this.summary = summary;
    this.problems = problems;
  }
}

/** With `print`, it does not ask the cluster, and assumes an empty one. */
export async function readProject(
  context: LocalContext,
  options: ProjectOptions & { readonly print?: boolean },
): Promise<Draft> {
  const { files: paths, services = [], print = false, pull = false } = options;
  const source = paths.join(", ");
  const report = reportTo(context, source);
  const files = readCompose(context, { paths, services }, report);
  const facts = await gather(context, files, { ...report, print, pull });
  warnOfUnknown(facts, report);
  return { context, options, source, report, plan: planOf(facts, report) };
}

/** Builds and stores nothing, so `deploy` is only good for a plan. */
export async function preview(draft: Draft): Promise<Prepared> {
  const { context, plan } = draft;
  const check = await resolve(draft, plan, { plan: true });
  reportTies(draft, plan, "all");
  reportFileChanges(context, plan.facts);
  const deploy: Deploy = async (parameters) => {
    const how = { ...parameters, plan: true };
    const checked = await check(how).catch((cause) => failWithTakeovers(draft, plan, cause));
    const { pinned } = await planTakeovers(draft, plan, checked);
    return pinned === plan ? checked : (await resolve(draft, pinned, { plan: true }))(how);
  };
  return { plan, deploy };
}

/** Checks the plan with the cluster, asks about data, and stores images, files and secrets. */
export async function prepare(draft: Draft, ask: Ask): Promise<Prepared> {
  const { context, options, report } = draft;
  const check = await resolve(draft, draft.plan, CHECK);
  const checked = await check({ plan: true }).catch((cause) =>
    failWithTakeovers(draft, draft.plan, cause),
  );
  // Without the images, this plan cannot tell whether a deployment in progress is in the way.
  requireAccepted(checked.plan, { ...options, force: true });
  const hasUnsent = reportFileChanges(context, draft.plan.facts);
  const { pinned, hasEarlier } = await planTakeovers(draft, draft.plan, checked);
  await askAboutData(ask, { plan: draft.plan, checked, hasEarlier, hasUnsent });
  failIfAborted(context.signal);
  let plan = fillIn(pinned, await publishImages(draft, pinned, checked), report);
  plan = fillIn(plan, await rescueUnkept(context, plan, report), report);
  const mounts = await withoutSeeds(plan.facts, () => restarting(draft, plan));
  if (mounts) plan = fillIn(plan, { mounts }, report);
  requireUnchangedFiles(plan);
  await uploadFiles(draft, plan, checked);
  let deploy = await resolve(draft, plan, { plan: false });
  // The steps from here on change the cluster, and a deployment must follow them.
  failIfAborted(context.signal);
  await takeOver(draft, plan, checked);
  // Jobs and other services get a stored value at their next start.
  if (plan.secrets.size > 0) {
    requireAccepted((await deploy({ plan: true })).plan, options);
    for (const [name, value] of plan.secrets) {
      const secret = { value, if_changed: true, keep_old: true };
      // Planning has refused a changed password of backups.
      await context.operator.secrets.set(name, secret, { force: true });
    }
    plan = fillIn(plan, { secretVersions: await secretVersionsOf(context, plan.secrets) }, report);
    deploy = await resolve(draft, plan, { plan: false });
  }
  reportTies(draft, plan, "new");
  reportUnrefreshed(draft, plan);
  return { plan, deploy };
}

interface Findings {
  readonly plan: Plan;
  readonly checked: Changed;
  readonly hasEarlier: boolean;
  readonly hasUnsent: boolean;
}

async function askAboutData(ask: Ask, findings: Findings): Promise<void> {
  const { plan, checked, hasEarlier, hasUnsent } = findings;
  const left = checked.plan.services
    .flatMap(({ left_data = [] }) => left_data)
    .filter(({ renames }) => !plan.facts.takeovers.some((it) => it.name === renames[0]?.name))
    .map(({ warning }) => printable(`warning: ${warning}`));
  if (hasEarlier || left.length > 0) {
    const text = "Start with empty volumes, and leave the earlier data behind?";
    const risk = "services would start with empty volumes; take the earlier data over";
    await ask({ text, affectsOthers: false, risk }, left);
  }
  if (hasUnsent)
    await ask({ text: "Apply without the files that are not sent?", affectsOthers: false }, []);
  const deletion = deletionQuestion(checked.plan);
  if (deletion) await ask(deletion, []);
}

/**
 * Agents merge files only when a container starts. A conflict that the user has resolved in the
 * container changes no definition, so the service needs a restart of its own, which this begins.
 */
export async function restartForFiles(
  { context }: Applying,
  plan: Plan,
  changed: Changed,
): Promise<Changed | undefined> {
  const restarted = changed.plan.services.flatMap(({ id, action }) =>
    action === "create" || action === "restart" ? id : [],
  );
  const left = await withOldFiles(context, plan, restarted);
  if (left.length === 0) return undefined;
  context.onWarning?.(
    `note: restarting ${left.join(", ")} to update the files that had a conflict`,
  );
  return await context.operator.services.restart(left);
}

/** A conflict stops no service, but a caller who waits must not take the update for done. */
export async function requireNewFiles({ context }: Applying, plan: Plan): Promise<void> {
  const [id] = await withOldFiles(context, plan, []);
  if (id) fail(`${id} runs with its old files; see: rimrock service show ${id}`);
}

async function withOldFiles(
  { operator }: LocalContext,
  { group, services }: Plan,
  except: readonly string[],
): Promise<readonly string[]> {
  const synced = [...services.values()]
    .filter(({ definition }) => definition.container?.volumes?.some((it) => it.shared?.archive))
    .map(({ definition }) => `${group.id}/${definition.id}`)
    .filter((id) => !except.includes(id));
  const read = await Promise.all(synced.map((id) => operator.services.get(id)));
  return read.filter((it) => !it.deployment && hasOldFiles(it)).map(({ id }) => id);
}

function reportTo(context: LocalContext, source: string): ProjectReport {
  const [warned, rejected] = [new Set<string>(), new Set<string>()];
  return {
    warn(key, message) {
      const line = printable(`warning: ${key}: ${message}`);
      if (!warned.has(line)) context.onWarning?.(line);
      warned.add(line);
    },
    reject: (key, message) => void rejected.add(printable(`${key}: ${message}`)),
    failIfRejected() {
      if (rejected.size > 0) throw new InvalidProjectError(source, [...rejected]);
    },
  };
}
