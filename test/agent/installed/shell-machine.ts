/** A virtual machine with a shell on its serial line. Its `Guest.script` must be `SHELL`. */
import { defined } from "../../../worker/std/assert.ts";
import { startProcess, type TestProcess, textOf, until } from "../../e2e/harness.ts";

/** An emulated machine is slow. */
export const PATIENCE_MS = 600_000;

/**
 * Makes a power cut lose all that was not synced, however slow the machine is: the kernel neither
 * writes data after 30 s, nor guesses where a program has left out a sync. Then runs each line.
 */
export const SHELL = `echo 0 >/proc/sys/vm/dirty_writeback_centisecs
mount -o remount,noauto_da_alloc /
exec </dev/ttyS0
stty -echo
while printf '\\nEXIT %s\\n' $?; read -r line; do sh -ec "$line" </dev/null; done
`;

export class ShellMachine {
  #qemu: TestProcess | undefined;

  /** The command starts QEMU. Resolves when the shell responds. */
  async start(command: string, argv: readonly string[]): Promise<void> {
    this.#qemu = startProcess(command, argv, { stdio: "pipe" });
    await this.#outputFrom(0, PATIENCE_MS);
  }

  /** The guest's page cache ends with QEMU. */
  async cutPower(): Promise<void> {
    const qemu = defined(this.#qemu, "the machine was booted");
    qemu.child.kill("SIGKILL");
    await qemu.ended;
  }

  /** Runs one line, and returns its stdout and stderr. Throws with them if it fails. */
  sh(line: string, withinMs = PATIENCE_MS): Promise<string> {
    const { child, out } = defined(this.#qemu, "the machine was booted");
    child.stdin?.write(`${line}\n`);
    return this.#outputFrom(out.length, withinMs);
  }

  async #outputFrom(start: number, withinMs: number): Promise<string> {
    const qemu = defined(this.#qemu, "the machine was booted");
    const isEnd = (line: string, at: number): boolean => at >= start && /^EXIT \d+$/.test(line);
    await until(() => qemu.out.some(isEnd), {
      what: () => `the machine's shell responds:\n${textOf(qemu).slice(-3_000)}`,
      withinMs,
      unless: () => qemu.child.exitCode !== null || qemu.child.signalCode !== null,
    });
    const end = qemu.out.findIndex(isEnd);
    const output = qemu.out.slice(start, end).join("\n").trim();
    if (qemu.out[end] !== "EXIT 0") throw new Error(`${qemu.out[end]}: ${output}`);
    return output;
  }
}
