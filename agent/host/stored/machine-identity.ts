/**
 * Detects a work directory that was copied to another machine. The master cannot: a copy has the
 * agent's id and key, and may start while the original is off.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { readIfReadable, writePrivate } from "../../system/files.ts";

export interface MachineIdentity {
  /** The content of /etc/machine-id, which containers and some distributions lack. */
  readonly machineId: string | undefined;
  readonly ip: string;
}

export function thisMachine(ip: string): MachineIdentity {
  return { machineId: readIfReadable("/etc/machine-id")?.trim() || undefined, ip };
}

/**
 * Either may change alone: the address with a DHCP lease, the machine id with a reinstalled system.
 * Stores both for the next start. The error is a sentence.
 */
export function claimWorkDirectory(
  metaDirectory: string,
  { machineId, ip }: MachineIdentity,
): Result<void, string> {
  if (machineId === undefined) return ok(undefined);
  const path = join(metaDirectory, "machine");
  // machine-id(5) asks programs not to store the id itself.
  const digest = createHash("sha256").update(`rimrock ${machineId}`).digest("hex");
  const [, oldDigest, oldIp] = /^(\w+) (\S+)\n$/.exec(readIfReadable(path) ?? "") ?? [];
  if (oldDigest === digest && oldIp === ip) return ok(undefined);
  if (oldDigest !== undefined && oldDigest !== digest && oldIp !== ip) {
    return err(
      `this work directory was last used on another machine (${oldIp}). If this machine replaces ` +
        `that machine permanently, delete ${path}; for an additional agent, choose a new --work-dir`,
    );
  }
  const written = writePrivate(path, `${digest} ${ip}\n`);
  return written.ok ? written : err(`cannot write ${path}: ${written.error.errno}`);
}
