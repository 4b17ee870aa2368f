/**
 * Explains why a program in the sandbox could not be started. The kernel reports a missing
 * interpreter as if the program were missing, and shells pass that on.
 */
import { join } from "node:path";
import { withFile } from "../../system/files.ts";
import { type FilesRoot, openSandboxFile } from "../files.ts";
import { readTail } from "./tail.ts";

/** Shells and env(1) exit with 126 or 127. Docker's runtime uses 1 or 255, by its version. */
export function mayBeStartFailure(code: number, isDocker: () => boolean): boolean {
  return code === 126 || code === 127 || ((code === 1 || code === 255) && isDocker());
}

const READ_BYTES = 1_024;
/** The program and the error, as dash, bash, BusyBox, env(1) and runc print them. */
const COMPLAINT =
  /([^\s'‘’":]+)['’"]?: (?:\S+: bad interpreter: |cannot execute[\w ]*: )?([\w ]+)$/;
const EXEC_ERROR = /no such file|not found|permission denied|exec format/i;
const CRLF = "has Windows line endings (CRLF). Convert it to LF, for example with dos2unix";

/** Undefined if the task's own error output says all that is known. */
export async function whyNotStarted(
  root: FilesRoot,
  sandbox: string,
  code: number,
): Promise<string | undefined> {
  const tail = await readTail(root, join(sandbox, "stderr"), READ_BYTES);
  // env(1) may add a line of advice.
  const lines = Buffer.from(tail?.data ?? [])
    .toString()
    .trimEnd()
    .split("\n")
    .slice(-2);
  // Programs exit with Docker's codes too.
  if (code !== 126 && code !== 127 && !lines.at(-1)?.startsWith("exec ")) return undefined;
  if (lines.some((line) => /(?:\r|\\r|\^M)['’]?: /.test(line))) return `the script ${CRLF}`;
  const [, name = "", error = ""] = COMPLAINT.exec(lines.at(-1) ?? "") ?? [];
  if (!EXEC_ERROR.test(error)) return undefined;
  const path = name.replace(`${sandbox}/`, "").replace(/^(?:\.|\/mnt\/mesos\/sandbox)\//, "");
  // Docker's runtime prints this only after it has found the file, here in the image.
  if (path.startsWith("/") && lines.at(-1) === `exec ${name}: no such file or directory`)
    return `the interpreter or dynamic loader of ${name} is missing. In a script, check the #! line, also for Windows line endings (CRLF)`;
  if (path === "" || path.startsWith("/") || path.split("/").includes("..")) return undefined;
  const opened = await openSandboxFile(root, join(sandbox, path));
  if (!opened.ok) return undefined;
  return await withFile(Promise.resolve(opened.value.file), async (file) => {
    const { mode, nlink } = await file.stat();
    // A hard link could lead to another user's file.
    if (nlink > 1) return undefined;
    if (!name.includes("/"))
      return `${name} is in the sandbox, but not on the PATH. Write ./${name}`;
    if ((mode & 0o111) === 0)
      return `${path} is not executable. Run chmod +x on it before sending it`;
    const { buffer, bytesRead } = await file.read(Buffer.alloc(READ_BYTES), 0, READ_BYTES, 0);
    return headerProblem(buffer.toString("latin1", 0, bytesRead), { path, error });
  });
}

function headerProblem(
  head: string,
  { path, error }: { readonly path: string; readonly error: string },
): string | undefined {
  if (/^#![^\n]*\r\n/.test(head)) return `${path} ${CRLF}`;
  if (/format/.test(error))
    return `${path} is neither a Linux program for ${process.arch} nor a script that starts with #!. Build it for this agent`;
  const isProgram = head.startsWith("\x7fELF");
  const [, needed] =
    (isProgram ? /(\/[\w/.-]*\/ld[\w.-]+)/ : /^#! *([!-~]{1,200})/).exec(head) ?? [];
  if (needed === undefined || /denied/.test(error)) return undefined;
  return (
    `${path} is in the sandbox. Either the task has another working directory (write $MESOS_SANDBOX/${path}), ` +
    `or its image or agent lacks the ${isProgram ? "dynamic loader" : "interpreter"} ${needed}`
  );
}
