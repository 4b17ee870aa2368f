/** Applies a Compose project. Nothing is built or stored until the cluster accepts its plan. */

import { stringify } from "yaml";
import { hasOldFiles } from "../../../../worker/protocol/project-files.ts";
import type { Changed } from "../../../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { type PublishOptions, publishImage, requireStore } from "../../toolkit/build/publish.ts";
import { Uploader } from "../../toolkit/build/upload.ts";
import { canAsk, confirmOrFail } from "../../toolkit/change.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { joinedJson, resolveDefinitions } from "../../toolkit/definitions/definition-file.ts";
import { counted, printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { change, confirmDeletion, judgePlan } from "../service/changes.ts";
import { printPlan } from "../service/plan-text.ts";
import { conclude } from "../service/wait.ts";
import { earlierProjects, withEarlierImages } from "./earlier-project.ts";
import { gather } from "./gather.ts";
import { factsOf } from "./images.ts";
import { ChangedFileError } from "./local-folder.ts";
import { type ChosenImage, idOf, type ProjectReport } from "./model.ts";
import { fillIn, type Plan, planOf, type Results } from "./plan.ts";
import { inComposeTerms } from "./plan-fields.ts";
import { readCompose } from "./read.ts";
import { rescueUnkept, warnOfUnknown } from "./rescue.ts";
import { secretVersionsOf } from "./secrets.ts";
import { printFileChanges, withoutSeeds } from "./sent-files.ts";

type Values = Parameters<typeof change>[1] & {
  print: boolean;
  pull: boolean;
  service: readonly string[];
  registry: string | undefined;
};
type Deploy = Parameters<typeof change>[2];

interface Applying {
  readonly context: CommandContext;
  readonly values: Values;
  /** The files' names, for messages. */
  readonly source: string;
  readonly report: ProjectReport;
}

export async function applyCompose(
  paths: readonly string[],
  context: CommandContext,
  values: Values,
): Promise<number> {
  const source = paths.join(", ");
  const report = reportTo(context, source);
  try {
    const files = readCompose(context, { paths, services: values.service }, report);
    const facts = await gather(context, files, { ...report, ...values });
    warnOfUnknown(facts, report);
    const plan = planOf(facts, report);
    if (values.print) return printGroup(context, plan);
    return await (values.plan ? preview : carryOut)({ context, values, source, report }, plan);
  } catch (cause) {
    if (!(cause instanceof ChangedFileError)) throw cause;
    const advice = "stop what writes to it, or list it in x-rimrock.exclude";
    return fail(`${cause.message} changed while it was read, so nothing was changed; ${advice}`);
  }
}

function printGroup(context: CommandContext, { group }: Plan): number {
  if (context.json) return printJson(context, group);
  context.terminal.out(stringify(group, { aliasDuplicateObjects: false }));
  return 0;
}

async function preview(applying: Applying, plan: Plan): Promise<number> {
  const { context, values } = applying;
  const check = await resolve(applying, plan, { plan: true });
  printTies(applying, plan);
  printFileChanges(context, plan.facts);
  return await change(context, values, async (how) => {
    const checked = await check(how).catch((cause) => failWithTakeovers(applying, plan, cause));
    const { pinned } = await planTakeovers(applying, plan, checked);
    return pinned === plan ? checked : (await resolve(applying, pinned, { plan: true }))(how);
  });
}

async function carryOut(applying: Applying, draft: Plan): Promise<number> {
  const { context, values, report } = applying;
  const check = await resolve(applying, draft, { plan: true });
  const checked = await check({ plan: true }).catch((cause) =>
    failWithTakeovers(applying, draft, cause),
  );
  const isUnfit = !values.anyway && checked.plan.services.some((it) => it.misfit?.impossible);
  if (isUnfit && !context.json) printPlan(context.terminal, checked.plan);
  // Without the images, this plan cannot tell whether a deployment in progress is in the way.
  judgePlan(checked.plan, { ...values, force: true });
  const hasUnsent = printFileChanges(context, draft.facts);
  const { pinned, hasEarlier } = await planTakeovers(applying, draft, checked);
  if (!values.yes && canAsk(context)) {
    const left = checked.plan.services
      .flatMap(({ left_data = [] }) => left_data)
      .filter(({ renames }) => !draft.facts.takeovers.some((it) => it.name === renames[0]?.name));
    for (const { warning } of left) warn(context, printable(`warning: ${warning}`));
    if (hasEarlier || left.length > 0)
      await confirmOrFail(context, "Start with empty volumes, and leave the earlier data behind?");
    if (hasUnsent) await confirmOrFail(context, "Apply without the files that are not sent?");
    await confirmDeletion(context, checked, { ...values, force: true });
  }
  let plan = fillIn(pinned, await publishImages(applying, pinned, checked), report);
  plan = fillIn(plan, await rescueUnkept(context, plan, report), report);
  const mounts = await withoutSeeds(plan.facts, () => restarting(applying, plan));
  if (mounts) plan = fillIn(plan, { mounts }, report);
  requireUnchangedFiles(plan);
  await uploadFiles(applying, plan, checked);
  let deploy = await resolve(applying, plan, { plan: false });
  await takeOver(applying, plan, checked);
  // Jobs and other services get a stored value at their next start, so a deployment must follow it.
  if (plan.secrets.size > 0) {
    judgePlan((await deploy({ plan: true })).plan, values);
    for (const [name, value] of plan.secrets)
      await context.operator.secrets.set(name, { value, if_changed: true, keep_old: true });
    plan = fillIn(plan, { secretVersions: await secretVersionsOf(context, plan.secrets) }, report);
    deploy = await resolve(applying, plan, { plan: false });
  }
  printTies(applying, plan);
  printUnrefreshed(applying, plan);
  const restarted = new Set<string>();
  const code = await change(context, { ...values, yes: true }, async (how) => {
    const changed = await deploy(how);
    for (const { id, action } of changed.plan.services)
      if (action === "create" || action === "restart") restarted.add(id);
    return changed;
  });
  return code === 0 ? await updateOldFiles(applying, plan, restarted) : code;
}

/** Reads `files`. Without `options.plan`, it also builds the images that the group still lacks. */
async function resolve(
  { context, values, source }: Applying,
  plan: Plan,
  options: PublishOptions,
): Promise<Deploy> {
  const { facts, group } = plan;
  const environment = { ...context.environment };
  // Docker reads a build's secret from its own environment, which lacks `.env`.
  for (const { environment: name } of Object.values(facts.project.secrets))
    if (name) environment[name] = facts.variable(name);
  const quiet = { ...context, terminal: { ...context.terminal, err: () => {} } };
  const resolved = await resolveDefinitions(
    { ...(options.plan === values.plan ? context : quiet), environment },
    [{ source, value: group, folder: facts.folder }],
    { ...options, registry: values.registry, kind: "service" },
  );
  const leave = facts.kept.length > 0 ? facts.kept.map(({ id }) => id) : undefined;
  return (how) =>
    context.operator.services
      .deploy(joinedJson(resolved), { ...how, leave })
      .then((changed) => (context.json ? changed : inComposeTerms(changed, plan)))
      .catch((error: unknown) => explainRejection(error, source, plan));
}

async function publishImages(applying: Applying, plan: Plan, checked: Changed): Promise<Results> {
  const { context, values } = applying;
  const images = new Map<string, ChosenImage>();
  const onBuilt: PublishOptions["onBuilt"] = (id, reference, { settings }) => {
    const name = plan.builds.find((it) => id === `${plan.group.id}/${idOf(it)}`);
    if (name) images.set(name, { reference, facts: factsOf("", settings) });
  };
  await resolve(applying, plan, { plan: false, onBuilt });
  for (const [name, local] of plan.imageUploads) {
    const role = roleOf(checked, idOf(name));
    if (!values.registry) await requireStore(context, role, `the image of ${name}`);
    const uploader = new Uploader(context, role);
    const reference = await publishImage(context, local, { ...values, name, uploader });
    images.set(name, { reference, facts: plan.facts.images.get(name)?.facts });
  }
  return { images };
}

/** Whether the plan restarts a service, by its name. */
async function restarting(applying: Applying, plan: Plan): Promise<(name: string) => boolean> {
  const checked = await (await resolve(applying, plan, { plan: true }))({ plan: true });
  const ids = checked.plan.services.flatMap(({ id, action }) => (action === "restart" ? id : []));
  return (name) => ids.includes(`${plan.group.id}/${idOf(name)}`);
}

/** A program that still writes to them, such as a local database, would lose its latest data. */
function requireUnchangedFiles({ services }: Plan): void {
  // Reading throws a `ChangedFileError`.
  for (const { archives } of services.values())
    for (const archive of archives) for (const _ of archive.read());
}

async function uploadFiles({ context }: Applying, plan: Plan, checked: Changed): Promise<void> {
  for (const { definition, uploads } of plan.fileUploads) {
    const [role, name] = [roleOf(checked, definition.id), `the files of ${definition.id}`];
    await requireStore(context, role, name);
    const uploader = new Uploader(context, role);
    for (const archive of uploads)
      for (const blob of await uploader.missing([archive.digest]))
        await uploader.upload([blob, { ...archive, name }]);
    if (uploader.hasUploaded) await uploader.prune();
  }
}

/** Prints them. `hasEarlier`: another project has data that this one may be meant to have. */
async function planTakeovers(
  { context, values, report }: Applying,
  plan: Plan,
  checked: Changed,
): Promise<{ readonly pinned: Plan; readonly hasEarlier: boolean }> {
  for (const { id, name } of plan.facts.takeovers)
    warn(
      context,
      printable(`note: this takes over the volume ${id} of a deleted project as ${name}`),
    );
  const { warnings, takeovers } = await earlierProjects(context, plan, (id) => roleOf(checked, id));
  printWarnings(context, warnings);
  const left = checked.plan.services.flatMap(({ left_data = [] }) => left_data);
  const advised = values.pull ? [] : [...takeovers, ...left.flatMap(({ renames }) => renames)];
  const pinned = await withEarlierImages(context, plan, advised, report);
  return { pinned, hasEarlier: warnings.length > 0 };
}

/** The project's earlier name may hold the ports and hostnames for which a plan is rejected. */
async function failWithTakeovers(
  { context }: Applying,
  plan: Plan,
  cause: unknown,
): Promise<never> {
  if (SchedulerError.is(cause) && cause.status !== undefined && cause.status < 500) {
    const { warnings } = await earlierProjects(context, plan, () => undefined);
    printWarnings(context, warnings);
  }
  throw cause;
}

function printWarnings(context: CommandContext, warnings: readonly string[]): void {
  for (const text of warnings) {
    const lines = `warning: ${text}`.split("\n");
    warn(context, lines.map((it) => printable(it)).join("\n"));
  }
}

async function takeOver(
  { context }: Applying,
  { facts, group }: Plan,
  checked: Changed,
): Promise<void> {
  for (const rename of facts.takeovers) {
    const { renameVolume } = await import("../../../../worker/sdk/volume-operations/rename.ts");
    const user = group.apps.find((app) =>
      app.container?.volumes?.some((it) => it.shared?.name === rename.name),
    );
    await renameVolume(context.operator, { ...rename, role: user && roleOf(checked, user.id) });
  }
}

/** Only the cluster knows a service's default role. */
function roleOf({ plan }: Changed, id: string): string | undefined {
  return plan.services.find((it) => it.id.endsWith(`/${id}`))?.role;
}

/** A plan names them all, and a deployment the services that get a new one. */
function printTies({ context, values }: Applying, { facts, services }: Plan): void {
  const volumesOf = (app?: Plan["group"]["apps"][number]): string[] =>
    app?.container?.volumes?.flatMap((it) => it.shared?.name ?? []) ?? [];
  for (const [name, { definition, ties }] of services) {
    const before = volumesOf(facts.stored.get(name));
    const isNews = values.plan || volumesOf(definition).some((it) => !before.includes(it));
    if (ties.length === 0 || !isNews) continue;
    const heading = `note: ${definition.id} stays on one machine, which keeps:`;
    const lines = [heading, ...ties.map((it) => `  ${it}`)];
    warn(context, lines.map((it) => printable(it)).join("\n"));
  }
}

/** A `VOLUME` that the image declares is meant for data, so nobody expects it to be refreshed. */
function printUnrefreshed({ context }: Applying, { facts }: Plan): void {
  for (const [name, { container }] of facts.stored) {
    const [service, image] = [facts.project.services[name], facts.images.get(name)];
    if (!service || !image || image.reference === container?.docker?.image) continue;
    const exempt = [...service["x-rimrock"].ephemeral, ...(image.facts?.volumes ?? [])];
    const paths = service.volumes
      .flatMap(({ type, source, target }) => (type === "volume" && !source ? target : []))
      .filter((path) => !exempt.some((it) => isWithin(path, it)))
      .filter((path) => container?.volumes?.some((it) => it.shared && it.containerPath === path));
    if (paths.length === 0) continue;
    const lines = [
      `note: ${idOf(name)} has a new image, but its anonymous volumes keep their old content: ${paths.join(", ")}`,
      "  If they hold no data that you need, add this to the service, and apply again:",
      `  x-rimrock: {ephemeral: [${[...service["x-rimrock"].ephemeral, ...paths].join(", ")}]}`,
    ];
    warn(context, lines.map((it) => printable(it)).join("\n"));
  }
}

/**
 * Agents merge files only when a container starts. A conflict that the user has resolved in the
 * container changes no definition, so the service needs a restart of its own.
 */
async function updateOldFiles(
  { context, values }: Applying,
  { group, services }: Plan,
  restarted: ReadonlySet<string>,
): Promise<number> {
  const { wait, timeout } = values;
  const synced = [...services.values()]
    .filter(({ definition }) => definition.container?.volumes?.some((it) => it.shared?.archive))
    .map(({ definition }) => `${group.id}/${definition.id}`);
  const outdated = async (ids: readonly string[]): Promise<string[]> =>
    (await Promise.all(ids.map((id) => context.operator.services.get(id))))
      .filter((it) => !it.deployment && hasOldFiles(it))
      .map(({ id }) => id);
  const left = await outdated(synced.filter((id) => !restarted.has(id)));
  if (left.length > 0) {
    warn(context, `note: restarting ${left.join(", ")} to update the files that had a conflict`);
    // With --json, the output stays one document.
    const shown = context.json
      ? { ...context, terminal: { ...context.terminal, out() {} } }
      : context;
    const code = await conclude(shown, await context.operator.services.restart(left), values);
    if (code !== 0) return code;
  }
  // A conflict stops no service, but a script must not take the update for done.
  const [id] = wait || timeout ? await outdated(synced) : [];
  return id ? fail(`${id} runs with its old files; see: rimrock service show ${id}`) : 0;
}

function reportTo(context: CommandContext, source: string): ProjectReport {
  const [warned, rejected] = [new Set<string>(), new Set<string>()];
  return {
    warn(key, message) {
      const line = printable(`warning: ${key}: ${message}`);
      if (!warned.has(line)) warn(context, line);
      warned.add(line);
    },
    reject: (key, message) => void rejected.add(printable(`error: ${key}: ${message}`)),
    failIfRejected() {
      if (rejected.size === 0) return;
      for (const line of rejected) warn(context, line);
      fail(`${source} has ${counted(rejected.size, "error")}; nothing was changed`);
    },
  };
}

/** Adds what a rejection means for a Compose file. */
function explainRejection(error: unknown, source: string, { facts, services }: Plan): never {
  if (!SchedulerError.is(error)) throw error;
  const { serverCode: code, serverMessage: text = "" } = error;
  if (code === "INVALID_DEFINITION") {
    // A field's path has the service's index in the group.
    const named = [...services.keys()].reduce(
      (it, name, at) =>
        it
          .replaceAll(`apps[${at}].`, `apps[${at}]`)
          .replaceAll(`apps[${at}]`, () => `service ${name}: `),
      text,
    );
    fail(`${source}: ${named} (--print shows the converted services)`);
  }
  if (code === "ROLE_DENIED" && !facts.project["x-rimrock"].role)
    fail(`${text} Name a role of your token, other than *, with x-rimrock: {role: NAME}.`);
  if (code === "NESTED_VOLUME")
    fail(
      `${text} An image's VOLUME counts too, as --print shows. Mount one named volume there, and put the inner files into the image.`,
    );
  throw error;
}
