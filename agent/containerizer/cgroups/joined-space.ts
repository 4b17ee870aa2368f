/**
 * Opens a running container's namespaces for a nested command. The process's identity is verified
 * after they are open, so a reused PID cannot lead into the wrong ones.
 */
import { closeSync, openSync, readlinkSync } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors } from "../../system/files.ts";
import type { LaunchError } from "../containerizer.ts";
import { isAlive } from "../supervisor/ends.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import type { Confined, JoinedNamespaces } from "../supervisor/isolation.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import { FIRST_DESCRIPTOR } from "../supervisor/supervisor.ts";

/** nsenter's option for each file. A supervisor is in the PID namespace only by its children. */
const OPTIONS = {
  mnt: "--mount",
  pid_for_children: "--pid",
  pid: "--pid",
  ipc: "--ipc",
  uts: "--uts",
  net: "--net",
} as const;
type NamespaceFile = keyof typeof OPTIONS;
const ALL: readonly NamespaceFile[] = ["mnt", "pid_for_children", "ipc", "uts"];

/** Undefined if the outer container has no namespaces of its own. */
export function joinedNamespaces(
  outer: Confined,
): Result<JoinedNamespaces | undefined, LaunchError> {
  const { containerId } = outer;
  const opened = openNamespaces(outer.started?.supervisor, ALL);
  if (opened === undefined) return err({ code: "CONTAINER_NOT_RUNNING", containerId });
  const { options, descriptors } = opened;
  if (descriptors.length === 0) return ok(undefined);
  const nsenter = findProgram("nsenter");
  const enter = [...options, ...networkOption(outer.started?.supervisor)];
  if (nsenter !== undefined) return ok({ kind: "JOINED", enter: [nsenter, ...enter], descriptors });
  for (const descriptor of descriptors) closeSync(descriptor);
  const why = "the program nsenter is missing; install util-linux";
  return err({ code: "NOT_SUPPORTED", what: "access to another container's namespaces", why });
}

/**
 * By path, because a shell has no fifth descriptor free. Should the PID be reused meanwhile, the
 * container has ended, and neither its PID namespace nor its OCI runtime admits a new process.
 */
function networkOption(process: ProcessIdentity | undefined): readonly string[] {
  const path = `/proc/${process?.pid}/ns/net`;
  const isHosts = ignoreErrors(() => readlinkSync(path)) === readlinkSync("/proc/self/ns/net");
  return isHosts ? [] : [`${OPTIONS.net}=${path}`];
}

export interface OpenNamespaces {
  /** For nsenter(1). */
  readonly options: readonly string[];
  readonly descriptors: readonly number[];
}

/** Opens the namespaces that differ from the agent's. Undefined if the process has ended. */
export function openNamespaces(
  process: ProcessIdentity | undefined,
  files: readonly NamespaceFile[],
  firstDescriptor = FIRST_DESCRIPTOR,
): OpenNamespaces | undefined {
  if (process === undefined) return undefined;
  const descriptors: number[] = [];
  const options: string[] = [];
  let isThere = false;
  try {
    for (const name of files) {
      const path = `/proc/${process.pid}/ns/${name}`;
      if (readlinkSync(path) === readlinkSync(`/proc/self/ns/${name}`)) continue;
      options.push(`${OPTIONS[name]}=/proc/self/fd/${firstDescriptor + descriptors.length}`);
      descriptors.push(openSync(path, "r"));
    }
    isThere = isAlive(process);
  } catch {
    // The process has just ended.
  }
  if (isThere) return { options, descriptors };
  for (const descriptor of descriptors) closeSync(descriptor);
  return undefined;
}
