import { execFileSync } from "node:child_process";
import { SYSTEM_PYTHON } from "./pool-venv.ts";

/** The system's Python with its libraries and a shell, as an image's layer. */
export function pythonLayer(): Buffer {
  const script = `lib=$(${SYSTEM_PYTHON} -c 'import os; print(os.path.dirname(os.__file__))')
    needed=$(ldd ${SYSTEM_PYTHON} $lib/lib-dynload/*.so | grep -o '[[:space:]]/[^ ]*' | sort -u)
    tar -ch --hard-dereference --exclude 'config-*' --exclude __pycache__ /bin/sh ${SYSTEM_PYTHON} $lib $needed`;
  return execFileSync("sh", ["-c", script], { maxBuffer: 2 ** 28, stdio: "pipe" });
}
