/** Prepares the mounts that show a part of a shared volume, or the content of a project archive. */

import { closeSync } from "node:fs";
import { join } from "node:path";
import {
  IMAGE_VOLUMES,
  isProjectArchive,
  type MountPoint,
  NOT_UPDATED,
  unmountedVolumes,
} from "../../../worker/protocol/files/project-files.ts";
import { formatCount } from "../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { textHash } from "../../../worker/std/text-hash.ts";
import { errnoOf, makeDirectory } from "../../system/files.ts";
import type { Account } from "../../system/types.ts";
import { findBeneath, namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import type { ContainerSpec, LaunchError, VolumeMount } from "../containerizer.ts";
import { fillVolumes } from "./fill-volumes.ts";
import type { LayeredTree } from "./layered-tree.ts";
import { withArchive } from "./project-archive.ts";
import type { VolumePart } from "./spec.ts";
import { type Outcome, REMOVED, updateFiles } from "./update-files.ts";

const PATHS_SHOWN = 5;

/** The last update of each volume that is in progress. */
const updates = new Map<string, Promise<unknown>>();

export interface Launching {
  readonly tree: LayeredTree;
  /** The container's own folder in the image store. */
  readonly folder: string;
  readonly account: Account;
  readonly warn: (sentences: string) => void;
  readonly signal: AbortSignal;
}

/** Replaces the mount at `IMAGE_VOLUMES` with one for each of the image's `declared` volumes. */
export function withImageVolumes(spec: ContainerSpec, declared: readonly string[]): ContainerSpec {
  const keeper = spec.volumes?.find(({ containerPath }) => containerPath === IMAGE_VOLUMES);
  const part = keeper?.part;
  if (keeper === undefined || part === undefined) return spec;
  const added = unmountedVolumes(declared, mountPointsOf(spec)).map((containerPath) => ({
    ...keeper,
    containerPath,
    part: { ...part, subPath: containerPath.slice(1) },
  }));
  return { ...spec, volumes: [...(spec.volumes ?? []).filter((it) => it !== keeper), ...added] };
}

export function mountPointsOf({ volumes = [], image }: ContainerSpec): readonly MountPoint[] {
  const { tmpfs = [], volumes: ephemeral = [] } = image?.overrides ?? {};
  return [
    ...volumes.map(({ containerPath, readOnly, part }) => ({
      path: containerPath,
      holdsData: !readOnly && !(part?.noCopy && part.subPath),
    })),
    ...tmpfs.map(({ path }) => ({ path, holdsData: false })),
    ...ephemeral.map((path) => ({ path, holdsData: true })),
  ];
}

export async function withPreparedParts(
  spec: ContainerSpec,
  launching: Launching,
): Promise<Result<ContainerSpec, LaunchError>> {
  const volumes = [...(spec.volumes ?? [])];
  // An outer folder comes first, so that it gets its own owner and mode.
  const depthOf = ({ part }: VolumeMount): number => part?.subPath.length ?? 0;
  for (const mount of volumes.toSorted((a, b) => depthOf(a) - depthOf(b))) {
    const { containerPath, source, part } = mount;
    try {
      if (source.kind === "SANDBOX" && isProjectArchive(source.path)) {
        const index = volumes.indexOf(mount);
        volumes[index] = await ownCopy(spec, mount, { ...launching, index });
      } else if (part !== undefined) {
        const prepared = await prepare(spec, { ...mount, part }, launching);
        if (!prepared.ok) return prepared;
      }
    } catch (cause) {
      if (launching.signal.aborted) return err({ code: "LAUNCH_CANCELLED" });
      const why = `its files cannot be prepared: ${errnoOf(cause)}`;
      return err({ code: "VOLUME_REFUSED", containerPath, why });
    }
  }
  return ok(volumes.length > 0 ? { ...spec, volumes } : spec);
}

async function ownCopy(
  { sandboxDirectory }: ContainerSpec,
  mount: VolumeMount,
  { folder, account, index, signal }: Launching & { readonly index: number },
): Promise<VolumeMount> {
  const update = { volume: folder, scratch: folder, subPath: `copy-${index}`, account, signal };
  const archive = { ...update, name: mount.source.path };
  await withArchive(sandboxDirectory, archive, (it) => updateFiles(it, update));
  const part = { subPath: update.subPath, noCopy: true, scratch: folder, staged: "" };
  return { ...mount, source: { kind: "AGENT", path: folder }, part };
}

async function prepare(
  { sandboxDirectory }: ContainerSpec,
  { containerPath, source: { path: volume }, part }: VolumeMount & { readonly part: VolumePart },
  { tree, account, warn, signal }: Launching,
): Promise<Result<void, LaunchError>> {
  const { subPath, archive, scratch } = part;
  const names = namesOf(subPath);
  if (names === undefined) throw new Error(`'${subPath}' is not a path inside the volume`);
  if (archive !== undefined) {
    makeDirectory(scratch, 0o700);
    const update = { ...archive, volume, scratch, subPath: names.join("/"), account, signal };
    const outcome = await inTurn(volume, () =>
      withArchive(sandboxDirectory, update, async (files) => {
        const done = await updateFiles(files, update);
        // A mounted file of data starts empty in a volume that is not seeded.
        if (files.entries[0]?.content !== "folder")
          findBeneath(volume, names, { kind: "FILE", account, mode: 0o644 });
        return done;
      }),
    );
    const warning = warningOf(outcome, containerPath);
    if (warning !== undefined) warn(warning);
  }
  const isNew = !findBeneath(volume, names).ok;
  const opened = openBeneath(volume, names, { kind: "FOLDER", account, mode: 0o755 });
  try {
    if (part.noCopy) return ok(undefined);
    const fill = { from: containerPath, scratch, staged: `${part.staged}.${textHash(subPath)}` };
    // The descriptor keeps a task from swapping the folder for a link.
    const path = `/proc/self/fd/${opened}/.`;
    const folder = { path, readOnly: false, fill, ...(isNew && { isHandedOver: true as const }) };
    return await fillVolumes(tree, [folder]);
  } finally {
    closeSync(opened);
  }
}

async function inTurn(volume: string, update: () => Promise<Outcome>): Promise<Outcome> {
  const done = (updates.get(volume) ?? Promise.resolve()).then(update, update);
  updates.set(volume, done);
  try {
    return await done;
  } finally {
    if (updates.get(volume) === done) updates.delete(volume);
  }
}

function warningOf(
  { conflicts, removed, skipped = [], kept = [], changed = [] }: Outcome,
  mounted: string,
): string | undefined {
  const listed = (paths: readonly string[]): string => {
    const more = paths.length > PATHS_SHOWN ? ` and ${paths.length - PATHS_SHOWN} more` : "";
    const shown = paths.slice(0, PATHS_SHOWN).map((path) => join(mounted, `.${path}`));
    return shown.join(", ") + more;
  };
  if (conflicts.length > 0)
    return (
      `${NOT_UPDATED} in ${mounted}, because these changed both locally and in a container: ${listed(conflicts)}. ` +
      "Make them equal with 'rimrock cp', or list them in x-rimrock.exclude. Then apply the file again."
    );
  const sentences = [
    removed.length > 0 &&
      `Moved ${formatCount(removed.length, "file")} that the project no longer has to the volume's folder ${REMOVED}: ${listed(removed)}.`,
    kept.length > 0 &&
      `Kept what the project no longer has, because an older 'rimrock' command does not say what git tracks: ${listed(kept)}.`,
    changed.length > 0 &&
      `Kept what the project has deleted or moved, because a container has changed it: ${listed(changed)}.`,
    skipped.length > 0 &&
      `Did not write what could be data, although the project has it: ${listed(skipped)}. To send a file, use 'rimrock cp'.`,
  ];
  return sentences.filter(Boolean).join(" ") || undefined;
}
