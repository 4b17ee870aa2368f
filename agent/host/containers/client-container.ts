/** Containers that clients launch: their state, errors, names and records. */

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { checkContainerId } from "../../../worker/protocol/identifiers.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import {
  type ContainerId,
  type ContainerTermination,
  containerId,
  generatedId,
} from "../../containerizer/containerizer.ts";
import { ignoreErrors, makeDirectory, replacePrivate } from "../../system/files.ts";
import type { PipedOutput } from "./output.ts";

/** The agent's ends of a session's streams. */
export interface SessionPipes {
  readonly stdin: Socket;
  readonly output: PipedOutput;
  /** Idempotent. */
  close(): void;
}

export interface ClientContainer extends ClientContainerRecord {
  readonly id: ContainerId;
  /** Undefined if its output goes to its sandbox. */
  readonly pipes: SessionPipes | undefined;
  /** Resolves when it has ended and is cleaned up. */
  readonly ended: Promise<ContainerTermination>;
  termination: ContainerTermination | undefined;
}

export type ContainerCallError =
  | { readonly code: "CONTAINER_NOT_FOUND"; readonly chain: ContainerChain }
  | { readonly code: "PARENT_NOT_FOUND"; readonly chain: ContainerChain }
  | { readonly code: "PARENT_NOT_RUNNING"; readonly chain: ContainerChain }
  | { readonly code: "CONTAINER_NOT_RUNNING"; readonly chain: ContainerChain }
  | { readonly code: "CONTAINER_STILL_RUNS"; readonly chain: ContainerChain }
  /** It belongs to a task or an executor, so only the agent removes it. */
  | { readonly code: "CONTAINER_OF_TASK"; readonly chain: ContainerChain }
  | { readonly code: "RESOURCES_MISSING"; readonly chain: ContainerChain }
  | { readonly code: "SIGNAL_UNKNOWN"; readonly signal: number }
  | { readonly code: "INPUT_TAKEN"; readonly chain: ContainerChain }
  | { readonly code: "NO_INPUT"; readonly chain: ContainerChain }
  | { readonly code: "NO_TERMINAL"; readonly chain: ContainerChain }
  /** It is not a session and has no terminal, so its output is in its sandbox. */
  | { readonly code: "NO_OUTPUT"; readonly chain: ContainerChain }
  | { readonly code: "INPUT_BROKEN"; readonly chain: ContainerChain; readonly errno: string }
  | { readonly code: "TOO_MANY_CONTAINERS"; readonly limit: number }
  /** `why` is a sentence. CLIENT: the request is at fault. */
  | { readonly code: "LAUNCH_FAILED"; readonly why: string; readonly fault: "CLIENT" | "AGENT" };

/** The values of a Mesos ContainerID and its parents, outermost first. Never empty. */
export type ContainerChain = readonly string[];

/** Each level of nesting adds to the sandbox's path. */
const DEPTH_MAX = 32;

/** The error is the rest of a sentence that begins with the id. */
export function chainOf(
  id: mesos.ContainerID,
): Result<ContainerChain, { readonly value: string; readonly why: string }> {
  const chain: string[] = [];
  for (let at: mesos.ContainerID | undefined = id; at !== undefined; at = at.parent) {
    const why = checkContainerId(at.value);
    if (why !== undefined) return err({ value: at.value, why });
    if (chain.unshift(at.value) > DEPTH_MAX) {
      return err({ value: id.value, why: `must not have more than ${DEPTH_MAX - 1} parents` });
    }
  }
  return ok(chain);
}

export function messageOf(chain: ContainerChain): mesos.ContainerID {
  const [value = "", ...outer] = chain.toReversed();
  if (outer.length === 0) return { value };
  return { value, parent: messageOf(outer.toReversed()) };
}

export function chainText(chain: ContainerChain): string {
  return chain.join(".");
}

export function isWithin(chain: ContainerChain, outer: ContainerChain): boolean {
  return chain.length > outer.length && outer.every((value, at) => chain[at] === value);
}

/** Hashes the chain, because a client may reuse a name under another parent, or pick a task's. */
export function containerizerId(chain: ContainerChain): ContainerId {
  // No value contains a NUL.
  const hash = createHash("sha256").update(chain.join("\0")).digest("hex").slice(0, 40);
  return generatedId(`client-${hash}`);
}

// A container that outlives the agent has the record `<directory>/<id>`, written before launch.

export interface ClientContainerRecord {
  readonly chain: ContainerChain;
  /** Free of symlinks when it was created. */
  readonly sandboxDirectory: string;
  readonly hasTerminal: boolean;
  /** The container whose namespaces and limits it shares, if any. */
  readonly inside?: ContainerId;
  /** Sessions inside it inherit this. */
  readonly environment: Readonly<Record<string, string>>;
  readonly user?: string;
}

export class ClientContainerRecords {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Throws if the directory is unreadable, since running containers would go unnoticed. */
  readAll(): ReadonlyMap<ContainerId, ClientContainerRecord> {
    makeDirectory(this.#directory, 0o700);
    const records = new Map<ContainerId, ClientContainerRecord>();
    for (const name of readdirSync(this.#directory)) {
      const id = containerId(name);
      const record = id.ok ? this.#read(name) : undefined;
      if (id.ok && record !== undefined) records.set(id.value, record);
      // A torn record means that its container was never launched.
      else rmSync(join(this.#directory, name), { force: true, recursive: true });
    }
    return records;
  }

  /** The error is a sentence. */
  write(id: ContainerId, record: ClientContainerRecord): Result<void, string> {
    const path = join(this.#directory, id);
    const written = replacePrivate(path, JSON.stringify(record), ".new");
    return written.ok ? written : err(`cannot write ${path}: ${written.error.errno}`);
  }

  remove(id: ContainerId): void {
    rmSync(join(this.#directory, id), { force: true });
  }

  /** Only `write` creates these files, so the shape is known. */
  #read(name: string): ClientContainerRecord | undefined {
    if (name.endsWith(".new")) return undefined;
    return ignoreErrors(() => JSON.parse(readFileSync(join(this.#directory, name), "utf8")));
  }
}
