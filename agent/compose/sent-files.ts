/** Finds out what the cluster has of each mount's files, and describes what an apply changes. */

import { existsSync } from "node:fs";
import { join, relative, resolve, sep } from "node:path";
import { gunzipSync } from "node:zlib";
import { printable } from "../../worker/protocol/files/file-name.ts";
import { hasOldFiles, isProjectArchive } from "../../worker/protocol/files/project-files.ts";
import { splitFetch } from "../../worker/protocol/files/task-files.ts";
import type { App } from "../../worker/protocol/services/app.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { formatCount } from "../../worker/std/readable.ts";
import { realPath } from "../containerizer/cgroups/space/volumes.ts";
import { PLACEHOLDER } from "../containerizer/images/file-kinds.ts";
import { parseIndex, readIndex } from "../containerizer/images/project-archive.ts";
import type { LocalContext } from "../publish/context.ts";
import { chooseCopy, chooseFiles, type FileChanges, type StoredArchive } from "./choose-files.ts";
import { isMissingOrEmpty } from "./local-folder.ts";
import { type Facts, idOf, type ProjectMount, type Report } from "./model.ts";

/** What `du` reports for a volume that has only its own directory. */
const EMPTY_MB = 4 / 1024;
const PART_TIMEOUT_MS = 600_000;
/** How many files a note names, and how it says what happens to them. */
const ACTIONS: readonly (readonly [keyof FileChanges, number, string])[] = [
  ["seed", 10, "seed the new volume with"],
  ["send", 50, "add or replace, where they differ,"],
  ["add", 50, "add"],
  ["replace", 50, "replace"],
  ["remove", 50, "remove"],
  ["leave", 10, "keep in the cluster, although missing here,"],
];
const UNSENT_SHOWN = 20;

type Known = Report & Pick<Facts, "project" | "folder" | "volumes" | "stored" | "kept">;

/** Reads the local files of `mounts`, and adds what each sends. */
export async function withFiles(
  context: LocalContext,
  mounts: Facts["mounts"],
  known: Known,
): Promise<Facts["mounts"]> {
  warnOfUnmatched(known);
  const filled = [...mounts].map(async ([name, own]) => {
    const all = own.map((mount) => fill(context, mount, { ...known, name }));
    return [name, await Promise.all(all)] as const;
  });
  return new Map(await Promise.all(filled));
}

/** Files of earlier releases may have such entries, and a clone may lack the file. */
function warnOfUnmatched({ project, folder, warn }: Known): void {
  const mounted = [
    ...Object.values(project.services).flatMap(({ volumes }) =>
      volumes.flatMap(({ origin, source }) => (source && origin?.base === "project" ? source : [])),
    ),
    ...Object.values(project.configs).flatMap(({ file }) => file ?? []),
  ].map(realPath);
  for (const entry of project["x-rimrock"].sync) {
    const path = realPath(resolve(folder, entry));
    const isMounted = mounted.some((it) => isWithin(path, it, sep) || isWithin(it, path, sep));
    if (isMounted && existsSync(path)) continue;
    const advice = "write a path from the Compose file's folder, without wildcards";
    warn("x-rimrock.sync", `${entry} matches no mounted file; ${advice}`);
  }
}

async function fill(
  context: LocalContext,
  mount: ProjectMount,
  known: Known & { readonly name: string },
): Promise<ProjectMount> {
  const { project, folder, stored, name } = known;
  const { path, local, volume } = mount;
  if (local === undefined) return mount;
  const [app, key] = [stored.get(name), `services.${name}.volumes`];
  const previous = app && (await storedArchive(context, app, mount));
  const tracked = (previous?.index?.entries ?? []).flatMap((it) =>
    it.isTracked && !PLACEHOLDER.test(it.path.replace(/.*\//, "")) ? it.path : [],
  );
  // A commit may have deleted the last file.
  const isEmptied = tracked.length > 0 && existsSync(local.source);
  if (volume !== undefined && !isEmptied && isMissingOrEmpty(local.source)) {
    if (previous)
      known.warn(
        key,
        `${path} is missing or empty here, so the files in the cluster stay as they are`,
      );
    const changes = { leave: tracked };
    return await withoutConflict(context, { ...mount, unchanged: previous, changes }, app);
  }
  const rules = {
    // A mount's source has its links resolved.
    synced: project["x-rimrock"].sync
      .map((it) => resolve(folder, it))
      .flatMap((it) => [it, join(folder, relative(realPath(folder), realPath(it)))]),
    isReadOnly: (file: string): boolean => !local.isWritten(file),
    seededMs: app && volume ? await firstAppliedMs(context, app, previous) : undefined,
  };
  const seeds =
    volume !== undefined && (await needsSeed(context, volume, { ...known, app, previous }));
  const chosen = volume
    ? chooseFiles({ ...local, path: path.replaceAll(sep, "/"), previous, seeds, ...rules })
    : chooseCopy(local, previous);
  if (chosen.ok) return await withoutConflict(context, { ...mount, ...chosen.value }, app);
  const advice = volume
    ? "list it in x-rimrock.exclude; 'Bringing existing data' in docs/guides/compose.md shows how to upload it"
    : "list what the service does not need in x-rimrock.exclude, or put the files in an image";
  known.reject(key, `${path} cannot be sent: ${chosen.error}; ${advice}`);
  return mount;
}

/** Undefined if the stored archive has every digest. */
async function firstAppliedMs(
  { operator }: LocalContext,
  { id }: App,
  previous: StoredArchive | undefined,
): Promise<number | undefined> {
  if (previous?.index?.earlier && !previous.index.isPartial) return undefined;
  const oldest = (await operator.services.versions(id, { limit: 1_000 })).versions.at(-1);
  return oldest && Date.parse(oldest.version);
}

/** The stored archive must go if it has a conflict in a file that is no longer sent. */
async function withoutConflict(
  { operator }: LocalContext,
  mount: ProjectMount,
  app: App | undefined,
): Promise<ProjectMount> {
  const sent = new Set(mount.files?.entries.map(({ path }) => path));
  const hasMore = mount.unchanged?.index?.entries.some(
    (it) => it.local !== null && !sent.has(it.path),
  );
  if (!app || !hasMore) return mount;
  return hasOldFiles(await operator.services.get(app.id))
    ? { ...mount, unchanged: undefined }
    : mount;
}

async function storedArchive(
  { operator }: LocalContext,
  { container, fetch, role }: App,
  { target, volume, subPath }: ProjectMount,
): Promise<StoredArchive | undefined> {
  const { shared, hostPath } = container?.volumes.find((it) => it.containerPath === target) ?? {};
  if (shared?.name !== volume || shared?.subPath !== subPath) return undefined;
  const name = shared?.archive ?? hostPath?.slice("./".length);
  const file = splitFetch(fetch).files.find((it) => it.name === name);
  if (file === undefined || !isProjectArchive(name)) return undefined;
  const { digest, base64 = "" } = file;
  async function* download(digest: string): AsyncGenerator<Buffer> {
    const read = (part?: string): Promise<Response> =>
      operator.blobs.read({ role, digest, part, signal: AbortSignal.timeout(PART_TIMEOUT_MS) });
    const parts: readonly string[] = JSON.parse(await (await read()).text());
    for (const part of parts) yield gunzipSync(await (await read(part)).arrayBuffer());
  }
  try {
    const line = await readIndex(digest ? download(digest) : [Buffer.from(base64, "base64")]);
    return { file, index: parseIndex(line, subPath ?? "") };
  } catch (cause) {
    if (SchedulerError.is(cause) && cause.status === 403) return { file };
    // As after an import without the uploads, which this apply then repairs.
    if (SchedulerError.is(cause) && cause.status === 404) return undefined;
    throw cause;
  }
}

/** The control plane and the agent check this again, so a seed too many does no harm. */
async function needsSeed(
  { operator }: LocalContext,
  volume: string,
  known: Known & { readonly app: App | undefined; readonly previous: StoredArchive | undefined },
): Promise<boolean> {
  const { project, volumes, stored, kept, app, previous } = known;
  if (app && previous) {
    if (!hasData(previous)) return false;
    // The first apply may have failed before its seed was written.
    const { instances } = await operator.services.get(app.id);
    return (
      !instances.some(({ tasks }) => tasks[0]?.state === "TASK_RUNNING") &&
      (!volumes.has(volume) || (await isUnused()))
    );
  }
  const mountsIt = ({ container }: App): boolean =>
    container?.volumes.some((it) => it.shared?.name === volume) === true;
  if ([...stored.values(), ...kept].some(mountsIt)) return false;
  return !volumes.has(volume) || (await isUnused());

  async function isUnused(): Promise<boolean> {
    const listed = await operator.volumes.list({ service: `/${idOf(project.name)}`, text: volume });
    const [copy, ...others] = listed.volumes.filter(({ path }) => path === volume);
    if (copy === undefined || others.length > 0) return false;
    if (copy.state === "creating") return true;
    const usage = await operator.volumes.usage(copy.id).catch((cause: unknown) => {
      // When in doubt, it has data. The plan then names the files that are not sent.
      if (!SchedulerError.is(cause)) throw cause;
    });
    return usage !== undefined && usage.used_mb <= EMPTY_MB;
  }
}

function hasData({ index }: StoredArchive): boolean {
  return index?.entries.some((it) => it.local === null && it.bytes !== undefined) ?? true;
}

/**
 * Replaces the stored archives whose seed has been used, or that do not say what git tracks. That
 * takes a restart, so it is only for the services that `restarting` names.
 */
export async function withoutSeeds(
  { mounts }: Facts,
  restarting: () => Promise<(name: string) => boolean>,
): Promise<Facts["mounts"] | undefined> {
  const isSpent = ({ volume, files, unchanged }: ProjectMount): boolean =>
    Boolean(volume && files && unchanged && (hasData(unchanged) || !unchanged.index?.earlier));
  if (![...mounts.values()].flat().some(isSpent)) return undefined;
  const restarts = await restarting();
  const drop = (it: ProjectMount) => (isSpent(it) ? { ...it, unchanged: undefined } : it);
  return new Map([...mounts].map(([name, own]) => [name, restarts(name) ? own.map(drop) : own]));
}

/** Returns whether a local change is not sent. */
export function reportFileChanges(context: LocalContext, { mounts, project }: Facts): boolean {
  const all = [...mounts.values()].flat();
  const notes = all.map(({ path, files, needsNewAgent, changes = {} }) => {
    const lines = ACTIONS.flatMap(([action, max, text]) => {
      const paths = (changes[action] ?? []).map((it) => join(path, it));
      if (paths.length === 0) return [];
      return [`  ${text} ${formatCount(paths.length, "file")}:`, ...listed(paths, max)];
    });
    if (changes.send && files?.deleted && files.entries[0]?.content === "folder") {
      const spared = (changes.spare ?? []).map((it) => join(path, it));
      const except = spared.length > 0 ? ", except in these folders of data:" : "";
      lines.push(`  remove what git tracked at an earlier apply, if it is gone here${except}`);
      lines.push(...listed(spared, 10));
    }
    if (needsNewAgent)
      lines.push("  An agent of 0.2.0 or earlier may keep them until it is upgraded.");
    if (changes.leave?.length)
      lines.push(
        "  Only a checkout removes files, and only those that git tracked when they were sent. To delete others, use 'rimrock exec'.",
      );
    const heading = `note: in ${path.replace(/^(?!\.\.?(?:\/|$))/, "./")}, apply will:`;
    return lines.length > 0 ? [heading, ...lines] : [];
  });
  const unsent = unsentWarning(all, project["x-rimrock"].sync);
  const texts = [...notes, unsent].map((lines) => lines.map((it) => printable(it)).join("\n"));
  for (const text of new Set(texts)) if (text) context.onWarning?.(text);
  return unsent.length > 0;
}

function unsentWarning(mounts: readonly ProjectMount[], synced: readonly string[]): string[] {
  const pathsOf = (action: keyof FileChanges): ReadonlySet<string> =>
    new Set(
      mounts.flatMap(({ path, changes }) => changes?.[action]?.map((it) => join(path, it)) ?? []),
    );
  const [unsent, databases] = [pathsOf("skip"), pathsOf("databases")];
  if (unsent.size === 0) return [];
  const others = [...unsent].filter((it) => !databases.has(it));
  const entries = [...synced, ...others.slice(0, UNSENT_SHOWN)].map((it) =>
    /^[a-z][\w./-]*[./][\w./-]*$/i.test(it) ? it : JSON.stringify(it).replaceAll("$", "$$$$"),
  );
  const syncAdvice = [
    "  To send them at every apply, add them to git, or put this at the top level of the file:",
    `  x-rimrock: {sync: [${entries.join(", ")}]}`,
  ];
  return [
    `warning: apply does not send ${formatCount(unsent.size, "new or changed file")}, which could be data:`,
    ...listed([...others, ...[...databases].map((it) => `${it} (a database)`)], UNSENT_SHOWN),
    ...(others.length > 0 ? syncAdvice : []),
    "  To send a file once, use 'rimrock cp'. To hide it here, list it in x-rimrock.exclude.",
  ];
}

function listed(paths: readonly string[], max: number): string[] {
  const more = paths.length > max ? [`and ${paths.length - max} more`] : [];
  return [...paths.slice(0, max), ...more].map((it) => `    ${it}`);
}
