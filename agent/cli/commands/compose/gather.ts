/** Collects what the conversion needs from the cluster, the registries and this computer. */

import { readFileSync } from "node:fs";
import { SECRET_BYTES } from "../../../../worker/protocol/secrets.ts";
import type { App } from "../../../../worker/protocol/services/app.ts";
import { isPod } from "../../../../worker/protocol/services/run-spec.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { errnoOf } from "../../../containerizer/host/files.ts";
import { agentPlatforms } from "../../toolkit/build/publish.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { chooseImages } from "./images.ts";
import { type ComposeFiles, type Facts, idOf, type Report } from "./model.ts";
import { secretNameOf } from "./mounts.ts";
import { projectMounts } from "./project-tree.ts";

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
  const [volumes, apps, [platform = DEFAULT_PLATFORM], secretVersions] = print
    ? [new Set<string>(), [], [], new Map([...secrets.keys()].map((name) => [name, 1]))]
    : await Promise.all([
        volumesOf(context, group),
        appsOf(context, group),
        agentPlatforms(context),
        secretVersionsOf(context, secrets),
      ]);
  const stored = new Map(
    selected.flatMap((name) =>
      apps.flatMap((app) => (app.id === `${group}/${idOf(name)}` ? [[name, app] as const] : [])),
    ),
  );
  const kept = apps.filter(({ id }) => isLeftAlone(id.slice(group.length + 1)));
  const known = { ...files, ...report, volumes, stored, kept };
  const images = await chooseImages(selected, { ...known, context, platform, pulls: pull });
  const mounts = projectMounts(selected, known);
  const rescues = new Map();
  return { ...files, volumes, stored, kept, secrets, secretVersions, images, mounts, rescues };
}

function secretsOf(files: ComposeFiles, report: Report): Map<string, Uint8Array> {
  const { project, selected, variable } = files;
  const used = selected.flatMap((name) => project.services[name]?.secrets ?? []);
  const values = new Map<string, Uint8Array>();
  for (const [key, { external, file, environment = "" }] of Object.entries(project.secrets)) {
    if (external || !used.some(({ source }) => source === key)) continue;
    const origin = file ?? `the variable ${environment}`;
    const text = file === undefined ? (variable(environment) ?? "") : "";
    try {
      const value = file === undefined ? Buffer.from(text) : readFileSync(file);
      if (value.length === 0 || value.length > SECRET_BYTES)
        report.reject(`secrets.${key}`, `${origin} must have 1 to ${SECRET_BYTES} bytes`);
      values.set(secretNameOf(project, key), value);
    } catch (cause) {
      report.reject(`secrets.${key}`, `${origin} cannot be read (${errnoOf(cause)})`);
    }
  }
  return values;
}

export async function secretVersionsOf(
  { operator }: CommandContext,
  wanted: Facts["secrets"],
): Promise<Facts["secretVersions"]> {
  if (wanted.size === 0) return new Map();
  const { secrets = [] } = await operator.secrets.list().catch((error: unknown) => {
    if (!SchedulerError.is(error) || error.status !== 403) throw error;
    const advice = "have them stored and allowed for your role, and mark them 'external: true'";
    return fail(
      `only an operator can store the secrets ${[...wanted.keys()].join(", ")}; ${advice}`,
    );
  });
  return new Map(
    secrets.flatMap(({ name, version }) => (wanted.has(name) ? [[name, version]] : [])),
  );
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
