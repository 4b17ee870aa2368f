/** The controllers, in the order that limits are set. To add one, add a file and list it here. */

import type { CgroupVersion } from "../cgroup-file.ts";
import { blkio } from "./blkio.ts";
import { cpu, cpuacct } from "./cpu.ts";
import { devices } from "./devices.ts";
import { freezer } from "./freezer.ts";
import { memory } from "./memory.ts";
import { pids } from "./pids.ts";

export const controllers = { cpu, cpuacct, memory, pids, freezer, blkio, devices } as const;
export type ControllerName = keyof typeof controllers;

/** The containerizer works on hosts without these. */
export const optionalControllers: readonly ControllerName[] = ["blkio", "devices"];

export function kernelName(name: ControllerName, version: CgroupVersion): string {
  return name === "blkio" && version === 2 ? "io" : name;
}

// `Object.keys` loses the key type.
export const controllerNames = Object.keys(controllers) as readonly ControllerName[];
