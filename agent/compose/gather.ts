/** Collects what the conversion needs from the cluster, the registries and this computer. */

import type { App } from "../../worker/protocol/services/app.ts";
import { isPod } from "../../worker/protocol/services/run-spec.ts";
import type { Volume } from "../../worker/protocol/services/volumes.ts";
import { allPages } from "../../worker/sdk/pages.ts";
import { agentPlatforms } from "../publish/build/publish.ts";
import type { LocalContext } from "../publish/context.ts";
import { settleBinds } from "./bind-sources.ts";
import { gpuAgentsOf } from "./gpu-shares.ts";
import { chooseImages } from "./images.ts";
import { type ComposeFiles, type Facts, idOf, type Report } from "./model.ts";
import { nameVolumes } from "./named-volumes.ts";
import { projectMounts, volumeNameOf } from "./project-tree.ts";
import { planSecrets, secretsOf } from "./secrets.ts";
import { withFiles } from "./sent-files.ts";

/** Without agents. */
export const DEFAULT_PLATFORM = "linux/amd64";

/** With `print`, it assumes an empty cluster. */
export async function gather(
  context: LocalContext,
  given: ComposeFiles,
  { print, pull, ...report }: Report & { readonly print: boolean; readonly pull: boolean },
): Promise<Facts> {
  const { project, selected, isLeftAlone } = given;
  const group = `/${idOf(project.name)}`;
  const secrets = secretsOf(given, report);
  const [all, apps, [platform = DEFAULT_PLATFORM]] = print
    ? [[], [], []]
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
  const volumes = new Set(all.map(({ path }) => path));
  const own = all.filter(({ state }) => state !== "detached");
  let listed: Promise<readonly Volume[]> | undefined;
  const others = async () => {
    listed ??= print ? undefined : sharedVolumesIn(context);
    return (await listed)?.filter(({ service }) => service !== group);
  };
  const binds = settleBinds({ ...given, ...report, apps, own });
  const named = await nameVolumes({ ...given, ...report, project: binds.project, own, others });
  const volumeNames = new Map([...binds.names, ...named.names]);
  const externals = new Set(own.flatMap(({ external, path }) => (external ? path : [])));
  const files = {
    ...given,
    project: named.project,
    volumeNames,
    externals,
    takeovers: named.takeovers,
  };
  const known = { ...files, ...report, volumes, stored, kept };
  const secretVersions = print
    ? new Map([...secrets.keys()].map((name) => [name, 1]))
    : await planSecrets(context, { ...known, secrets });
  const mounts = await withFiles(context, projectMounts(selected, known), known);
  const taken = named.takeovers.length > 0 ? ((await others()) ?? []) : [];
  const usable = [
    ...own,
    ...named.takeovers.flatMap(({ id, name }) =>
      taken.flatMap((it) => (it.name === id ? { ...it, path: name } : [])),
    ),
  ];
  const lastImagesOf = (name: string) => lastImages(name, { ...known, mounts }, { apps, usable });
  const search = { ...known, context, platform, pulls: pull, lastImagesOf };
  const images = await chooseImages(selected, search);
  const gpuAgents = print ? [] : await gpuAgentsOf(context, given, own);
  const found = { volumes, stored, kept, secrets, secretVersions, images, mounts, gpuAgents };
  return { ...files, ...found, rescues: new Map() };
}

/** Empty if the service goes on writing to a volume, since its own image is then the last one. */
function lastImages(
  name: string,
  { project, mounts, stored }: Pick<Facts, "project" | "mounts" | "stored">,
  { apps, usable }: { readonly apps: readonly App[]; readonly usable: readonly Volume[] },
): readonly string[] {
  const written = [
    ...(project.services[name]?.volumes ?? []).flatMap(({ type, source, target, read_only }) =>
      type === "volume" && !read_only ? (source ?? volumeNameOf(name + target)) : [],
    ),
    ...(mounts.get(name) ?? []).flatMap(({ volume = [], isReadOnly }) =>
      isReadOnly ? [] : volume,
    ),
  ];
  const writes = (app: App | undefined, names: readonly string[]): boolean =>
    app?.container?.volumes.some(
      (it) => it.mode === "RW" && names.includes(it.shared?.name ?? ""),
    ) === true;
  if (writes(stored.get(name), written)) return [];
  if (!stored.has(name)) written.push(volumeNameOf(`${name} volumes`));
  // A volume of an earlier release remembers nothing until one of its services changes.
  return [
    ...apps.flatMap((app) => (writes(app, written) ? (app.container?.docker?.image ?? []) : [])),
    ...written.flatMap((path) => usable.find((it) => it.path === path)?.images ?? []),
  ];
}

/** The attached ones, of all groups. */
export async function sharedVolumesIn({ operator }: LocalContext): Promise<readonly Volume[]> {
  const all = await allPages<"volumes", Volume>("volumes", (page) => operator.volumes.list(page));
  return all.filter(({ shared_by, state }) => shared_by && state !== "detached");
}

async function volumesOf({ operator }: LocalContext, group: string): Promise<readonly Volume[]> {
  const { volumes } = await operator.volumes.list({ service: group, limit: 1_000 });
  return volumes.filter(({ service }) => service === group);
}

/** The group's own services. Those with a dot in their name are steps that the cluster adds. */
export async function appsOf({ operator }: LocalContext, group: string): Promise<readonly App[]> {
  const { services } = await operator.services.list({ group, limit: 1_000 });
  const own = services.filter(({ id }) => /^\/[^/.]+$/.test(id.slice(group.length)));
  const specs = await Promise.all(own.map(({ id }) => operator.services.definition(id)));
  return specs.flatMap((spec) => (isPod(spec) ? [] : spec));
}
