/** Compares CDI specs with the machine, which a reboot or a driver upgrade may have changed. */
import { existsSync, statSync } from "node:fs";
import { ignoreErrors } from "../../system/files.ts";
import { numbersOf } from "../cgroups/controllers/devices.ts";
import type { ContainerEdits, DeviceNode } from "./spec.ts";

/**
 * The numbers of the host's node, if they replace those in the spec. The kernel assigns some at
 * each boot, such as the major number of nvidia-uvm.
 */
export function currentNumbers(node: DeviceNode): readonly [number, number] | undefined {
  // A spec may give a disk another name, and the host's disk of that name has other data.
  if (node.type === "b" && node.major && node.hostPath === undefined) return undefined;
  const stat = ignoreErrors(() => statSync(node.hostPath ?? node.path));
  const isBlock = stat?.isBlockDevice() && (!node.type || node.type === "b");
  const isCharacter = stat?.isCharacterDevice() && node.type !== "b";
  return stat && (isBlock || isCharacter) ? numbersOf(stat.rdev) : undefined;
}

/** Clauses. */
export function staleNumbers({ deviceNodes }: ContainerEdits): readonly string[] {
  const clauses = deviceNodes.flatMap((node) => {
    const stated = `${node.major}:${node.minor ?? 0}`;
    const current = node.major ? currentNumbers(node)?.join(":") : undefined;
    if (current === undefined || current === stated) return [];
    return `${node.hostPath ?? node.path} is ${current} on this machine, not ${stated}`;
  });
  return [...new Set(clauses)];
}

/** Clauses. None if the edits fit the machine. */
export function outdatedIn(edits: ContainerEdits): readonly string[] {
  const { deviceNodes, mounts, hooks } = edits;
  const needed = new Set([
    ...deviceNodes.flatMap((it) => (it.type && it.major ? [] : (it.hostPath ?? it.path))),
    ...mounts.map(({ hostPath }) => hostPath).filter((path) => path.startsWith("/")),
    ...hooks.map(({ path }) => path),
  ]);
  const missing = [...needed].filter((path) => !existsSync(path));
  // A driver upgrade renames dozens of libraries.
  const more = missing.length > 3 ? ` and ${missing.length - 3} more` : "";
  const absent = missing.length > 0 ? [`${missing.slice(0, 3).join(", ")}${more} not found`] : [];
  return [...staleNumbers(edits), ...absent];
}
