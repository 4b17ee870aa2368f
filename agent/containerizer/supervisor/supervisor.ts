/** Starts a detached supervisor, which does the common setup and then waits for instructions. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { Socket } from "node:net";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { LaunchError, StandardStreams } from "../containerizer.ts";
import { errnoOf } from "../host/files.ts";
import type { HostTools } from "./host-tools.ts";
import { MACHINE_DESCRIPTOR } from "./instructions.ts";
import { COMMAND_FUNCTIONS, SUPERVISOR_SCRIPT } from "./script.ts";

/** Everything that must be known at its start. Supervisors of one kind are interchangeable. */
export interface SupervisorKind {
  /** The argv prefix that enters its namespaces. */
  readonly enter: readonly string[];
  /** They include a new PID namespace. */
  readonly hasInit: boolean;
  /** It gets a descriptor of the host's root directory. */
  readonly seesMachine: boolean;
  /** Mounts that a spare can make in advance. */
  readonly mounts: { readonly program: string; readonly table: string } | undefined;
}

export interface SupervisorStart {
  readonly kind: SupervisorKind;
  readonly tools: HostTools;
  /** Path of its records without suffix. */
  readonly record: string;
  readonly streams: StandardStreams;
  /** Passed as descriptors 5 and up. */
  readonly descriptors?: readonly number[];
}

const CONTROL_DESCRIPTOR = 9;
/** The supervisor has descriptors 5 to 8 free for namespaces; later shells close them. */
export const FIRST_DESCRIPTOR = 5;

export class Supervisor {
  readonly pid: number;
  /** Resolves with its signal or exit status, as text. */
  readonly ended: Promise<string>;
  /** Resolves when the socket closes: the command has started, or never will. */
  readonly taken: Promise<void>;
  isGone = false;
  readonly #control: Socket;

  constructor(child: ChildProcess, pid: number, control: Socket) {
    this.pid = pid;
    this.#control = control;
    this.ended = new Promise((resolve) => {
      child.once("exit", (code, signal) => {
        this.isGone = true;
        resolve(signal ?? `status ${code}`);
      });
    });
    this.taken = new Promise((resolve) => control.once("close", () => resolve()));
    // An error means that it has exited, which `ended` reports.
    control.on("error", () => {});
    control.write(COMMAND_FUNCTIONS);
    // A paused socket would never emit "close".
    control.resume();
    // A container must not keep the agent process alive.
    child.unref();
    control.unref();
  }

  /** Sends setup steps. Resolves to true when they are done, or false if the shell exits. */
  prepare(text: string): Promise<boolean> {
    // The shell answers on the same socket.
    this.#control.write(`${text}echo prepared >&0\n`);
    const control = this.#control;
    return Promise.race([
      new Promise<boolean>((resolve) => control.once("data", () => resolve(true))),
      this.taken.then(() => false),
    ]);
  }

  /** Sends the final script, which starts the command. */
  run(text: string): void {
    this.#control.end(text);
  }

  /** Closes the socket, so that the supervisor exits as it would if the agent died. */
  dismiss(): void {
    this.#control.destroy();
  }
}

/** Starts it in a new session. It inherits only the descriptors named here. */
export async function startSupervisor(
  start: SupervisorStart,
): Promise<Result<Supervisor, LaunchError>> {
  const { kind, streams } = start;
  const [file = start.tools.sh, ...argv] = supervisorArgv(start);
  let machine: number | undefined;
  let child: ChildProcess;
  try {
    if (kind.seesMachine) machine = openSync("/", "r");
    child = spawn(file, argv, {
      cwd: "/",
      detached: true,
      env: { LC_ALL: "C" },
      stdio: [
        streams.stdin ?? "ignore",
        streams.stdout,
        streams.stderr,
        // 3 and 4 are the supervisor's own.
        "ignore",
        "ignore",
        ...extraDescriptors(start.descriptors ?? [], machine),
        "pipe",
      ],
    });
  } catch (cause) {
    return err({ code: "SPAWN_FAILED", path: file, errno: errnoOf(cause) });
  } finally {
    if (machine !== undefined) closeSync(machine);
  }
  const spawned = child;
  if (spawned.pid === undefined) {
    const cause = await new Promise((resolve) => spawned.once("error", resolve));
    return err({ code: "SPAWN_FAILED", path: file, errno: errnoOf(cause) });
  }
  const control = Array.from<unknown>(spawned.stdio)[CONTROL_DESCRIPTOR];
  assert(control instanceof Socket, "node:child_process makes its pipes of sockets");
  return ok(new Supervisor(spawned, spawned.pid, control));
}

function supervisorArgv({ kind, tools, record }: SupervisorStart): readonly string[] {
  const { sh, leader, env, setsid, envSignalOptions: signals } = tools;
  const shell = [setsid, sh, "-s", "rimrock-command"];
  const become = signals.length === 0 ? shell : [env, ...signals, ...shell];
  const init = kind.hasInit ? "init" : "";
  // A file that is open for writing in the container's copy of a mount keeps that copy writable.
  const path = kind.seesMachine ? `/proc/self/fd/${MACHINE_DESCRIPTOR}${record}` : record;
  const script = ["-c", SUPERVISOR_SCRIPT, "rimrock-supervisor", path, init];
  return [...kind.enter, leader, ...script, ...become];
}

function extraDescriptors(given: readonly number[], machine?: number): (number | "ignore")[] {
  const length = CONTROL_DESCRIPTOR - FIRST_DESCRIPTOR;
  const all = Array.from({ length }, (_, index) => given[index] ?? "ignore");
  assert(given.length <= all.length, "descriptors 5 to 8 are free");
  if (machine === undefined) return all;
  const at = MACHINE_DESCRIPTOR - FIRST_DESCRIPTOR;
  assert(all[at] === "ignore", "what has mounts of its own joins at most three namespaces");
  return all.with(at, machine);
}
