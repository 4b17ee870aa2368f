/** The life of a member: all listen, and member 0 then runs the task's command. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import type { Server } from "node:net";
import { networkInterfaces } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LAUNCHER_PATH, type LauncherPlan } from "../../worker/protocol/agents/launcher.ts";
import { STOP_SIGNAL_NAMES, TASK_SIGNALS } from "../../worker/protocol/tasks/signals.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { shellQuoted } from "../../worker/std/shell-words.ts";
import { HANDSHAKE_MS, keyOf, openChannel } from "./channel.ts";
import { hostFiles, mpiVariables } from "./hosts.ts";
import { createListener, exitCodeOf } from "./listener.ts";
import { ENTER_PATH, ENTER_SCRIPT } from "./mpi-daemons.ts";

const FOLDER = dirname(LAUNCHER_PATH);
const WAIT_VARIABLE = "RIMROCK_LAUNCHER_WAIT_SECONDS";
/** Other members may still be pulling their image. */
const WAIT_SECONDS = 600;
const LINGER_MS = 2_000;
const NOTICE_MS = 10_000;
const RETRY_MS = { first: 50, most: 1_000 };
const NAMED_MAX = 5;
const STOP_SIGNALS = STOP_SIGNAL_NAMES.map((name) => `SIG${name}` as const);
/** The agent sends these only to this process, but they are meant for the command. */
const PASSED_SIGNALS = TASK_SIGNALS.map((name) => `SIG${name}` as const).filter(
  (name) => !STOP_SIGNALS.some((stop) => stop === name),
);

/** The others would make this process dump its core. */
const REPEATED_SIGNALS = new Set(
  ["HUP", "INT", "KILL", "TERM", "USR1", "USR2"].map((it) => `SIG${it}`),
);

export interface Member {
  readonly plan: LauncherPlan;
  readonly sandbox: string;
  /** The argv that runs `runRemotely`. */
  readonly rsh: readonly string[];
  /** The task's program, then its whole argv. */
  readonly command: readonly string[];
}

/** Returns the exit code. The error is a clause. */
export async function runMember(member: Member): Promise<Result<number, string>> {
  const { plan, sandbox, rsh } = member;
  for (const name of PASSED_SIGNALS) process.on(name, () => undefined);
  writeFileSync(join(sandbox, ENTER_PATH), ENTER_SCRIPT, { mode: 0o755 });
  const words = rsh.map(shellQuoted).join(" ");
  writeFileSync(join(sandbox, FOLDER, "rsh"), `#!/bin/sh\nexec ${words} "$@"\n`, { mode: 0o755 });
  const listening = await listen(plan, sandbox);
  if (!listening.ok) return listening;
  if (plan.index > 0) {
    const signals = STOP_SIGNALS.map((name) => once(process, name).then(() => name));
    const signal = await Promise.race(signals);
    // The commands have the signal too, and member 0 is waiting for what they still write.
    for (const name of STOP_SIGNALS) process.on(name, () => undefined);
    await new Promise((resolve) => listening.value.close(resolve));
    return ok(exitCodeOf(null, signal));
  }
  const ready = await awaitMembers(plan);
  if (!ready.ok) return ready;
  const result = await runCommand(member);
  // `mpirun` may exit a moment before its daemon here, whose connection would then count as lost.
  const closed = new Promise((resolve) => listening.value.close(resolve));
  await Promise.race([closed, sleep(LINGER_MS)]);
  return result;
}

async function listen(plan: LauncherPlan, sandbox: string): Promise<Result<Server, string>> {
  const { secret, index, address, port } = plan;
  const server = createListener(keyOf(secret, index), sandbox);
  const bind = (host: string | undefined): Promise<string | undefined> =>
    once(server.listen({ host, port }), "listening").then(
      () => undefined,
      ({ code, message }: NodeJS.ErrnoException) => code ?? message,
    );
  let failure = await bind(address);
  // Behind NAT, the machine does not have the address that its agent advertises.
  if (failure === "EADDRNOTAVAIL") failure = await bind(undefined);
  if (failure === undefined) return ok(server);
  return err(`member ${index} cannot listen on ${address}:${port}: ${failure}`);
}

async function awaitMembers({ secret, members = [] }: LauncherPlan): Promise<Result<void, string>> {
  const given = process.env[WAIT_VARIABLE];
  const seconds = Number(given ?? WAIT_SECONDS);
  if (!(seconds > 0)) return err(`${WAIT_VARIABLE} must be a number above 0, not '${given}'`);
  const deadlineMs = performance.now() + 1_000 * seconds;
  const missing = new Map(members.map((_, index) => [index, "no response"]));
  missing.delete(0);
  const list = (): string => {
    const named = [...missing].slice(0, NAMED_MAX).map(([index, why]) => {
      return `member ${index} at ${members[index]?.address}:${members[index]?.port} (${why})`;
    });
    const more = missing.size - named.length;
    return named.join(", ") + (more > 0 ? ` and ${more} more` : "");
  };
  const notice = setTimeout(() => console.error(`rimrock: waiting for ${list()}`), NOTICE_MS);
  const waits = members.map(async (member, index) => {
    for (let pauseMs = RETRY_MS.first; missing.has(index); pauseMs *= 1.5) {
      const leftMs = deadlineMs - performance.now();
      if (leftMs <= 0) return;
      const timeoutMs = Math.min(HANDSHAKE_MS, Math.max(leftMs, RETRY_MS.most));
      const opened = await openChannel(member, keyOf(secret, index), timeoutMs);
      if (opened.ok) {
        opened.value.end();
        missing.delete(index);
      } else {
        missing.set(index, opened.error);
        await sleep(Math.min(pauseMs, RETRY_MS.most));
      }
    }
  });
  await Promise.all(waits);
  clearTimeout(notice);
  if (missing.size === 0) return ok(undefined);
  return err(
    `the command was not started: cannot reach ${list()} after ${seconds} s. Allow connections ` +
      `between the agents, or set ${WAIT_VARIABLE} to wait longer`,
  );
}

function runCommand({ plan, sandbox, command }: Member): Promise<Result<number, string>> {
  const { members = [] } = plan;
  const folder = join(sandbox, FOLDER);
  const own = networkInterfaces();
  const variables = mpiVariables(members, { folder, own });
  // For sessions in the task, which do not descend from this process.
  const defaults = Object.entries(variables).map(([name, value]) => {
    return `[ "\${${name}+set}" ] || export ${name}=${shellQuoted(value)}\n`;
  });
  const files = { variables: defaults.join(""), ...hostFiles(members, own) };
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(folder, `${name}.new`), text);
    renameSync(join(folder, `${name}.new`), join(folder, name));
  }
  // The task's own variables win.
  const env = { ...variables, ...process.env };
  // The agent stops every process of a task, so the command decides what such a signal means.
  for (const name of STOP_SIGNALS) process.on(name, () => undefined);
  const [program = "", argv0, ...rest] = command;
  const child = spawn(program, rest, { argv0, env, stdio: "inherit" });
  for (const name of PASSED_SIGNALS) process.on(name, () => child.kill(name));
  return new Promise((resolve) => {
    child.once("exit", (code, signal) => {
      // So the task's status tells a signal from an exit code.
      if (signal && REPEATED_SIGNALS.has(signal))
        process.removeAllListeners(signal).kill(process.pid, signal);
      resolve(ok(exitCodeOf(code, signal)));
    });
    child.once("error", ({ code }: NodeJS.ErrnoException) => {
      const isMissing = code === "ENOENT";
      console.error(`rimrock: cannot run '${program}': ${isMissing ? "not found" : code}`);
      resolve(ok(isMissing ? 127 : 126));
    });
  });
}
