/**
 * Builds the task of `rimrock run` from its flags: command, environment, container and files. Files
 * travel inside the task as `data:` URIs, so no server is needed.
 */

import { readFileSync, statSync } from "node:fs";
import { basename } from "node:path";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { formatBytes } from "../../worker/std/bytes.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { OperandValues } from "./command.ts";
import { parseEach } from "./parse.ts";
import type { RunSecrets } from "./run-secrets.ts";

export interface CommandFlags {
  readonly environment: ReadonlyMap<string, string>;
  readonly user: string | undefined;
  readonly workdir: string | undefined;
  readonly uris: readonly mesos.CommandInfoURI[];
  readonly secrets: RunSecrets;
}

export function commandInfo(
  { words, afterDashes }: OperandValues,
  { environment, user, workdir, uris, secrets }: CommandFlags,
): mesos.CommandInfo {
  const [first = ""] = words;
  const plain = [...environment].map(([name, value]) => ({ name, value }));
  const variables = [...plain, ...secrets.variables];
  const argv = afterDashes ? words : ["sh", "-c", first];
  return {
    // Mesos has no field for the working directory.
    ...(workdir !== undefined
      ? { shell: false, value: "sh", arguments: ["sh", "-c", ENTER, workdir, ...argv] }
      : afterDashes
        ? { shell: false, value: first, arguments: [...words] }
        : { shell: true, value: first }),
    ...(variables.length > 0 && { environment: { variables } }),
    ...(user !== undefined && { user }),
    ...(uris.length > 0 && { uris }),
  };
}

const ENTER = 'cd -- "$0" && exec "$@"';

/** Undefined if the task needs no ContainerInfo. The error is a sentence for the user. */
export function containerInfo(
  image: string | undefined,
  hostVolumes: readonly string[],
  { volumes: secretVolumes, config }: RunSecrets,
): Result<mesos.ContainerInfo | undefined, string> {
  if (image === undefined && config) return err("--image-secret needs an --image");
  if (image === "") return err("--image names no image: write one like alpine:3");
  const parsed = parseEach(hostVolumes, volumeOf);
  if (!parsed.ok) return parsed;
  const volumes = [...parsed.value, ...secretVolumes];
  if (image === undefined && volumes.length === 0) return ok(undefined);
  return ok({
    type: "MESOS",
    ...(volumes.length > 0 && { volumes }),
    ...(image !== undefined && {
      mesos: { image: { type: "DOCKER", docker: { name: image, config } } },
    }),
  });
}

function volumeOf(text: string): Result<mesos.Volume, string> {
  const [host_path = "", container_path = "", mode = "rw", extra] = text.split(":");
  if (container_path === "" || extra !== undefined || (mode !== "ro" && mode !== "rw")) {
    return err(`--volume "${text}" is none: write HOST:CONTAINER or HOST:CONTAINER:ro`);
  }
  if (!host_path.startsWith("/")) {
    return err(`--volume "${text}": HOST is a path on the agent's machine; make it absolute`);
  }
  return ok({ host_path, container_path, mode: mode === "ro" ? "RO" : "RW" });
}

/** Leaves room in a task id for the instance, run and launch suffixes. */
const NAME_LENGTH = 200;

/** The name becomes part of task ids and folder names. */
export function taskName(
  given: string | undefined,
  operands: OperandValues,
): Result<string, string> {
  const [first = ""] = operands.words;
  const program = operands.afterDashes ? first : (first.trim().split(/\s/)[0] ?? "");
  if (given === undefined) {
    const name = basename(program).replaceAll(/[^\w.-]/g, "");
    return ok(name.slice(0, NAME_LENGTH) || "task");
  }
  if (/^[\w.-][\w. -]*$/.test(given) && given.length <= NAME_LENGTH && !/^\.+$/.test(given)) {
    return ok(given);
  }
  const rule = `letters, digits, ".", "_", "-" and blanks, at most ${NAME_LENGTH}`;
  return err(`--name "${given}" cannot be a task's name: ${rule}`);
}

export function pairs(flag: string, texts: readonly string[]) {
  return parseEach(texts, (text) => {
    const equals = text.indexOf("=");
    if (equals <= 0) return err(`--${flag} "${text}" is not a pair: write --${flag} NAME=VALUE`);
    return ok([text.slice(0, equals), text.slice(equals + 1)] as const);
  });
}

/** Total for all files. Base64 adds a third, and the rest of the task needs room too. */
export const FILES_BYTES = 1024 ** 2;

const FIRST_URI = "data:,";

/** Whether a failed task's message shows that its agent is too old for `data:` URIs. */
export function isFromOldAgent(message: string): boolean {
  return message.includes(`Failed to fetch '${FIRST_URI}'`);
}

/** The agent writes these two itself. */
const TAKEN_NAMES: ReadonlySet<string> = new Set(["stdout", "stderr"]);

/** The error is a sentence for the user. */
export function readFiles(
  texts: readonly string[],
): Result<readonly mesos.CommandInfoURI[], string> {
  const uris: mesos.CommandInfoURI[] = [];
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
    if (sum > FILES_BYTES) return err(tooLarge(local, sum));
    const data = file.value.bytes.toString("base64");
    const { isExecutable: executable } = file.value;
    const value = `data:;base64,${data}`;
    uris.push({ value, output_file: name, extract: false, executable });
  }
  const [first] = uris;
  if (first === undefined) return ok([]);
  // An old agent quotes the first URI in its error, so keep that one short.
  return ok([{ value: FIRST_URI, output_file: first.output_file, extract: false }, ...uris]);
}

function tooLarge(local: string, sum: number): string {
  const most = formatBytes(FILES_BYTES);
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
  const parts = name.split("/");
  if (name.startsWith("/")) {
    return err(`--file "${text}": a file goes into the task's own folder; write a relative NAME`);
  }
  if (parts.some((part) => part === "" || part === "." || part === "..")) {
    return err(`--file "${text}" names no file in the task's folder: write --file LOCAL:NAME`);
  }
  if (TAKEN_NAMES.has(name)) {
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
    if (size > FILES_BYTES) return err(tooLarge(path, size));
    return ok({ bytes: readFileSync(path), isExecutable: (mode & 0o111) !== 0 });
  } catch (error) {
    const { code = String(error) } = error as NodeJS.ErrnoException;
    if (code === "EISDIR") {
      return err(`--file ${path} is a folder: pack it, and unpack it in the command`);
    }
    return err(`--file ${path} cannot be read (${code})`);
  }
}
