/** What the user should know about a project's data before it is applied. */

import { printable } from "../../worker/protocol/files/file-name.ts";
import type { Changed } from "../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { isWithin } from "../../worker/std/paths.ts";
import type { LocalContext } from "../publish/context.ts";
import { earlierProjects, withEarlierImages } from "./earlier-project.ts";
import { idOf } from "./model.ts";
import type { Plan } from "./plan.ts";
import { type Applying, roleOf } from "./steps.ts";

/** Reports them. `hasEarlier`: another project has data that this one may be meant to have. */
export async function planTakeovers(
  { context, options, report }: Applying,
  plan: Plan,
  checked: Changed,
): Promise<{ readonly pinned: Plan; readonly hasEarlier: boolean }> {
  for (const { id, name } of plan.facts.takeovers)
    context.onWarning?.(
      printable(`note: this takes over the volume ${id} of a deleted project as ${name}`),
    );
  const { warnings, takeovers } = await earlierProjects(context, plan, (id) => roleOf(checked, id));
  reportWarnings(context, warnings);
  const left = checked.plan.services.flatMap(({ left_data = [] }) => left_data);
  const advised = options.pull ? [] : [...takeovers, ...left.flatMap(({ renames }) => renames)];
  const pinned = await withEarlierImages(context, plan, advised, report);
  return { pinned, hasEarlier: warnings.length > 0 };
}

/** The project's earlier name may hold the ports and hostnames for which a plan is rejected. */
export async function failWithTakeovers(
  { context }: Applying,
  plan: Plan,
  cause: unknown,
): Promise<never> {
  if (SchedulerError.is(cause) && cause.status !== undefined && cause.status < 500) {
    const { warnings } = await earlierProjects(context, plan, () => undefined);
    reportWarnings(context, warnings);
  }
  throw cause;
}

function reportWarnings(context: LocalContext, warnings: readonly string[]): void {
  for (const text of warnings) {
    const lines = `warning: ${text}`.split("\n");
    context.onWarning?.(lines.map((it) => printable(it)).join("\n"));
  }
}

/** A plan names them all, and a deployment the services that get a new one. */
export function reportTies(
  { context }: Applying,
  { facts, services }: Plan,
  which: "all" | "new",
): void {
  const volumesOf = (app?: Plan["group"]["apps"][number]): string[] =>
    app?.container?.volumes?.flatMap((it) => it.shared?.name ?? []) ?? [];
  for (const [name, { definition, ties }] of services) {
    const before = volumesOf(facts.stored.get(name));
    const isNews = which === "all" || volumesOf(definition).some((it) => !before.includes(it));
    if (ties.length === 0 || !isNews) continue;
    const heading = `note: ${definition.id} stays on one machine, which keeps:`;
    const lines = [heading, ...ties.map((it) => `  ${it}`)];
    context.onWarning?.(lines.map((it) => printable(it)).join("\n"));
  }
}

/** A `VOLUME` that the image declares is meant for data, so nobody expects it to be refreshed. */
export function reportUnrefreshed({ context }: Applying, { facts }: Plan): void {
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
    context.onWarning?.(lines.map((it) => printable(it)).join("\n"));
  }
}
