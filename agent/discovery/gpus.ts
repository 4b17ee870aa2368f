/** Finds NVIDIA GPUs and their device files with nvidia-smi(1). Without it there are none. */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { GpuDevice } from "../containerizer/containerizer.ts";

/** nvidia-smi can hang if the driver is broken. */
const TIMEOUT_MS = 20_000;

/** Device files that all GPUs share. Not every driver has all of them. */
const SHARED_FILES = ["nvidiactl", "nvidia-uvm", "nvidia-uvm-tools", "nvidia-modeset"];

export interface GpuQuestion {
  /** A path, or a name to look up in PATH. */
  readonly program: string;
  readonly deviceDirectory: string;
  /** Minor numbers to use; undefined: all. */
  readonly chosen: readonly number[] | undefined;
}

/** The error is a clause. */
export async function discoverGpus(
  question: GpuQuestion,
): Promise<Result<readonly GpuDevice[], string>> {
  const { program, deviceDirectory, chosen } = question;
  const listed = await ask(program);
  if (!listed.ok) return listed;
  const minors = parseMinorNumbers(listed.value);
  const uuids = parseUuids(listed.value);
  const missing = chosen?.find((minor) => !minors.includes(minor));
  if (missing !== undefined) {
    const has = minors.length === 0 ? "none" : minors.join(", ");
    return err(`GPU ${missing} was not found on this machine (nvidia-smi lists ${has})`);
  }
  const fileOf = (name: string): GpuDevice["files"][number] => ({
    name,
    path: join(deviceDirectory, name),
  });
  const shared = SHARED_FILES.map(fileOf).filter(({ path }) => existsSync(path));
  return ok(
    (chosen ?? minors).map((minor) => {
      const uuid = uuids.get(minor);
      const files = [fileOf(`nvidia${minor}`), ...shared];
      return { minor, ...(uuid !== undefined && { uuid }), files };
    }),
  );
}

/** `nvidia-smi -q` prints a line like `Minor Number : 0` for each GPU. */
export function parseMinorNumbers(text: string): readonly number[] {
  return [...text.matchAll(/^\s*Minor Number\s*:\s*(\d+)\s*$/gm)].map(([, minor]) => Number(minor));
}

/** UUIDs by minor number. Each GPU's `GPU UUID` line precedes its `Minor Number` line. */
function parseUuids(text: string): ReadonlyMap<number, string> {
  const uuids = new Map<number, string>();
  let uuid: string | undefined;
  for (const [, name, value = ""] of text.matchAll(/^\s*(GPU UUID|Minor Number)\s*:\s*(\S+)/gm)) {
    if (name === "GPU UUID") {
      uuid = value;
    } else if (uuid !== undefined) {
      uuids.set(Number(value), uuid);
      uuid = undefined;
    }
  }
  return uuids;
}

function ask(program: string): Promise<Result<string, string>> {
  return new Promise((resolve) => {
    const options = { timeout: TIMEOUT_MS, killSignal: "SIGKILL", encoding: "utf8" } as const;
    execFile(program, ["-q"], options, (failure, stdout, stderr) => {
      if (failure === null) return resolve(ok(stdout));
      // EACCES: a directory in PATH is not searchable.
      if (failure.code === "ENOENT" || failure.code === "EACCES") return resolve(ok(""));
      const why = failure.killed ? `no response in ${TIMEOUT_MS / 1_000} s` : stderr || stdout;
      return resolve(
        err(`nvidia-smi failed (${why.trim().split("\n")[0]}); check the NVIDIA driver`),
      );
    });
  });
}
