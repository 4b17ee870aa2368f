/**
 * Fills empty shared volumes from an image's directories, as Docker does. The copy is made aside,
 * and one rename commits it. Its entries then move into the volume, which other containers may have
 * mounted; after a crash, the next launch moves the rest.
 */
import {
  chmodSync,
  existsSync,
  lchownSync,
  lstatSync,
  lutimesSync,
  readdirSync,
  renameSync,
  rmSync,
  type Stats,
} from "node:fs";
import { copyFile, link, mkdir, mkdtemp, readlink, rm, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, isEmptyDirectory, makeDirectory, tryFile } from "../../system/files.ts";
import { runProgram } from "../../system/programs.ts";
import type { AgentFolder, ContainerSpec, LaunchError, VolumeMount } from "../containerizer.ts";
import type { LayeredTree } from "./layered-tree.ts";

/** `isEphemeral`: it ends with its container, so it need not survive a power cut. */
type Fillable = AgentFolder & { readonly isEphemeral?: boolean };

export async function fillVolumes(
  tree: LayeredTree,
  folders: readonly Fillable[] = [],
): Promise<Result<void, LaunchError>> {
  for (const folder of folders) {
    const { path, fill } = folder;
    if (fill === undefined) continue;
    try {
      if (existsSync(fill.staged)) moveIn(fill.staged, path);
      if (isEmptyDirectory(path)) await fillVolume(tree, folder, fill);
    } catch (cause) {
      const why = `the image's files cannot be copied into it: ${errnoOf(cause)}`;
      return err({ code: "VOLUME_REFUSED", containerPath: fill.from, why });
    }
  }
  return ok(undefined);
}

/** Fills the volumes, and adds Docker's anonymous ones, which are in the container's `folder`. */
export async function withFilledVolumes(
  tree: LayeredTree,
  spec: ContainerSpec,
  folder: string,
): Promise<Result<ContainerSpec, LaunchError>> {
  const own = (spec.image?.overrides?.volumes ?? []).map((from, at) => ({
    path: join(folder, `volume-${at}`),
    readOnly: false,
    isEphemeral: true,
    fill: { from, scratch: folder, staged: join(folder, "staged") },
  }));
  const made = tryFile("make", folder, () => own.map(({ path }) => makeDirectory(path, 0o755)));
  const filled = made.ok ? await fillVolumes(tree, [...(spec.agentFolders ?? []), ...own]) : made;
  if (!filled.ok) return filled;
  const mounts = own.map(({ path, readOnly, fill }): VolumeMount => {
    return { containerPath: fill.from, readOnly, source: { kind: "AGENT", path } };
  });
  return ok(own.length === 0 ? spec : { ...spec, volumes: [...(spec.volumes ?? []), ...mounts] });
}

async function fillVolume(
  tree: LayeredTree,
  { path: volume, isHandedOver, isEphemeral }: Fillable,
  { from, scratch, staged }: NonNullable<AgentFolder["fill"]>,
): Promise<void> {
  const source = tree.resolve(from);
  if ("why" in source || source.found?.kind !== "FOLDER") return;
  for (const folder of [scratch, dirname(staged)]) makeDirectory(folder, 0o700);
  const copy = await mkdtemp(join(scratch, "fill-"));
  const pathOfInode = new Map<number, string>();
  try {
    for (const [name, { kind, path, stat }] of tree.walk(source)) {
      const target = join(copy, name);
      const twin = pathOfInode.get(stat.ino);
      if (kind === "FILE" && stat.nlink > 1) pathOfInode.set(stat.ino, target);
      if (twin !== undefined) await link(twin, target);
      else if (kind === "FOLDER") await mkdir(target);
      else if (kind === "FILE") await copyFile(path, target);
      else if (stat.isSymbolicLink()) await symlink(await readlink(path, "buffer"), target);
      // Devices and pipes hold no data.
      else continue;
      copyAttributes(stat, target);
    }
    // Files that a power cut has emptied would stay so, because only an empty volume is filled.
    if (!isEphemeral && !isEmptyDirectory(copy)) {
      const synced = await runProgram(["sync", "-f", copy], { directory: copy });
      if (!synced.ok) throw new Error(synced.error);
    }
    // Another launch may have been faster. Nothing yields from here to the last move.
    if (!isEmptyDirectory(volume)) return;
    // An image that brings no files must not take the volume from the user who has it.
    if (!isHandedOver && lstatSync(volume).uid !== 0 && isEmptyDirectory(copy)) return;
    copyAttributes(source.found.stat, volume);
    renameSync(copy, staged);
    moveIn(staged, volume);
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}

function moveIn(staged: string, volume: string): void {
  for (const name of readdirSync(staged)) {
    const target = join(volume, name);
    if (!lstatSync(target, { throwIfNoEntry: false })) renameSync(join(staged, name), target);
  }
  rmSync(staged, { recursive: true });
}

/** An image must not put a setuid program where the machine's users could run it. */
function copyAttributes(stat: Stats, path: string): void {
  lchownSync(path, stat.uid, stat.gid);
  if (!stat.isSymbolicLink()) chmodSync(path, stat.mode & (stat.isFile() ? 0o777 : 0o7777));
  lutimesSync(path, stat.atime, stat.mtime);
}
