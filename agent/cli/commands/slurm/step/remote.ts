/** Both ends of the connection to another node, which goes through the gang's launcher. */

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";
import type { TLSSocket } from "node:tls";
import {
  LAUNCHER_PATH,
  type LauncherPlan,
} from "../../../../../worker/protocol/agents/launcher.ts";
import { STOP_SIGNAL_NAMES } from "../../../../../worker/protocol/tasks/signals.ts";
import * as channel from "../../../../gang-launcher/channel.ts";
import { JOB_FOLDER } from "../environment.ts";
import type { Caller } from "./caller.ts";
import type { Connect, Report } from "./messages.ts";
import { say, writeFully } from "./output.ts";
import { NodeTasks } from "./tasks.ts";

const { FRAME } = channel;
const FRAME_BYTES = 512 * 1_024;
export const SERVE = "--serve-node";
const START = `export RIMROCK_SLURM_DIR="$MESOS_SANDBOX/${JOB_FOLDER}"; exec "$RIMROCK_SLURM_DIR/bin/srun" ${SERVE}`;

export function connectTo({ folder }: Caller, index: number, name: string): Connect {
  const sandbox = dirname(folder);
  // Written by the runs framework.
  const plan: LauncherPlan = JSON.parse(readFileSync(join(sandbox, LAUNCHER_PATH), "utf8"));
  const member = plan.members?.[index];
  if (member === undefined) throw new Error("only the job's first node can start tasks on others");
  return (report) => {
    let isDone = false;
    const lose = (why: string): undefined => {
      if (isDone) return;
      report({ type: "FAILED", why: `${name}: ${why}` });
      report({ type: "DONE" });
    };
    const reports = new PassThrough();
    createInterface(reports)
      .on("line", (line) => {
        // The last line may be cut off. `serveNode` wrote the others.
        const message: Report | undefined = line.endsWith("}") ? JSON.parse(line) : undefined;
        isDone ||= message?.type === "DONE";
        if (message) report(message);
      })
      .on("close", () => lose("lost the connection"));
    const begin = (socket: TLSSocket): TLSSocket => {
      const request: channel.RunRequest = { command: START, directory: sandbox, sandbox };
      channel.send(socket, FRAME.RUN, Buffer.from(JSON.stringify(request)));
      channel.onFrames(socket, (kind, payload) => {
        if (kind === FRAME.STDOUT) reports.write(payload);
        if (kind === FRAME.STDERR) say(`${payload}`.trimEnd());
      });
      return socket.once("close", () => reports.end());
    };
    const opened = channel
      .openChannel(member, channel.keyOf(plan.secret, index))
      .then((it) => (it.ok ? begin(it.value) : lose(`cannot connect: ${it.error}`)));
    return (command) => {
      const bytes = Buffer.from(`${JSON.stringify(command)}\n`);
      void opened.then((socket) => {
        for (let at = 0; socket?.writable && at < bytes.length; at += FRAME_BYTES)
          channel.send(socket, FRAME.STDIN, bytes.subarray(at, at + FRAME_BYTES));
      });
    };
  };
}

/** Runs the tasks that the job's first node orders. Returns the exit code. */
export function serveNode(caller: Caller): Promise<number> {
  // When the job stops, the tasks get these too, and their last output must still be passed on.
  for (const name of STOP_SIGNAL_NAMES) process.on(`SIG${name}`, () => undefined);
  return new Promise((resolve) => {
    const abandon = (): void => {
      tasks.signal("SIGKILL");
      resolve(1);
    };
    const tasks = new NodeTasks(caller, (report) => {
      try {
        writeFully(1, Buffer.from(`${JSON.stringify(report)}\n`));
        if (report.type === "DONE") resolve(0);
      } catch {
        abandon();
      }
    });
    createInterface(process.stdin)
      .on("line", (line) => line.endsWith("}") && tasks.handle(JSON.parse(line)))
      .on("error", abandon)
      .on("close", abandon);
  });
}
