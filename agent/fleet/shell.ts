/** Runs a fleet's commands as processes. Names reach them only as variables, never as text. */

import { spawn } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reasonOf } from "../../worker/sdk/operation.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

export interface ShellCommand {
  readonly script: string;
  readonly variables: Readonly<Record<string, string>>;
  /** The content of the file that RIMROCK_USER_DATA names while the command runs. */
  readonly userData?: string;
  /** Whether the standard output is the result, so that all of it is needed. */
  readonly isQuery: boolean;
  /** Kills the command's process group. Its reason is a clause. */
  readonly signal: AbortSignal;
}

export interface ShellFailure {
  /** A clause, such as "exited with 1". */
  readonly reason: string;
  /** The end of both streams. */
  readonly output: string;
}

/** Resolves with a query's standard output. Never rejects. */
export type Shell = (command: ShellCommand) => Promise<Result<string, ShellFailure>>;

type Variables = Readonly<Record<string, string | undefined>>;

/** The runner's credentials, those of a server beside it, and what each command gets anew. */
const WITHHELD =
  /^RIMROCK_(?:TOKEN|TOKEN_FILE|PRINCIPAL|PASSWORD|HEADERS|SECRET|OUTPUT_KEY|MACHINE|USER_DATA)$/;
const RESULT_LENGTH_MAX = 4 * 1024 ** 2;
const OUTPUT_LENGTH_MAX = 2_000;
/** A process that a command leaves in the background may keep its pipes open for ever. */
const LAST_OUTPUT_MS = 200;

export function shellIn(folder: string, environment: Variables): Shell {
  const inherited = Object.entries(environment).filter(([name]) => !WITHHELD.test(name));
  return async (command) => {
    const variables: Record<string, string | undefined> = {
      ...Object.fromEntries(inherited),
      ...command.variables,
    };
    let scratch: string | undefined;
    try {
      if (command.userData !== undefined) {
        scratch = await mkdtemp(join(tmpdir(), "rimrock-fleet-"));
        variables.RIMROCK_USER_DATA = join(scratch, "user-data");
        await writeFile(variables.RIMROCK_USER_DATA, command.userData, { mode: 0o600 });
      }
      return await runScript(command, folder, variables);
    } catch (cause) {
      return err({ reason: `could not run (${reasonOf(cause)})`, output: "" });
    } finally {
      // The token in a file that stays behind works once, and expires.
      if (scratch) await rm(scratch, { recursive: true, force: true }).catch(() => {});
    }
  };
}

function runScript(
  { script, isQuery, signal }: ShellCommand,
  cwd: string,
  env: Variables,
): ReturnType<Shell> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    // In a process group of its own, a command also survives the terminal's Ctrl-C.
    const child = spawn("/bin/sh", ["-c", script], {
      cwd,
      env,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    child.on("error", reject);
    const { pid } = child;
    if (pid === undefined) return;
    let [result, output] = ["", ""];
    const finish = (reason: string | undefined): void => {
      signal.removeEventListener("abort", onAbort);
      resolve(reason === undefined ? ok(result) : err({ reason, output }));
    };
    const kill = (reason: string): void => {
      try {
        process.kill(-pid, "SIGKILL");
      } catch {
        // The group has ended.
      }
      child.stdout.destroy();
      finish(reason);
    };
    const onAbort = (): void => kill(String(signal.reason));
    signal.addEventListener("abort", onAbort);
    const note = (text: string): void => {
      output = (output + text).slice(-OUTPUT_LENGTH_MAX);
    };
    child.stderr.setEncoding("utf8").on("data", note);
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      note(text);
      if (isQuery) result += text;
      if (result.length > RESULT_LENGTH_MAX) kill("printed more than 4 MB");
    });
    child.on("exit", (code, killer) => {
      const reason = code === 0 ? undefined : `exited with ${code ?? killer}`;
      if (!isQuery) signal.removeEventListener("abort", onAbort);
      const end = (): unknown => setTimeout(finish, LAST_OUTPUT_MS, reason).unref();
      child.on("close", () => finish(reason));
      if (!isQuery || child.stdout.readableEnded) end();
      else child.stdout.on("end", end);
    });
  });
}
