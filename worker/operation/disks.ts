/** Operations on provider disks. No agent has a resource provider, so they fail as in Mesos. */
import { err } from "../std/result.ts";
import { type OperationModule, readNamed } from "./operation.ts";

/** CREATE_DISK turns a provider's raw disk into a mount or block disk. */
export const createDisk: OperationModule = {
  usableAtOnce: false,
  named: ({ create_disk: part }) => part && [part.source],
  convert: ({ create_disk: part }, facts) => {
    const source = readNamed(part && [part.source], facts);
    if (!source.ok) return source;
    const [resource] = source.value;
    const providerId = resource?.providerId;
    if (providerId === undefined) return err({ code: "PROVIDER_MISSING" });
    const { type = "none", profile } = resource?.disk?.source ?? {};
    if (type !== "RAW") return err({ code: "DISK_SOURCE_UNFIT", type, wanted: "RAW" });
    const target = part?.target_type ?? "UNKNOWN";
    if (target !== "MOUNT" && target !== "BLOCK") {
      return err({ code: "TARGET_UNFIT", type: target });
    }
    const sourceHasProfile = profile !== undefined;
    if (sourceHasProfile === (part?.target_profile !== undefined)) {
      return err({ code: "PROFILE_UNFIT", sourceHasProfile });
    }
    return err({ code: "PROVIDER_NOT_FOUND", providerId });
  },
};

/** DESTROY_DISK turns a provider's disk back into a raw disk. */
export const destroyDisk: OperationModule = {
  usableAtOnce: false,
  named: ({ destroy_disk: part }) => part && [part.source],
  convert: ({ destroy_disk: part }, facts) => {
    const source = readNamed(part && [part.source], facts);
    if (!source.ok) return source;
    const [resource] = source.value;
    const providerId = resource?.providerId;
    if (providerId === undefined) return err({ code: "PROVIDER_MISSING" });
    const { type = "none", id } = resource?.disk?.source ?? {};
    const isDisk = type === "MOUNT" || type === "BLOCK" || (type === "RAW" && id !== undefined);
    const wanted = "MOUNT, BLOCK, or RAW with an id";
    if (!isDisk) return err({ code: "DISK_SOURCE_UNFIT", type, wanted });
    const volume = resource?.disk?.persistence?.id;
    if (volume !== undefined) return err({ code: "IS_VOLUME", id: volume });
    return err({ code: "PROVIDER_NOT_FOUND", providerId });
  },
};
