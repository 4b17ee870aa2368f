/** Decides what `rimrock cp` copies to where. Source: Docker's reference for `docker cp`. */

import * as fs from "node:fs/promises";
import { posix, resolve } from "node:path";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import {
  type ContainerPath,
  containerArchive,
  type RunningTask,
  splitPath,
  statInContainer,
  unpackInContainer,
} from "../../../publish/container-archive.ts";
import { errnoOf } from "../../../system/files.ts";
import { LayerError } from "../../../system/tar-members.ts";
import { type CommandContext, fail, failUsage } from "../../toolkit/command.ts";
import { localContext } from "../../toolkit/local-context.ts";
import { serviceNamed, taskLabel, workloadNamesOf } from "../../toolkit/lookup/task-aliases.ts";
import { lookUpTask } from "../../toolkit/lookup/task-lookup.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { placeOf } from "../../toolkit/tasks/task-place.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { allInstances } from "../service/list.ts";
import { localArchive, renamedArchive, unpackLocally, uploadedArchive } from "./local.ts";

const LINKS_MAX = 40;
/** Services start with a slash too, so a local path with a colon must start with a dot. */
const REMOTE = /^([^.:][^:]*):(.*)$/s;

interface Copying {
  readonly context: CommandContext;
  readonly followsLink: boolean;
  readonly signal: AbortSignal;
}

type Kind = "FOLDER" | "FILE" | undefined;

export function copy(context: CommandContext, how: { followsLink: boolean }): Promise<number> {
  const { words } = context.operands;
  const [source = "", destination = ""] = words;
  const [from, to] = [REMOTE.exec(source), REMOTE.exec(destination)];
  const [, word = "", path = ""] = from ?? to ?? [];
  if (words.length !== 2 || !from === !to || !path || !source || !destination)
    failUsage(
      'specify TASK:PATH and a local path, in either order; start a local path that has a colon with "./"',
    );
  return untilInterrupted(context, async (signal) => {
    const copying = { ...how, context, signal };
    try {
      const task = await lookUpTask(context, word);
      const place = { task: running(task), path: await absolutePath(context, task, path) };
      if (from) await download(copying, place, destination);
      else {
        const tasks = await instancesMeant(context, task, word);
        if (source === "-" && tasks.length > 1)
          fail(`standard input can go to only one instance of ${word}, such as ${taskLabel(task)}`);
        for (const each of tasks) await upload(copying, source, { ...place, task: running(each) });
      }
    } catch (error) {
      if (error instanceof LayerError) fail(`cannot copy ${source}: ${error.message}`);
      if (!signal.aborted) throw error;
      const cut = from ? "" : ", and one file there may be truncated";
      warn(context, `interrupted; the copy to ${destination} is incomplete${cut}`);
    }
    return 0;
  });
}

function running(task: mesos.Task): RunningTask {
  return { ...placeOf(task), label: taskLabel(task) };
}

async function absolutePath({ operator }: CommandContext, task: mesos.Task, path: string) {
  if (path.startsWith("/")) return path;
  const { get_tasks } = await operator.askAgent(placeOf(task).agentId, { type: "GET_TASKS" });
  const own = get_tasks?.launched_tasks?.find((it) => it.task_id.value === task.task_id.value);
  const isOnHost = own && own.container?.type !== "DOCKER" && !own.container?.mesos?.image;
  return isOnHost ? path : `/${path}`;
}

async function instancesMeant(context: CommandContext, task: mesos.Task, word: string) {
  const [id = ""] = workloadNamesOf(task);
  const service = serviceNamed(task, id.endsWith(`/${word}`) ? id : word);
  if (service === undefined) return [task];
  if (id !== `/${word}` && id.endsWith(`/${word}`)) warn(context, `using ${id} for "${word}"`);
  const others = (await allInstances(context, service.id))
    .flatMap(({ tasks }) => tasks)
    .filter((it) => it.state === "TASK_RUNNING" && it.id !== task.task_id.value)
    .filter(({ container }) => container === service.container);
  return [task, ...(await Promise.all(others.map(({ id }) => lookUpTask(context, id))))];
}

async function download(copying: Copying, source: ContainerPath, local: string): Promise<void> {
  const { context, signal, followsLink } = copying;
  const { path, kind } = await remoteKind(copying, source, { followsLink });
  if (kind === undefined) fail(`${source.path} does not exist in ${source.task.label}`);
  const [member, name] = [splitPath(path)[1], nameOf(source.path)];
  const archive = containerArchive(localContext(context), { ...source, path }, signal);
  if (local === "-") {
    if (context.keyboard.size()) fail("a tar archive is not for a terminal; redirect the output");
    const named = member === name ? archive : renamedArchive(archive, { from: member, to: name });
    for await (const bytes of named) context.terminal.out(bytes);
    return;
  }
  const found = await fs.stat(local).catch(ifMissing);
  if (found && !found.isFile() && !found.isDirectory())
    fail(`${local} is not a file or a folder; use - for standard output`);
  const [folder, as] = targetOf(
    { name, kind },
    { path: local, kind: found && (found.isFile() ? "FILE" : "FOLDER") },
    found ? await fs.realpath(local) : local,
  );
  if (!(await fs.stat(folder).catch(ifMissing))) fail(`the folder ${folder} does not exist`);
  const warnings = await unpackLocally(archive, { member, folder: resolve(folder), as });
  for (const warning of warnings) warn(context, warning);
}

async function upload(copying: Copying, local: string, to: ContainerPath): Promise<void> {
  const { context, signal, followsLink } = copying;
  const found = await remoteKind(copying, to, { followsLink: true });
  if (local === "-") {
    if (found.kind !== "FOLDER") fail(`${to.path} must be an existing folder to take an archive`);
    const input = uploadedArchive(context.keyboard.bytes());
    return await unpackInContainer(localContext(context), to, input, signal);
  }
  const stat = await (followsLink ? fs.stat : fs.lstat)(local).catch(ifMissing);
  if (stat === undefined) fail(`${local} does not exist`);
  const kind = stat.isDirectory() ? "FOLDER" : "FILE";
  const [folder, as] = targetOf({ name: nameOf(local), kind }, { ...found, ...to }, found.path);
  // A conflict at the top can be rejected before anything is copied.
  if (found.kind === "FOLDER" && as !== ".") {
    const path = `${folder}/${as}`;
    const old = await statInContainer(localContext(context), { ...to, path }, signal);
    if (old && (old.type === "5") !== (kind === "FOLDER"))
      fail(`cannot replace ${path} with ${local}: only one of them is a folder`);
  }
  const path = followsLink ? await fs.realpath(local) : local;
  const input = localArchive(path, as, (problem) => warn(context, problem));
  await unpackInContainer(localContext(context), { ...to, path: folder }, input, signal);
}

/** The folder that gets the copy, and its name there. `real`: the destination after its links. */
function targetOf(
  source: { readonly name: string; readonly kind: Kind },
  { path, kind }: { readonly path: string; readonly kind: Kind },
  real: string,
): readonly [string, string] {
  if (kind === "FOLDER") return [real, source.name];
  if (kind === "FILE" && source.kind === "FOLDER") fail(`cannot copy a folder to the file ${path}`);
  if (/\/\.$/.test(path) || (path.endsWith("/") && source.kind === "FILE"))
    fail(`the folder ${path} does not exist`);
  return [posix.dirname(real), posix.basename(real)];
}

/** "." stands for the contents of a folder. */
function nameOf(path: string): string {
  return posix.basename(path).replace(/^(?:\.\.)?$/, ".");
}

async function remoteKind(
  { context, signal }: Copying,
  { task, path: given }: ContainerPath,
  { followsLink }: { readonly followsLink: boolean },
): Promise<{ readonly path: string; readonly kind: Kind }> {
  for (let [path, links] = [given, 0]; links < LINKS_MAX; links++) {
    const found = await statInContainer(localContext(context), { task, path }, signal);
    if (found?.type !== "2" || !followsLink)
      return { path, kind: found && (found.type === "5" ? "FOLDER" : "FILE") };
    const link = Buffer.from(found.link, "latin1").toString();
    path = link.startsWith("/") ? link : `${posix.dirname(path)}/${link}`;
  }
  return fail(`${given} leads through too many symbolic links`);
}

function ifMissing(error: unknown): undefined {
  if (errnoOf(error) !== "ENOENT") throw error;
  return undefined;
}
