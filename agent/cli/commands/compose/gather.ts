/** Collects what the conversion needs from the cluster, the registries and this computer. */

import type { App } from "../../../../worker/protocol/services/app.ts";
import { isPod } from "../../../../worker/protocol/services/run-spec.ts";
import { agentPlatforms } from "../../toolkit/build/publish.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { chooseImages } from "./images.ts";
import { type ComposeFiles, type Facts, idOf, type Report } from "./model.ts";
import { projectMounts } from "./project-tree.ts";
import { planSecrets, secretsOf } from "./secrets.ts";

/** Without agents. */
const DEFAULT_PLATFORM = "linux/amd64";

/** With `print`, it assumes an empty cluster. */
export async function gather(
  context: CommandContext,
  files: ComposeFiles,
  { print, pull, ...report }: Report & { readonly print: boolean; readonly pull: boolean },
): Promise<Facts> {
  const { project, selected, isLeftAlone } = files;
  const group = `/${idOf(project.name)}`;
  const secrets = secretsOf(files, report);
  const [volumes, apps, [platform = DEFAULT_PLATFORM]] = print
    ? [new Set<string>(), [], []]
    : await Promise.all([
        volumesOf(context, group),
        appsOf(context, group),
        agentPlatforms(context),
      ]);
  const stored = new Map(
    selected.flatMap((name) =>
      apps.flatMap((app) => (app.id === `${group}/${idOf(name)}` ? [[name, app] as const] : [])),
    ),
  );
  const kept = apps.filter(({ id }) => isLeftAlone(id.slice(group.length + 1)));
  const known = { ...files, ...report, volumes, stored, kept };
  const secretVersions = print
    ? new Map([...secrets.keys()].map((name) => [name, 1]))
    : await planSecrets(context, { ...known, secrets });
  const images = await chooseImages(selected, { ...known, context, platform, pulls: pull });
  const mounts = projectMounts(selected, known);
  const rescues = new Map();
  return { ...files, volumes, stored, kept, secrets, secretVersions, images, mounts, rescues };
}

async function volumesOf({ operator }: CommandContext, group: string): Promise<Set<string>> {
  const { volumes } = await operator.volumes.list({ service: group, limit: 1_000 });
  return new Set(volumes.flatMap(({ service, path }) => (service === group ? path : [])));
}

/** The group's own services. Those with a dot in their name are steps that the cluster adds. */
async function appsOf({ operator }: CommandContext, group: string): Promise<readonly App[]> {
  const { services } = await operator.services.list({ group, limit: 1_000 });
  const own = services.filter(({ id }) => /^\/[^/.]+$/.test(id.slice(group.length)));
  const specs = await Promise.all(own.map(({ id }) => operator.services.definition(id)));
  return specs.flatMap((spec) => (isPod(spec) ? [] : spec));
}
