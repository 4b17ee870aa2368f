/** Reads and writes cgroup files. They answer in microseconds, so access is synchronous. */

import { closeSync, constants, openSync, readFileSync, writeSync } from "node:fs";
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { fileError, tryFile } from "../../system/files.ts";
import type { FileError } from "../../system/types.ts";
import type { ResourceLimits } from "../containerizer.ts";

export function readCgroupFile(cgroup: string, name: string): Result<string, FileError> {
  const path = `${cgroup}/${name}`;
  return tryFile("read", path, () => readFileSync(path, "utf8"));
}

/** Writes each value with a call of its own, and stops at the first failure. */
export function writeCgroupFile(
  cgroup: string,
  name: string,
  ...values: readonly (string | number)[]
): Result<void, FileError> {
  const path = `${cgroup}/${name}`;
  let value = values[0];
  try {
    // No O_CREAT: a file that the kernel does not provide is an error.
    const file = openSync(path, constants.O_WRONLY | constants.O_TRUNC);
    try {
      for (value of values) writeSync(file, String(value));
    } finally {
      closeSync(file);
    }
    return ok(undefined);
  } catch (cause) {
    return err({ ...fileError("write", path, cause), value: String(value) });
  }
}

/** Writes in order, up to the first failure. */
export function writeCgroupFiles(
  cgroup: string,
  writes: readonly (readonly [name: string, value: string | number])[],
): Result<void, FileError> {
  for (const [name, value] of writes) {
    const written = writeCgroupFile(cgroup, name, value);
    if (!written.ok) return written;
  }
  return ok(undefined);
}

/** For files of `name number` lines, like cpu.stat and memory.events. */
export function readCounters(
  cgroup: string,
  name: string,
): Result<ReadonlyMap<string, number>, FileError> {
  const text = readCgroupFile(cgroup, name);
  return text.ok ? ok(parseCounters(text.value)) : text;
}

export function parseCounters(text: string): ReadonlyMap<string, number> {
  const counters = new Map<string, number>();
  for (const line of text.split("\n")) {
    const [key, value] = line.split(" ");
    if (key && value) counters.set(key, Number(value));
  }
  return counters;
}

/** A file of one number; `max` and v1's huge "no limit" numbers are undefined. */
export function readAmount(cgroup: string, name: string): Result<number | undefined, FileError> {
  const text = readCgroupFile(cgroup, name);
  return text.ok ? ok(parseAmount(text.value)) : text;
}

/** For a file that not every kernel has. */
export function optionalAmount(cgroup: string, name: string): number | undefined {
  const amount = readAmount(cgroup, name);
  return amount.ok ? amount.value : undefined;
}

// 9223372036854771712: v1 shows the largest multiple of a page for "no limit".
const NO_LIMIT = 2 ** 62;

export function parseAmount(text: string): number | undefined {
  const amount = text.trim() === "max" ? Number.POSITIVE_INFINITY : Number(text);
  return amount >= NO_LIMIT || amount < 0 ? undefined : amount;
}

// A controller applies limits and reports usage, with one implementation per cgroup version.

export type CgroupVersion = 1 | 2;

export interface ControllerVersion {
  /** `cgroup`: the container's directory in this controller's hierarchy. */
  apply(cgroup: string, limits: ResourceLimits): Result<void, FileError>;
  usage(cgroup: string): Result<Partial<ResourceStatistics>, FileError>;
}

/** Undefined if a version lacks the controller; another one, or the cgroup core, does its job. */
export type Controller = { readonly [V in CgroupVersion]: ControllerVersion | undefined };
