/** Starts a detached supervisor, which enters its namespaces and then waits for instructions. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { deferred } from "../../system/waiting.ts";
import type { LaunchError, StandardStreams } from "../containerizer.ts";
import type { HostTools } from "./host-tools.ts";
import { MACHINE_DESCRIPTOR } from "./instructions.ts";
import { COMMAND_FUNCTIONS, SUPERVISOR_SCRIPT } from "./script.ts";
import { ShellSocket } from "./shell-socket.ts";
import type { TemplatePlan } from "./template.ts";

/** Everything that must be known at its start. Supervisors of one kind are interchangeable. */
export interface SupervisorKind {
  /** The argv prefix that enters its namespaces. */
  readonly enter: readonly string[];
  /** They include a new PID namespace. */
  readonly hasInit: boolean;
  /** Its mounts do not follow the host's. */
  readonly isPrivate: boolean;
  /** It gets a descriptor of the host's root directory. */
  readonly seesMachine: boolean;
  /** It copies these mounts from its logger. */
  readonly template: TemplatePlan | undefined;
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

export const CONTROL_DESCRIPTOR = 9;
/** The supervisor has descriptors 5 to 8 free for namespaces; later shells close them. */
export const FIRST_DESCRIPTOR = 5;

export class Supervisor {
  readonly pid: number;
  /** Resolves with its signal or exit status, as text. */
  readonly ended: Promise<string>;
  isGone = false;
  readonly #control: ShellSocket;
  readonly #taken = deferred<boolean>();
  /** Resolves to true when the command starts, or to false if it may never. */
  readonly taken = this.#taken.promise;

  constructor(pid: number, ended: Promise<string>, control: ShellSocket) {
    this.pid = pid;
    this.#control = control;
    this.ended = ended;
    void ended.then(() => {
      this.isGone = true;
      // After the response, which may be waiting in its socket.
      setImmediate(() => this.#taken.resolve(false));
    });
    control.write(COMMAND_FUNCTIONS);
  }

  /** Resolves to true when the command shell reads its socket, or false if it exits. */
  isWaiting(): Promise<boolean> {
    // The shell answers on the same socket.
    this.#control.write("echo waiting >&0\n");
    return Promise.race([this.#control.line().then(Boolean), this.taken]);
  }

  /** Sends the final script, which starts the command. */
  run(text: string): void {
    this.#control.write(text);
    void this.#control.line().then((line) => this.#taken.resolve(line === "taken"));
  }

  /** Closes the socket, so that the supervisor exits as it would if the agent died. */
  dismiss(): void {
    this.#control.close();
  }
}

/** Starts it without a logger, in a new session. It inherits only the descriptors named here. */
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
  // A container must not keep the agent process alive.
  spawned.unref();
  const ended = new Promise<string>((resolve) =>
    spawned.once("exit", (code, signal) => resolve(signal ?? `status ${code}`)),
  );
  return ok(new Supervisor(spawned.pid, ended, new ShellSocket(spawned, CONTROL_DESCRIPTOR)));
}

export function supervisorArgv({
  kind,
  tools,
  record,
}: Omit<SupervisorStart, "streams">): readonly string[] {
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
