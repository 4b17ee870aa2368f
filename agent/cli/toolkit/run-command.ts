/** Reads the flags that describe the task of a run or a job: name, image, volumes and files. */

import { readFileSync, statSync } from "node:fs";
import { basename } from "node:path";
import { RUN_FILES_BYTES, type RunFile, type RunVolume } from "../../../worker/protocol/runs.ts";
import { isInSandbox, isOutputFile, isTaskName, NAME_RULE } from "../../../worker/sdk/run-task.ts";
import { formatExactBytes } from "../../../worker/std/bytes.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Flags } from "./command.ts";
import { parseEach } from "./parse.ts";
import { secretFlags } from "./run-secrets.ts";

export const taskFlags = {
  env: {
    kind: "texts",
    short: "e",
    placeholder: "K=V",
    help: "environment variable of the task",
  },
  file: {
    kind: "texts",
    placeholder: "LOCAL[:NAME]",
    help: "file of this machine that the task finds as NAME",
  },
  image: { kind: "text", placeholder: "IMAGE", help: "container image to run in, like alpine:3" },
  volume: {
    kind: "texts",
    short: "v",
    placeholder: "HOST:CONTAINER[:ro]",
    help: "folder of the agent's machine that the task sees",
  },
  ...secretFlags,
  user: {
    kind: "text",
    short: "u",
    placeholder: "USER",
    help: "user to run as (default: the agent's own, or nobody under strict isolation)",
  },
} as const satisfies Flags;

export function imageOf(
  image: string | undefined,
  secret: string | undefined,
): Result<string | undefined, string> {
  if (image === undefined && secret) return err("--image-secret needs an --image");
  return image === "" ? err("--image names no image: write one like alpine:3") : ok(image);
}

export function volumeOf(text: string): Result<RunVolume, string> {
  const [hostPath = "", containerPath = "", mode = "rw", extra] = text.split(":");
  if (containerPath === "" || extra !== undefined || (mode !== "ro" && mode !== "rw")) {
    return err(`--volume "${text}" is none: write HOST:CONTAINER or HOST:CONTAINER:ro`);
  }
  if (!hostPath.startsWith("/")) {
    return err(`--volume "${text}": HOST is a path on the agent's machine; make it absolute`);
  }
  return ok({ hostPath, containerPath, mode: mode === "ro" ? "RO" : "RW" });
}

export function taskName(given: string | undefined): Result<string | undefined, string> {
  if (given === undefined || isTaskName(given)) return ok(given);
  return err(`--name "${given}" cannot be a task's name: ${NAME_RULE}`);
}

export function pairs(flag: string, texts: readonly string[]) {
  return parseEach(texts, (text) => {
    const equals = text.indexOf("=");
    if (equals <= 0) return err(`--${flag} "${text}" is not a pair: write --${flag} NAME=VALUE`);
    return ok([text.slice(0, equals), text.slice(equals + 1)] as const);
  });
}

/** The error is a sentence for the user. */
export function readFiles(texts: readonly string[]): Result<readonly RunFile[], string> {
  const files: RunFile[] = [];
  const names = new Set<string>();
  let sum = 0;
  for (const text of texts) {
    const place = placeOf(text);
    if (!place.ok) return place;
    const { local, name } = place.value;
    if (names.has(name)) return err(`two of --file become "${name}": write --file LOCAL:NAME`);
    names.add(name);
    const file = readOne(local);
    if (!file.ok) return file;
    sum += file.value.bytes.length;
    if (sum > RUN_FILES_BYTES) return err(tooLarge(local, sum));
    const { bytes, isExecutable: executable } = file.value;
    files.push({ name, base64: bytes.toString("base64"), executable });
  }
  return ok(files);
}

function tooLarge(local: string, sum: number): string {
  const most = formatExactBytes(RUN_FILES_BYTES);
  const size = `${(sum / 1024 ** 2).toFixed(1)}MB`;
  return (
    `with ${local} the files have ${size}, and a task carries at most ${most}: ` +
    "let the command download them, or have them on the agents (--volume) or in an --image"
  );
}

interface Place {
  readonly local: string;
  /** Relative to where the task starts. */
  readonly name: string;
}

/** A colon may be part of a file's own name. */
function placeOf(text: string): Result<Place, string> {
  const colon = isThere(text) ? -1 : text.lastIndexOf(":");
  const local = colon < 0 ? text : text.slice(0, colon);
  const given = colon < 0 ? "" : text.slice(colon + 1);
  const name = given === "" || given.endsWith("/") ? `${given}${basename(local)}` : given;
  if (name.startsWith("/")) {
    return err(`--file "${text}": a file goes into the task's own folder; write a relative NAME`);
  }
  if (!isInSandbox(name)) {
    return err(`--file "${text}" names no file in the task's folder: write --file LOCAL:NAME`);
  }
  if (isOutputFile(name)) {
    return err(`--file "${text}": ${name} is the task's own output; give it another name`);
  }
  return ok({ local, name });
}

function isThere(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined;
}

function readOne(
  path: string,
): Result<{ readonly bytes: Buffer; readonly isExecutable: boolean }, string> {
  try {
    const { mode, size } = statSync(path);
    // Refuse an oversized file before reading it.
    if (size > RUN_FILES_BYTES) return err(tooLarge(path, size));
    return ok({ bytes: readFileSync(path), isExecutable: (mode & 0o111) !== 0 });
  } catch (error) {
    const { code = String(error) } = error as NodeJS.ErrnoException;
    if (code === "EISDIR") {
      return err(`--file ${path} is a folder: pack it, and unpack it in the command`);
    }
    return err(`--file ${path} cannot be read (${code})`);
  }
}
