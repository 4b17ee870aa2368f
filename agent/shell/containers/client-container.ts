/** One container that a client launched, as the agent remembers it. */

import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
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
import { ignoreErrors, replacePrivate } from "../../containerizer/host/files.ts";
import type { PipedOutput } from "./output.ts";

/** Its streams, while the agent holds their other ends: of a session. */
export interface SessionPipes {
  readonly stdin: Socket;
  readonly output: PipedOutput;
  /** Nobody will write or read any more. Idempotent. */
  close(): void;
}

export interface ClientContainer extends ClientContainerRecord {
  readonly id: ContainerId;
  /** Undefined: it writes into its sandbox. */
  readonly pipes: SessionPipes | undefined;
  /** Resolves when it has ended and nothing of it is left. */
  readonly ended: Promise<ContainerTermination>;
  termination: ContainerTermination | undefined;
}

export type ContainerCallError =
  /** No such container, or none any more. */
  | { readonly code: "CONTAINER_NOT_FOUND"; readonly chain: ContainerChain }
  | { readonly code: "PARENT_NOT_FOUND"; readonly chain: ContainerChain }
  | { readonly code: "PARENT_NOT_RUNNING"; readonly chain: ContainerChain }
  | { readonly code: "CONTAINER_NOT_RUNNING"; readonly chain: ContainerChain }
  | { readonly code: "CONTAINER_STILL_RUNS"; readonly chain: ContainerChain }
  /** A task's or an executor's: the agent itself removes it. */
  | { readonly code: "CONTAINER_OF_TASK"; readonly chain: ContainerChain }
  | { readonly code: "RESOURCES_MISSING"; readonly chain: ContainerChain }
  | { readonly code: "SIGNAL_UNKNOWN"; readonly signal: number }
  | { readonly code: "INPUT_TAKEN"; readonly chain: ContainerChain }
  | { readonly code: "NO_INPUT"; readonly chain: ContainerChain }
  | { readonly code: "NO_TERMINAL"; readonly chain: ContainerChain }
  /** Neither a session nor at a terminal: what it writes is in its sandbox. */
  | { readonly code: "NO_OUTPUT"; readonly chain: ContainerChain }
  | { readonly code: "INPUT_BROKEN"; readonly chain: ContainerChain; readonly errno: string }
  | { readonly code: "TOO_MANY_CONTAINERS"; readonly limit: number }
  /** `why`: a sentence. CLIENT: it cannot be launched as it was asked for. */
  | { readonly code: "LAUNCH_FAILED"; readonly why: string; readonly fault: "CLIENT" | "AGENT" };

/**
 * Mesos' names of containers: a value of the client's choice, and those of the containers around
 * it.
 *
 * The outermost first; at least one.
 */
export type ContainerChain = readonly string[];

/** Containers inside each other: each is a folder within a folder. */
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

/** As people write it. */
export function chainText(chain: ContainerChain): string {
  return chain.join(".");
}

export function isWithin(chain: ContainerChain, outer: ContainerChain): boolean {
  return chain.length > outer.length && outer.every((value, at) => chain[at] === value);
}

/**
 * The containerizer's name of a container that a client named: clients choose freely, and may
 * choose the same below two parents, or the name of somebody's task.
 */
export function containerizerId(chain: ContainerChain): ContainerId {
  // No value has a NUL in it.
  const hash = createHash("sha256").update(chain.join("\0")).digest("hex").slice(0, 40);
  return generatedId(`client-${hash}`);
}

// The containers that clients launched and that outlive the agent, one file each, written before
// the container is launched: `<directory>/<the containerizer's name of it>`.

export interface ClientContainerRecord {
  readonly chain: ContainerChain;
  /** With no link in it when it was made. */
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

  /** Throws when the folder cannot be read: nothing would be known of what runs. */
  readAll(): ReadonlyMap<ContainerId, ClientContainerRecord> {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    const records = new Map<ContainerId, ClientContainerRecord>();
    for (const name of readdirSync(this.#directory)) {
      const id = containerId(name);
      const record = id.ok ? this.#read(name) : undefined;
      if (id.ok && record !== undefined) records.set(id.value, record);
      // A torn file was not yet followed by a container.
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

  /** Our own writing, so it has the shape it was written in. */
  #read(name: string): ClientContainerRecord | undefined {
    if (name.endsWith(".new")) return undefined;
    return ignoreErrors(() => JSON.parse(readFileSync(join(this.#directory, name), "utf8")));
  }
}
