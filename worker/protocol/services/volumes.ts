/** The parameters and responses of `<cluster>/volumes`. */

import type { Counts } from "../records/lists.ts";
import type { Time } from "../records/records.ts";

/** Holds the settings of a Compose service's image, so that applying again needs no registry. */
export const IMAGE_LABEL = "rimrock.image";
/** With a shared volume's name, a Compose service's label that sets its `compose_name`. */
export const VOLUME_LABEL = "rimrock.volume.";
/** With a shared volume's name, a Compose service's label that marks the volume as external. */
export const EXTERNAL_LABEL = "rimrock.external.";

/** Whether `apply` has set the label for its own use, which it does only for Compose services. */
export function isComposeLabel(name: string): boolean {
  return name === IMAGE_LABEL || name.startsWith(VOLUME_LABEL) || name.startsWith(EXTERNAL_LABEL);
}

/** What a mount of a project's folder shows. The volume has that folder at its top. */
export function localPathOf(composeName: string | undefined, subPath = ""): string | undefined {
  if (!composeName?.startsWith("./")) return undefined;
  return (composeName + subPath.replace(/^[^/]*/, "")).replace("././", "./");
}

export type VolumeState =
  /** A task has it mounted. */
  | "in-use"
  /** Its instance is stopped, or waits to start. */
  | "idle"
  /** Its service was removed, and gets it back when it is deployed again. */
  | "kept"
  /** It belongs to no instance. */
  | "detached"
  /** It does not exist on its agent yet. */
  | "creating";

/** A persistent volume of a service. */
export interface Volume {
  /** Its persistence id: the id of its instance, "#" and its path. */
  readonly id: string;
  /** A short form of the id, such as `4c1f09ab/data`. */
  readonly name: string;
  /** The service may no longer exist. For a shared volume, this is its group. */
  readonly service: string;
  /** For a shared volume: the services that mount it. */
  readonly shared_by?: readonly string[] | undefined;
  /** The volumes with one instance id are created, attached and deleted together. */
  readonly instance_id: string;
  /** Its instance's number in a set. */
  readonly member?: number | undefined;
  /** An app's `containerPath`, or the name of a pod's volume. */
  readonly path: string;
  readonly size_mb: number;
  readonly state: VolumeState;
  readonly since: Time;
  readonly role: string;
  readonly agent_id: string;
  readonly hostname?: string | undefined;
  /** Its name in the Compose file that last mounted it, such as `shop_data`, or its local path. */
  readonly compose_name?: string | undefined;
  /** The images, with their digests, of the Compose services that last wrote to it. */
  readonly images?: readonly string[] | undefined;
  /** Its Compose file marks it as `external`, so deleting its services never destroys it. */
  readonly external?: boolean | undefined;
  /** The names under which earlier backups have it, oldest first. */
  readonly former_names?: readonly FormerName[] | undefined;
  /** It was replaced or created by hand, so no service gets it unless it is attached. */
  readonly stays_detached?: boolean | undefined;
  /** When a rename last moved its files to another folder. Earlier backups have the old layout. */
  readonly layout_since?: Time | undefined;
  /** When its last backup ended. */
  readonly last_backup?: Time | undefined;
  /**
   * How to keep its data. If its agent is lost, that is its newest good backup. In a list of one
   * agent's volumes, it is a move or a download, and absent for a copy whose data was moved.
   */
  readonly recovery?: string | undefined;
  /** Why it cannot be reached or created now. */
  readonly why?: string | undefined;
}

/** A volume's name before a rename, and the folder that the rename took from it. */
export interface FormerName {
  readonly name: string;
  readonly until: Time;
  readonly from_folder?: string | undefined;
  readonly to_folder?: string | undefined;
}

export interface VolumeUsage {
  /** The disk space that its files take. For a volume with many files, up to 10 minutes old. */
  readonly used_mb: number;
}

export interface Volumes {
  readonly volumes: readonly Volume[];
}

export interface VolumeFilter {
  /** Only of this service, or of the services below this group. */
  readonly service?: string | undefined;
  /** Only on the agent with this id or host name. */
  readonly agent?: string | undefined;
  /** Any of these. */
  readonly state?: readonly string[] | undefined;
  /** Every word must occur in the volume's id, name, service or host name. */
  readonly text?: string | undefined;
}

/** Ordered by id. The totals cover all pages, and earlier releases omit them. */
export interface VolumePage extends Volumes {
  /** Absent on the last page. */
  readonly next?: string | undefined;
  readonly count?: number | undefined;
  readonly size_mb?: number | undefined;
  /** Ignores the filter `state`. */
  readonly states?: Counts<VolumeState> | undefined;
}

export interface OfVolume {
  /** A volume's id or name, or the id of a service with one volume. */
  readonly id: string;
}

/** `download-live` also accepts a volume that is in use. */
export const volumeUses = ["download", "download-live", "upload"] as const;
export type VolumeUse = (typeof volumeUses)[number];

export interface UploadPart {
  /** A key of the caller's choice, the same for all parts of an archive. */
  readonly upload?: string | undefined;
  /** The number of bytes in the parts before this one. */
  readonly offset?: number | undefined;
  /** More parts follow. The volume changes only after the last. */
  readonly more?: boolean | undefined;
}

export interface Uploaded {
  /** The bytes of the archive so far. */
  readonly received: number;
  /** After the last part: how many files, folders and links the volume has. */
  readonly entries?: number | undefined;
  /** After the last part: what could not be restored as the archive has it. */
  readonly warnings?: readonly string[] | undefined;
  /** Repeats the warning about lost extended attributes or ACLs, if any. A move stops at it. */
  readonly incomplete?: string | undefined;
}
