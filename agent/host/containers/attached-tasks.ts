/**
 * Gives a one-off task's streams to a client. See protocol/services/one-off.ts.
 *
 * 1. The command does not start without its client, so one that was canceled never runs later.
 * 2. The container ends when its client leaves, or with the agent process.
 */

import { createHash } from "node:crypto";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { ATTACHED_LABEL } from "../../../worker/protocol/services/one-off.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, type Result } from "../../../worker/std/result.ts";
import type {
  ContainerId,
  Containerizer,
  ContainerSpec,
  Launched,
} from "../../containerizer/containerizer.ts";
import type { RunRow } from "../../core/rows.ts";
import { decodeStored } from "../../core/stored.ts";
import { deferred } from "../../system/waiting.ts";
import { openPipes } from "./input.ts";
import { type OutputReader, PipedOutput, untilEnded } from "./output.ts";

const ATTACH_MS = 30_000;

/** A client learns a container's id only once it runs, so it names this one by its task. */
export function attachedNameOf(frameworkId: string, taskId: string): string {
  return createHash("sha256").update(`${frameworkId} ${taskId}`).digest("hex");
}

export function attachmentOf({ labels }: mesos.TaskInfo): string | undefined {
  return labels?.labels?.find(({ key }) => key === ATTACHED_LABEL)?.value;
}

/** Searching the text is cheaper than decoding it. */
export function isAttached({ info }: RunRow): boolean {
  return info.includes(ATTACHED_LABEL) && !!attachmentOf(decodeStored("mesos.v1.TaskInfo", info));
}

type Start = (spec: ContainerSpec) => Promise<Result<Launched, string>>;

export class AttachedTasks {
  readonly #containerizer: Containerizer;
  readonly #waiting = new Map<ContainerId, () => Promise<OutputReader | undefined>>();
  readonly #inputs = new Map<ContainerId, { socket: Socket; isTerminal: boolean }>();

  constructor(containerizer: Containerizer) {
    this.#containerizer = containerizer;
  }

  /** `attachment`: the value of the task's label. The error is a sentence. */
  async launch(spec: ContainerSpec, attachment: string, start: Start): ReturnType<Start> {
    const { containerId: id } = spec;
    const [arrived, output] = [deferred<true>(), deferred<OutputReader | undefined>()];
    this.#waiting.set(id, () => {
      arrived.resolve(true);
      return output.promise;
    });
    try {
      const hasClient = await Promise.race([
        arrived.promise,
        sleep(ATTACH_MS, false, { ref: false }),
      ]);
      if (!hasClient) return err(`No client attached within ${ATTACH_MS / 1_000} s`);
      const pipes = await openPipes();
      if (!pipes.ok) return pipes;
      const { streams, stdin, stdout, stderr, closeStreams } = pipes.value;
      // `writeAll` reports a broken input.
      stdin.on("error", () => {});
      const [, rows, columns] = /^(\d{1,5})x(\d{1,5})$/.exec(attachment) ?? [];
      const size = rows && { terminal: { rows: Number(rows), columns: Number(columns) } };
      const launched = await start({ ...spec, ...size, streams }).finally(closeStreams);
      const leave = (): void => {
        this.#inputs.delete(id);
        for (const end of [stdin, stdout, stderr]) end.destroy();
      };
      if (!launched.ok) {
        leave();
        return launched;
      }
      this.#inputs.set(id, { socket: stdin, isTerminal: Boolean(size) });
      const piped = new PipedOutput({ stdout, stderr }).attach();
      const { next, close } = untilEnded(piped, this.#containerizer.wait(id));
      output.resolve({
        next,
        close: () => {
          close();
          // At the end of its input, a command might commit half of what it was sent.
          if (this.#inputs.has(id)) void this.#containerizer.destroy(id).finally(leave);
        },
      });
      return launched;
    } finally {
      this.#waiting.delete(id);
      output.resolve(undefined);
    }
  }

  /** Starts the command. Undefined if it waits for no client, or fails to start. */
  async attach(id: ContainerId): Promise<OutputReader | undefined> {
    const start = this.#waiting.get(id);
    this.#waiting.delete(id);
    return await start?.();
  }

  inputOf(id: ContainerId): { readonly socket: Socket; readonly isTerminal: boolean } | undefined {
    return this.#inputs.get(id);
  }
}
