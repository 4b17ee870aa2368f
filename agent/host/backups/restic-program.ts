/** Finds the machine's restic, and checks its version. */

import { constants } from "node:fs";
import { join } from "node:path";
import { NEWER_RESTIC, RESTIC_VERSION_MIN } from "../../../worker/protocol/agents/packages.ts";
import { canAccess } from "../../system/files.ts";
import { SYSTEM_PATH } from "../../system/programs.ts";
import { versionBelow } from "../../system/versions.ts";

export function findRestic(): string | undefined {
  return `${process.env.PATH}:${SYSTEM_PATH}`
    .split(":")
    .map((folder) => join(folder, "restic"))
    .find((path) => path.startsWith("/") && canAccess(path, constants.X_OK));
}

/** A clause. An old restic still works with the repositories that it has created. */
export async function whyResticIsTooOld(program = findRestic()): Promise<string | undefined> {
  const version = program && (await versionBelow([program, "version"], RESTIC_VERSION_MIN));
  return (
    version &&
    `${program} is version ${version}, which cannot restore the backups of machines with a newer one; ${NEWER_RESTIC}`
  );
}
