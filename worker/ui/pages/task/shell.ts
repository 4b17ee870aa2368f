/**
 * One shell in a task's container. Browsers cannot stream a request over HTTP/1.1, so each burst
 * of keys is a request of its own, strictly after the one before.
 */

import type { TaskRecord } from "../../../protocol/records/records.ts";
import type * as agent from "../../../protocol/v1/agent.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { pause } from "../../../sdk/back-off.ts";
import { agentPath } from "../../../sdk/operator.ts";
import { inputRecords } from "../../../sdk/process-stream.ts";
import { PREFIX } from "../../client/links.ts";
import { operator } from "../../client/operator.ts";
import { request } from "../../client/request.ts";

const command: mesos.CommandInfo = {
  shell: false,
  value: "sh",
  arguments: ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"],
  environment: { variables: [{ name: "TERM", value: "xterm-256color" }] },
};

/** Input fails when the shell has just ended, which its output is about to show. */
const OUTPUT_ENDS_MS = 2_000;

export class Shell {
  readonly #agentId: string;
  readonly #id: mesos.ContainerID;
  readonly #end = new AbortController();
  readonly #signal: AbortSignal;
  readonly #waiting: agent.ProcessIO[] = [];
  /** Also true until the session is open. */
  #isSending = true;

  constructor(
    { agent, container_id = "", parent_container_id: outer }: TaskRecord,
    signal: AbortSignal,
  ) {
    // `randomUUID` does not exist on plain http.
    const value = `shell-${crypto.getRandomValues(new Uint32Array(3)).join("-")}`;
    this.#agentId = agent.id;
    this.#id = {
      value,
      parent: { value: container_id, parent: outer ? { value: outer } : undefined },
    };
    this.#signal = AbortSignal.any([signal, this.#end.signal]);
  }

  /** Resolves with a sentence about the end. The agent ends the shell when its output is closed. */
  async run(
    window_size: mesos.TTYInfoWindowSize,
    show: (bytes: Uint8Array) => Promise<void>,
  ): Promise<string> {
    const container_id = this.#id;
    const launch_nested_container_session = {
      container_id,
      command,
      container: { type: "MESOS", tty_info: { window_size } },
    } as const;
    try {
      const output = await operator.openAgentStream(
        this.#agentId,
        { type: "LAUNCH_NESTED_CONTAINER_SESSION", launch_nested_container_session },
        this.#signal,
      );
      void this.#sendAll();
      for await (const { data } of output) if (data?.data) await show(data.data);
    } finally {
      this.#end.abort();
    }
    const { wait_container: ended } = await operator.askAgent(this.#agentId, {
      type: "WAIT_CONTAINER",
      wait_container: { container_id },
    });
    const status = ended?.exit_status;
    if (status === undefined)
      return `The shell exited: ${ended?.message ?? "the cause is unknown"}.`;
    return status & 127
      ? `The shell was killed by signal ${status & 127}.`
      : `The shell exited with code ${status >> 8}.`;
  }

  type(text: string): void {
    this.#send({ type: "DATA", data: { type: "STDIN", data: new TextEncoder().encode(text) } });
  }

  resize(window_size: mesos.TTYInfoWindowSize): void {
    this.#send({ type: "CONTROL", control: { type: "TTY_INFO", tty_info: { window_size } } });
  }

  #send(io: agent.ProcessIO): void {
    this.#waiting.push(io);
    if (!this.#isSending) void this.#sendAll();
  }

  async #sendAll(): Promise<void> {
    const headers = {
      "Content-Type": "application/recordio",
      "Message-Content-Type": "application/x-protobuf",
    };
    this.#isSending = true;
    try {
      while (this.#waiting.length > 0) {
        const body = await new Response(inputRecords(this.#burst())).arrayBuffer();
        await request(PREFIX + agentPath(this.#agentId), {
          method: "POST",
          headers,
          body,
          signal: this.#signal,
        });
      }
      this.#isSending = false;
    } catch (error) {
      // Keys after a lost burst could complete another command than the one typed.
      await pause(OUTPUT_ENDS_MS, this.#signal);
      this.#end.abort(error);
    }
  }

  async *#burst(): AsyncGenerator<agent.CallAttachContainerInput> {
    yield { type: "CONTAINER_ID", container_id: this.#id };
    for (const process_io of this.#waiting.splice(0)) yield { type: "PROCESS_IO", process_io };
  }
}
