/** Renaming a volume: the parameters, the responses, and the command that a plan names. */

import { shellLine } from "../../std/shell-words.ts";
import type { OfVolume, Volume, Volumes } from "./volumes.ts";

/** The `subPath` of the old and of the new mount, if the two volumes differ in their layout. */
export interface Folders {
  /** Only this folder or file is taken. */
  readonly from_folder?: string | undefined;
  /** Where it goes in the new volume. */
  readonly to_folder?: string | undefined;
}

export interface VolumeRename extends OfVolume, Folders {
  /** The new name. */
  readonly name: string;
  /** It becomes a shared volume of this group. Default: the volume's group. */
  readonly group?: string | undefined;
  /** It becomes this service's own volume instead. */
  readonly service?: string | undefined;
  /** The instance that gets it, if `service` has several and is not a set. */
  readonly instance?: string | undefined;
  /** Default: that of the services that mount the new name, or else the volume's. */
  readonly role?: string | undefined;
}

/** `volumes` are empty and temporary, and include the other volumes of the same instance. */
export interface RenamePlan extends Volumes {
  readonly source: Volume;
  /** The volumes that are detached to make way. */
  readonly replaced: readonly Volume[];
  /** The running services that mount the old name. They have to be stopped. */
  readonly stops: readonly string[];
  /** The stopped services that have their data afterward, and have to be started. */
  readonly resumes: readonly string[];
  /** The source's instance has other volumes with data, so it has to be kept. */
  readonly has_siblings?: boolean | undefined;
  /**
   * For a repeat: `replaced` already have the data. While it is "linked", remove the files from the
   * source, and report that with `unlinked`.
   */
  readonly progress?: "linked" | "finished" | undefined;
  /** The volumes on other agents that must be on one agent with the renamed one. */
  readonly apart: readonly Volume[];
}

/** Without `from`, this removes `to_folder` from the volume, or all its files. */
export interface VolumeLink extends OfVolume, Folders {
  /** The volume whose files it gets. */
  readonly from?: string | undefined;
  /** The volume whose files outside `to_folder` it gets too. */
  readonly base?: string | undefined;
  /** Only checks that the agent can link, and that `from_folder` exists. */
  readonly probe?: boolean | undefined;
}

export interface Linked {
  /** The source has files outside `from_folder`. */
  readonly has_rest: boolean;
}

/** A mount that starts empty, although earlier data may be meant. */
export interface LeftData {
  readonly code: "DATA_LEFT_BEHIND";
  /** It is also among the service's warnings. */
  readonly warning: string;
  /** Each would give the mount earlier data. There is only one if the match is clear. */
  readonly renames: readonly VolumeRename[];
}

export function renameCommand({ id, name, ...options }: VolumeRename): string {
  const flags = Object.entries(options).flatMap(([key, value]) =>
    value ? [`--${key.replace("_", "-")}`, value] : [],
  );
  return shellLine(["rimrock", "volume", "rename", id, name, ...flags]);
}
