/**
 * Node raises its soft limit on open files to the hard one, and its children inherit that. Programs
 * that use select(2), or that loop over all possible descriptors, fail or stall with such a limit.
 */
import { readFileSync, readlinkSync } from "node:fs";
import { ignoreErrors } from "../../system/files.ts";
import type { ProcessLimit } from "../containerizer.ts";

export interface ProcessLimits {
  readonly soft: number;
  readonly hard: number;
  readonly parent: number;
  readonly isNode: boolean;
}

/**
 * The soft limit that the agent was started with. Node does not keep it, so it is read from the
 * first ancestor that is not Node. Undefined if there is nothing to restore: a hard limit other
 * than the ancestor's was set for the agent on purpose, as by the installer's `LimitNOFILE`.
 */
export function originalOpenFiles(
  read: (pid: number) => ProcessLimits | undefined = readLimits,
): number | undefined {
  const own = read(process.pid);
  let starter = own;
  while (starter?.isNode) starter = read(starter.parent);
  if (own === undefined || starter === undefined) return undefined;
  return starter.hard === own.hard && starter.soft < own.soft ? starter.soft : undefined;
}

type Amounts = NonNullable<ProcessLimit["amounts"]>;

/** The limit as Node has it, and with `originalOpenFiles`. Undefined if there is none. */
export function openFilesLimit(): { raised: Amounts; original: Amounts } | undefined {
  const own = readLimits(process.pid);
  if (own === undefined) return undefined;
  const raised = { soft: BigInt(own.soft), hard: BigInt(own.hard) };
  return { raised, original: { ...raised, soft: BigInt(originalOpenFiles() ?? own.soft) } };
}

function readLimits(pid: number): ProcessLimits | undefined {
  const file = (name: string) =>
    ignoreErrors(() => readFileSync(`/proc/${pid}/${name}`, "latin1")) ?? "";
  const [, soft, hard] = /^Max open files +(\d+) +(\d+)/m.exec(file("limits")) ?? [];
  const [, parent] = /^PPid:\s+(\d+)/m.exec(file("status")) ?? [];
  if (hard === undefined || parent === undefined) return undefined;
  const isNode =
    pid === process.pid ||
    ignoreErrors(() => readlinkSync(`/proc/${pid}/exe`)) === process.execPath;
  return { soft: Number(soft), hard: Number(hard), parent: Number(parent), isNode };
}
