/** The agent's end of a socket on which a shell reads commands, and responds in lines. */
import type { ChildProcess } from "node:child_process";
import { Socket } from "node:net";
import { assert } from "../../../worker/std/assert.ts";

export class ShellSocket {
  readonly #socket: Socket;
  #text = "";
  #wake: (() => void) | undefined;

  constructor(child: ChildProcess, descriptor: number) {
    const socket = Array.from<unknown>(child.stdio)[descriptor];
    assert(socket instanceof Socket, "node:child_process makes its pipes of sockets");
    this.#socket = socket.unref();
    // An error means that the shell has exited, which `line` reports.
    socket.on("error", () => {}).on("close", () => this.#wake?.());
    socket.on("data", (data) => {
      this.#text += data.toString("latin1");
      this.#wake?.();
    });
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  write(text: string): void {
    this.#socket.write(text);
  }

  /** Undefined once the socket is closed. Only one caller may wait at a time. */
  async line(): Promise<string | undefined> {
    while (!this.#text.includes("\n")) {
      if (!this.isOpen) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const line = this.#text.slice(0, this.#text.indexOf("\n"));
    this.#text = this.#text.slice(line.length + 1);
    return line;
  }

  close(): void {
    this.#socket.destroy();
  }
}
