/** The steps of applying a project that build, upload and send it. `project.ts` has their order. */

import type { Changed, ChangeParameters } from "../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { fail } from "../../worker/sdk/operation.ts";
import { type PublishOptions, publishImage, requireStore } from "../publish/build/publish.ts";
import { Uploader } from "../publish/build/upload.ts";
import type { LocalContext } from "../publish/context.ts";
import { joinedJson, resolveDefinitions } from "../publish/definitions.ts";
import { factsOf } from "./images.ts";
import { type ChosenImage, idOf, type ProjectReport } from "./model.ts";
import type { ProjectOptions } from "./options.ts";
import type { Plan, Results } from "./plan.ts";

export interface Applying {
  readonly context: LocalContext;
  readonly options: ProjectOptions;
  /** The files' names, for messages. */
  readonly source: string;
  readonly report: ProjectReport;
}

export const CHECK = { plan: true, isCheck: true } as const;

export type Deploy = (how: ChangeParameters) => Promise<Changed>;

/**
 * Reads `files`. Without `how.plan`, it also builds the images that the group still lacks. A check
 * is a plan that the user does not see, so it has no warnings.
 */
export async function resolve(
  { context, options, source }: Applying,
  plan: Plan,
  { isCheck, ...how }: PublishOptions & { readonly isCheck?: boolean },
): Promise<Deploy> {
  const { facts, group } = plan;
  const environment = { ...context.environment };
  // Docker reads a build's secret from its own environment, which lacks `.env`.
  for (const { environment: name } of Object.values(facts.project.secrets))
    if (name) environment[name] = facts.variable(name);
  const resolved = await resolveDefinitions(
    isCheck ? { operator: context.operator, environment } : { ...context, environment },
    [{ source, value: group, folder: facts.folder }],
    { ...how, registry: options.registry, kind: "service" },
  );
  const leave = facts.kept.length > 0 ? facts.kept.map(({ id }) => id) : undefined;
  return (parameters) =>
    context.operator.services
      .deploy(joinedJson(resolved), { ...parameters, leave })
      .catch((error: unknown) => explainRejection(error, source, plan));
}

export async function publishImages(
  applying: Applying,
  plan: Plan,
  checked: Changed,
): Promise<Results> {
  const { context, options } = applying;
  const images = new Map<string, ChosenImage>();
  const onBuilt: PublishOptions["onBuilt"] = (id, reference, { settings }) => {
    const name = plan.builds.find((it) => id === `${plan.group.id}/${idOf(it)}`);
    if (name) images.set(name, { reference, facts: factsOf("", settings) });
  };
  await resolve(applying, plan, { plan: false, onBuilt });
  for (const [name, local] of plan.imageUploads) {
    const role = roleOf(checked, idOf(name));
    if (!options.registry) await requireStore(context, role, `the image of ${name}`);
    const uploader = new Uploader(context, role);
    const reference = await publishImage(context, local, {
      name,
      uploader,
      registry: options.registry,
    });
    images.set(name, { reference, facts: plan.facts.images.get(name)?.facts });
  }
  return { images };
}

/** Whether the plan restarts a service, by its name. */
export async function restarting(
  applying: Applying,
  plan: Plan,
): Promise<(name: string) => boolean> {
  const checked = await (await resolve(applying, plan, CHECK))({ plan: true });
  const ids = checked.plan.services.flatMap(({ id, action }) => (action === "restart" ? id : []));
  return (name) => ids.includes(`${plan.group.id}/${idOf(name)}`);
}

/** A program that still writes to them, such as a local database, would lose its latest data. */
export function requireUnchangedFiles({ services }: Plan): void {
  // Reading throws a `ChangedFileError`.
  for (const { archives } of services.values())
    for (const archive of archives) for (const _ of archive.read());
}

export async function uploadFiles(
  { context }: Applying,
  plan: Plan,
  checked: Changed,
): Promise<void> {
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

export async function takeOver(
  { context }: Applying,
  { facts, group }: Plan,
  checked: Changed,
): Promise<void> {
  for (const rename of facts.takeovers) {
    const { renameVolume } = await import("../../worker/sdk/volume-operations/rename.ts");
    const user = group.apps.find((app) =>
      app.container?.volumes?.some((it) => it.shared?.name === rename.name),
    );
    await renameVolume(context.operator, { ...rename, role: user && roleOf(checked, user.id) });
  }
}

/** Only the cluster knows a service's default role. */
export function roleOf({ plan }: Changed, id: string): string | undefined {
  return plan.services.find((it) => it.id.endsWith(`/${id}`))?.role;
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
