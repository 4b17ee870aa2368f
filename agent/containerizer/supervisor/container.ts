/** What the containerizer remembers of one container while it has not been removed. */
import { readlinkSync } from "node:fs";
import { basename } from "node:path";
import type {
  ContainerId,
  ContainerTermination,
  Limitation,
  TerminalSize,
} from "../containerizer.ts";
import { ignoreErrors } from "../host/files.ts";
import { deferred } from "../host/waiting.ts";
import { type Confined, signalProcess } from "./isolation.ts";
import type { Records, StartedRecord } from "./records.ts";

/** RUNNING → ENDING (its command has ended, the rest of it is being killed) → ENDED. */
export type ContainerState = "RUNNING" | "ENDING" | "ENDED";

export class Container implements Confined {
  readonly containerId: ContainerId;
  readonly vouched: boolean;
  readonly inside: ContainerId | undefined;
  readonly groupId: ContainerId | undefined;
  readonly #end = deferred<ContainerTermination>();
  /** Resolves when the state becomes ENDED. */
  readonly ended = this.#end.promise;
  state: ContainerState = "RUNNING";
  /** It was asked to end, and lasts until none of its processes is left. */
  hasGrace: boolean;
  /** Its command is to have a terminal, which is not there yet as far as anybody knows. */
  awaitsTerminal = false;
  /** The latest that somebody asked for. */
  terminalSize: TerminalSize | undefined;
  /** Its command has ended, others have not. */
  isDraining = false;
  /** Why it is being ended, when that is a limit that it went beyond. */
  limitation: Limitation | undefined;
  supervisorPid: number | undefined;
  readonly #records: Records;
  #started: StartedRecord | undefined;

  constructor(records: Records, fields: Omit<Confined, "started"> & Pick<Container, "hasGrace">) {
    this.#records = records;
    this.containerId = fields.containerId;
    this.hasGrace = fields.hasGrace;
    this.vouched = fields.vouched;
    this.inside = fields.inside;
    this.groupId = fields.groupId;
    this.supervisorPid = fields.supervisorPid;
  }

  /** Read from disk until it is complete: a launch does not wait for the supervisor to write it. */
  get started(): StartedRecord | undefined {
    if (this.#started?.commandPid === undefined) {
      const started = this.#records.started(this.containerId);
      this.#started = typeof started === "string" ? undefined : started;
    }
    return this.#started;
  }

  end(termination: ContainerTermination): void {
    this.state = "ENDED";
    this.supervisorPid = undefined;
    this.#end.resolve(termination);
  }
}

/** Undefined: the container has none, as when it lives in no other one's namespaces. */
function gatewayOf({ inside, started }: Confined): number | undefined {
  const leader = inside === undefined ? undefined : started?.commandPid;
  return leader !== undefined && isNsenter(leader) ? leader : undefined;
}

/**
 * The nsenter(1) that waits, in the place of a command's own parent, for a command inside another
 * container. It has to outlive the command: it takes note of the command's end and dies the same
 * way. Were it gone, a command that has ended would be left to the machine's first process to
 * bury, and one that never does keeps the outer container's process id namespace from ending.
 *
 * Whom a signal for the container is for; the gateway itself only while it is alone.
 */
export function commandsAmong(pids: readonly number[], container: Confined): readonly number[] {
  const gateway = gatewayOf(container);
  const others = pids.filter((pid) => pid !== gateway);
  return others.length === 0 ? pids : others;
}

/** SIGKILLs what is behind the gateway, which then ends by itself. False: there is no gateway. */
export function killBehindGateway(pids: readonly number[], container: Confined): boolean {
  const gateway = gatewayOf(container);
  if (gateway === undefined) return false;
  for (const pid of pids) if (pid !== gateway) signalProcess(pid, "SIGKILL");
  return true;
}

function isNsenter(pid: number): boolean {
  return ignoreErrors(() => basename(readlinkSync(`/proc/${pid}/exe`))) === "nsenter";
}
