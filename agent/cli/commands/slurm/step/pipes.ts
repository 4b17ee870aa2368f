/**
 * Pipes for tasks. Node would give them sockets, which a task cannot open as /dev/stdout, and it
 * cannot create a pipe. So a shell creates them, and this process opens them through /proc.
 */

import { spawn } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import { Socket } from "node:net";
import { createInterface } from "node:readline";

export interface Pipe {
  readonly read: number;
  readonly write: number;
}

/** Each stage of the pipeline but the first names the pipe that is its input, and waits. */
const STAGE = "p() { exec 4<&0; read -r pid _ </proc/self/stat; echo $pid >&3; read -r _ <&3; }";

export async function makePipes(count: number): Promise<Pipe[]> {
  const pipes: Pipe[] = [];
  if (count === 0) return pipes;
  const script = `${STAGE}; :${" | p".repeat(count)}`;
  const holder = spawn("/bin/sh", ["-c", script], {
    env: {},
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  const control = holder.stdio[3];
  if (!(control instanceof Socket)) throw new Error("cannot start /bin/sh");
  holder.on("error", (error) => control.destroy(error));
  // It gives up at the limit on processes, and the stages that it has started would wait forever.
  holder.on("exit", () => control.end());
  try {
    for await (const pid of createInterface(control)) {
      const path = `/proc/${pid}/fd/4`;
      pipes.push({
        write: openSync(path, constants.O_WRONLY),
        read: openSync(path, constants.O_RDONLY),
      });
      if (pipes.length === count) return pipes;
    }
  } finally {
    control.destroy();
  }
  for (const { read, write } of pipes) for (const end of [read, write]) closeSync(end);
  throw new Error("cannot create pipes for the tasks");
}
