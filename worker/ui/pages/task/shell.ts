/** One shell in a task's container. */

import type { TaskRecord } from "../../../protocol/records/records.ts";
import type * as agent from "../../../protocol/v1/agent.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { pause } from "../../../sdk/back-off.ts";
import { Inbox } from "../../../sdk/scheduler/inbox.ts";
import { PREFIX } from "../../client/links.ts";
import { operator } from "../../client/operator.ts";
import { refresh } from "../../client/request.ts";

const command: mesos.CommandInfo = {
  shell: false,
  value: "sh",
  arguments: ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"],
  environment: { variables: [{ name: "TERM", value: "xterm-256color" }] },
};

/** Input fails when the shell has just ended, which its output is about to show. */
const OUTPUT_ENDS_MS = 2_000;
const RENEWAL_MS = 30_000;

export class Shell {
  readonly #agentId: string;
  readonly #id: mesos.ContainerID;
  readonly #end = new AbortController();
  readonly #signal: AbortSignal;
  readonly #typed = new Inbox<agent.ProcessIO>(1);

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
      void this.#keepSignedOn();
      for await (const { data } of output) if (data?.data) await show(data.data);
    } finally {
      this.#end.abort();
      this.#typed.end();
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
    this.#typed.put({
      type: "DATA",
      data: { type: "STDIN", data: new TextEncoder().encode(text) },
    });
  }

  resize(window_size: mesos.TTYInfoWindowSize): void {
    this.#typed.put({ type: "CONTROL", control: { type: "TTY_INFO", tty_info: { window_size } } });
  }

  /** The output ends with a single sign-on token, unless the agent is called with a newer one. */
  async #keepSignedOn(): Promise<void> {
    for (;;) {
      await pause(RENEWAL_MS, this.#signal);
      try {
        if (this.#signal.aborted || !(await refresh(PREFIX))) return;
        await operator.askAgent(this.#agentId, { type: "GET_HEALTH" }, { signal: this.#signal });
      } catch {
        // The next round tries again. If the failure lasts, the output reports its end.
      }
    }
  }

  async #sendAll(): Promise<void> {
    try {
      await operator.sendAgentInput(this.#agentId, this.#input(), this.#signal);
    } catch (error) {
      // Keys after a lost burst could complete another command than the one typed.
      await pause(OUTPUT_ENDS_MS, this.#signal);
      this.#end.abort(error);
    }
  }

  async *#input(): AsyncGenerator<agent.CallAttachContainerInput> {
    yield { type: "CONTAINER_ID", container_id: this.#id };
    for (let io = await this.#typed.take(); io; io = await this.#typed.take())
      yield { type: "PROCESS_IO", process_io: io };
  }
}
