/**
 * Releases up to format 12 kept neither an image's `VOLUME`s nor what a container wrote to its copy
 * of a project folder. The update that starts to keep them would erase them one last time, so their
 * content is read from the running container, and becomes the first content of the new volume.
 */

import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, posix } from "node:path";
import { type ArchiveEntry, IMAGE_VOLUMES } from "../../worker/protocol/files/project-files.ts";
import { splitFetch } from "../../worker/protocol/files/task-files.ts";
import type { App } from "../../worker/protocol/services/app.ts";
import { fail, OperationError } from "../../worker/sdk/operation.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { containerArchive, type RunningTask } from "../publish/container-archive.ts";
import type { LocalContext } from "../publish/context.ts";
import { UPLOADED_BYTES, UPLOADED_ENTRIES_MAX } from "../publish/files/pack.ts";
import { TIME_SECONDS } from "../publish/files/tar.ts";
import { BlockReader, type Header } from "../system/tar-blocks.ts";
import { contentOf, nextMember } from "../system/tar-members.ts";
import { ARCHIVE_LIMIT, digestOfContent, type Listing, type LocalEntry } from "./local-folder.ts";
import { type Facts, idOf, type ProjectMount, type Report } from "./model.ts";
import type { Plan, Results } from "./plan.ts";

type Saved = LocalEntry & { readonly modifiedS: number };

export async function rescueUnkept(
  context: LocalContext,
  { facts, services }: Plan,
  { warn }: Report,
): Promise<Results> {
  const rescues = new Map<string, ReadonlyMap<string, Listing>>();
  /** By volume and path, because other services may now mount the same files. */
  const written = new Map<string, Saved>();
  for (const [name, old] of facts.stored) {
    const volumes = services.get(name)?.definition.container?.volumes ?? [];
    const unkept = volumes.flatMap(({ containerPath: path = "", mode, shared }) =>
      shared && mode === "RW" && !old.dockerDefaults && !isKept(old, path) ? { path, shared } : [],
    );
    if (unkept.length === 0) continue;
    const { instances } = await context.operator.services.get(old.id);
    const running = instances.filter(({ tasks }) => tasks[0]?.state === "TASK_RUNNING");
    const [instance] = running;
    if (instance === undefined) continue;
    const key = `services.${name}.volumes`;
    const declared = facts.images.get(name)?.facts?.volumes ?? [];
    for (const { path, shared } of unkept) {
      if (!shared.subPath && !declared.some((it) => posix.resolve(it) === path)) continue;
      const copy = join(mkdtempSync(join(tmpdir(), "rimrock-saved-")), `${idOf(name)}.tar`);
      const entries = await save(context, { old, path, copy, taskId: instance.tasks[0]?.id ?? "" });
      const own = shared.noCopy ? changesIn(entries, old, path) : entries;
      const isFresh = ({ content, modifiedS }: Saved): boolean =>
        content !== "folder" && modifiedS * 1_000 >= Date.parse(instance.version);
      // Such a folder was a copy of the image's, like node_modules. The new image has a better one.
      if (isImageFolder(old, path) ? !own.some(isFresh) : own.every(isFolder)) {
        rmSync(dirname(copy), { recursive: true });
        continue;
      }
      const from = running.length > 1 ? "one of the instances" : "the running container";
      const then = shared.subPath
        ? "The new volume starts with them, and later writes are lost"
        : `The volume ${shared.name} starts without them; add them with 'rimrock cp'`;
      warn(key, `the files of ${from} in ${path} are saved in ${copy}. ${then}`);
      if (!shared.subPath) continue;
      for (const entry of shared.noCopy ? own : [])
        written.set(`${shared.name}/${shared.subPath}${entry.path}`, entry);
      if (shared.noCopy) continue;
      const files = { entries: own.map((it) => sent(it, null)), omitted: [] };
      rescues.set(name, new Map([...(rescues.get(name) ?? []), [path, files]]));
    }
  }
  if (written.size === 0) return { rescues };
  const update = (mounts: readonly ProjectMount[]) => mounts.map((it) => withWritten(it, written));
  return { rescues, mounts: new Map([...facts.mounts].map(([name, all]) => [name, update(all)])) };
}

/** Its unknown `VOLUME`s cannot be saved, so the user has to hear of that before the update. */
export function warnOfUnknown({ stored, images }: Facts, { warn }: Report): void {
  for (const [name, old] of stored) {
    const { facts, builder } = images.get(name) ?? {};
    if (old.dockerDefaults || facts || builder || old.instances === 0) continue;
    const find = `'rimrock service logs ${old.id}' names them at its start`;
    warn(
      `services.${name}.image`,
      `this update erases the VOLUMEs that the file does not list; ${find}, and 'rimrock cp' saves them`,
    );
  }
}

function isKept({ container }: App, path: string): boolean {
  const volume = container?.volumes.find(({ containerPath }) => containerPath === path);
  const isWritableCopy = volume?.hostPath?.startsWith("./") === true && volume.mode === "RW";
  return path === IMAGE_VOLUMES || (volume !== undefined && !isWritableCopy);
}

function isImageFolder({ container }: App, path: string): boolean {
  return (
    container?.docker?.parameters.some((it) => it.key === "volume" && it.value === path) === true
  );
}

function isFolder({ content }: Saved): boolean {
  return content === "folder";
}

/** Leaves out the files of the copy at `path` that are still as they were sent. */
function changesIn(entries: readonly Saved[], old: App, path: string): readonly Saved[] {
  const copy = old.container?.volumes.find((it) => it.containerPath === path)?.hostPath?.slice(2);
  // It is new in this file, so the container has the image's folder there.
  if (copy === undefined) return [];
  const sentAs = new Map(splitFetch(old.fetch).files.map((it) => [it.name, it.base64 ?? ""]));
  return entries.filter((entry) => {
    const base64 = sentAs.get(copy + entry.path);
    if (base64 === undefined) return isFolder(entry) || entry.modifiedS !== TIME_SECONDS;
    return entry.content !== digestOfContent(Buffer.from(base64, "base64"));
  });
}

function withWritten(mount: ProjectMount, written: ReadonlyMap<string, Saved>): ProjectMount {
  const top = `${mount.volume}/${mount.subPath}`;
  const entries = new Map(mount.files?.entries.map((it) => [it.path, it]));
  const count = entries.size;
  let isChanged = false;
  for (const [key, saved] of written) {
    const path = key.slice(top.length);
    const own = entries.get(path);
    const local = own === undefined || own.local === null ? null : own.content;
    if (!isWithin(key, top) || local === saved.content) continue;
    const { isIgnored, isTracked } = own ?? {};
    entries.set(path, sent({ ...saved, path, isIgnored, isTracked }, local));
    isChanged = true;
  }
  if (!isChanged || (count === 0 && !entries.has(""))) return mount;
  const ordered = [...entries.values()].sort((a, b) => a.path.length - b.path.length);
  const files = { omitted: [], ...mount.files, entries: ordered };
  return { ...mount, files, unchanged: undefined };
}

function sent({ modifiedS: _, ...entry }: Saved, local: ArchiveEntry["local"]): LocalEntry {
  return { ...entry, local };
}

/** What the container has at `path`, without its other mounts. `copy` outlasts a failed update. */
async function save(
  context: LocalContext,
  { old, path, copy, taskId }: { readonly old: App } & Record<"path" | "copy" | "taskId", string>,
): Promise<readonly Saved[]> {
  const others = [
    ...(old.container?.volumes.map(({ containerPath }) => containerPath) ?? []),
    ...(old.container?.docker?.parameters.flatMap((it) => (it.key === "volume" ? it.value : [])) ??
      []),
  ].filter((it) => it !== path && isWithin(it, path));
  const below = (name: string): string =>
    Buffer.from(name, "latin1").toString().slice(posix.basename(path).length).replace(/\/$/, "");
  const entries = new Map<string, Saved>();
  async function* copied(): AsyncGenerator<Buffer> {
    const task = await runningTask(context, old, taskId);
    for await (const chunk of containerArchive(context, { task, path })) {
      appendFileSync(copy, chunk);
      yield chunk;
    }
  }
  const reader = new BlockReader(copied());
  let bytes = 0;
  try {
    for (let next = await nextMember(reader); next; next = await nextMember(reader)) {
      const { member } = next;
      const isOwn = !others.some((it) => isWithin(path + below(member.name), it));
      bytes += isOwn ? member.size : 0;
      if (bytes > UPLOADED_BYTES || entries.size > UPLOADED_ENTRIES_MAX)
        fail(`it exceeds ${ARCHIVE_LIMIT}`);
      const parts: Buffer[] = [];
      for await (const part of contentOf(reader, next)) if (isOwn) parts.push(part);
      const entry = member.type === "1" ? entries.get(below(member.link)) : entryOf(member, parts);
      if (entry && isOwn) entries.set(below(member.name), { ...entry, path: below(member.name) });
    }
    await reader.drain();
  } catch (cause) {
    if (!(cause instanceof OperationError)) throw cause;
    // The old image lacks this VOLUME.
    if (entries.size === 0 && cause.message.includes("No such file")) return [];
    rmSync(dirname(copy), { recursive: true });
    fail(
      `the update would erase what ${old.id} has in ${path}, which cannot be saved: ${cause.message}. ` +
        `Nothing was changed. Copy what you need with 'rimrock cp', run 'rimrock service stop ${old.id}', and apply again.`,
    );
  } finally {
    await reader.close();
  }
  return [...entries.values()];
}

async function runningTask({ operator }: LocalContext, old: App, id: string): Promise<RunningTask> {
  const [task] = (await operator.records.search("tasks", { id, limit: 1 })).tasks;
  if (task?.state !== "TASK_RUNNING" || !task.container_id) fail("its container is not running");
  const parent = task.parent_container_id ? { value: task.parent_container_id } : undefined;
  return { agentId: task.agent.id, container: { value: task.container_id, parent }, label: old.id };
}

/** Undefined for a device or a pipe, which hold no data. */
function entryOf(member: Header, parts: readonly Buffer[]): Saved | undefined {
  const { type, link, mode, userId, groupId, modifiedS } = member;
  const entry = { path: "", mode: mode & 0o7777, owner: [userId, groupId] as const, modifiedS };
  if (type === "5") return { ...entry, content: "folder" };
  if (type === "2") return { ...entry, content: `link:${Buffer.from(link, "latin1")}` };
  if (type !== "0") return undefined;
  const content = Buffer.concat(parts);
  return {
    ...entry,
    content: digestOfContent(content),
    bytes: content.length,
    read: () => content,
  };
}
