/** Reads the paths in `--file` and in a definition's `files` into what the cluster stores. */

import {
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  readSync,
  realpathSync,
  statSync,
} from "node:fs";
import { basename, dirname, join, posix, resolve, sep } from "node:path";
import { type DefinitionKind, kindOfDefinition } from "../../../worker/protocol/definition-kind.ts";
import type { RunFile } from "../../../worker/protocol/runs/runs.ts";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { isInSandbox, isOutputFile } from "../../../worker/sdk/run-task.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import { errnoOf } from "../../system/files.ts";
import {
  type LargeArchive,
  pack,
  packLarge,
  UNPACKED_BYTES,
  UPLOADED_BYTES,
  UPLOADED_ENTRIES_MAX,
} from "./pack.ts";
import { type Entry, entriesAt, type Place, type Walk } from "./walk.ts";

/** The lists in which a group holds its services, a pod its containers, and a run its tasks. */
const NESTED = ["apps", "groups", "pods", "containers", "tasks"];

export interface Origin {
  /** The folder of the definition's file. Without one, paths are relative to the current folder. */
  readonly folder: string | undefined;
  /** What the command expects. Default: what the definition's fields show. */
  readonly kind: DefinitionKind | undefined;
  readonly refuse: (reason: string) => never;
  readonly warn: (message: string) => void;
  /** Of the enclosing service, pod or group. */
  readonly serviceId?: string;
  readonly isPod?: boolean;
  readonly role?: string;
}

/** A part of a definition that needs an upload before the cluster can run it. */
export interface LocalContent {
  /** Its `build` is replaced in place. */
  readonly task: Record<string, unknown>;
  readonly origin: Origin;
  /** `problem` says why the files do not fit into the definition. */
  archive?: (LargeArchive & { readonly problem: string }) | undefined;
}

/** Adds what is left to build and upload to `pending`. */
export function withLocalFiles(
  definition: unknown,
  outer: Origin,
  pending: LocalContent[],
): unknown {
  if (!isObject(definition)) return definition;
  const kind = outer.kind ?? kindOfDefinition(definition) ?? "service";
  const origin = { ...outer, kind, ...ownerOf(definition, { ...outer, kind }) };
  const content: LocalContent = { task: { ...definition }, origin };
  const upload: Source["upload"] = (archive) => {
    content.archive = archive;
  };
  for (const [field, value] of Object.entries(definition)) {
    if (!Array.isArray(value)) continue;
    if (NESTED.includes(field))
      content.task[field] = value.map((it) => withLocalFiles(it, origin, pending));
    if (field !== "files") continue;
    const paths = value.filter((entry) => typeof entry === "string");
    const source: Source = { ...origin, label: "files:", mounts: mountsOf(definition), upload };
    content.task.files = [
      ...readPaths(paths, source),
      ...value.filter((it) => typeof it !== "string"),
    ];
  }
  if (content.archive || definition.build != null) pending.push(content);
  return content.task;
}

/** Uploads belong to the role in which the task will run. */
function ownerOf({ id, name, role, containers }: Record<string, unknown>, outer: Origin) {
  const own = outer.kind === "service" && !outer.isPod ? (id ?? name) : undefined;
  const serviceId =
    typeof own === "string" ? posix.resolve(outer.serviceId ?? "/", own) : outer.serviceId;
  return {
    serviceId,
    isPod: containers !== undefined || outer.isPod,
    role: typeof role === "string" ? role : outer.role,
  };
}

/**
 * The values of `--file`. The user has typed them, so no path needs a warning. Without `upload`,
 * files that do not fit into a definition are refused.
 */
export function readFileFlags(
  texts: readonly string[],
  kind: DefinitionKind,
  refuse: (reason: string) => never,
  upload?: Source["upload"],
): readonly RunFile[] {
  const origin = { folder: undefined, kind, refuse, warn: () => {} };
  return readPaths(texts, { ...origin, label: "--file", mounts: [], upload });
}

interface Source extends Origin {
  readonly kind: DefinitionKind;
  /** Starts each message. */
  readonly label: "files:" | "--file";
  /** The paths of the task's volumes. */
  readonly mounts: readonly string[];
  readonly upload?: (archive: LocalContent["archive"]) => void;
}

function readPaths(texts: readonly string[], source: Source): readonly RunFile[] {
  if (texts.length === 0) return [];
  const { label, kind, folder = "." } = source;
  const project = realpathSync(folder);
  const named = texts.map((text) => {
    const refuse = (reason: string): never => source.refuse(`${label} "${text}": ${reason}`);
    return { place: orRefuse(() => placeOf(text, folder, refuse), refuse), refuse };
  });
  const isNamed = ({ local, name }: Place): boolean =>
    named.some(({ place }) => place.name === name && place.local === local);
  const hasNamedBelow = ({ local }: Place): boolean =>
    named.some(({ place }) => place.local.startsWith(join(local, "/")));
  // Definitions rely on getting ignored files, such as generated settings, and what links lead to.
  const isFlag = label === "--file";
  const follows = (real: string): boolean => {
    warnIfOutside(real, project, source);
    return !isFlag || isWithin(real, project, sep);
  };
  const listing = new Map<string, readonly Entry[]>();
  const piped = new Map<string, Buffer>();
  for (const { place, refuse } of named) {
    const walk = { project, isNamed, hasNamedBelow, alwaysIgnores: isFlag, follows, refuse };
    const entries = orRefuse(() => listPlace(place, walk, source, piped), refuse);
    listing.set(place.name, [...(listing.get(place.name) ?? []), ...entries]);
  }
  const refuse = (reason: string): never => source.refuse(`${label.replace(/:?$/, ":")} ${reason}`);
  const conflict = conflictOf([...listing.values()].flat(), source.mounts);
  if (conflict !== undefined) refuse(conflict);
  const contentOf = ({ local }: Entry): Buffer => piped.get(local) ?? readFileSync(local);
  const packed = orRefuse(() => pack(listing, kind, contentOf), refuse);
  if (packed.ok) return packed.value;
  if (source.upload === undefined) return refuse(packed.error);
  const read = (entry: Entry): Buffer => orRefuse(() => contentOf(entry), refuse);
  const large = packLarge(listing, read);
  if (!large.ok) return refuse(large.error);
  source.upload({ ...large.value, problem: packed.error });
  return [large.value.file];
}

/** Reads `PATH`, `PATH:NAME` or `PATH:FOLDER/`. A colon may be part of a file's own name. */
function placeOf(text: string, folder: string, refuse: Walk["refuse"]): Place {
  const colon = existsSync(resolve(folder, text)) ? -1 : text.lastIndexOf(":");
  const local = colon < 0 ? text : text.slice(0, colon);
  if (local === "") refuse("the path is empty; write PATH or PATH:NAME");
  const given = colon < 0 ? "" : text.slice(colon + 1);
  const written = given === "" || given.endsWith("/") ? given + basename(local) : given;
  const name = posix.normalize(written);
  const path = resolve(folder, local);
  if (!isInSandbox(name) && !(name === "." && statSync(path).isDirectory())) {
    const advice = name.startsWith("/")
      ? `leave out the name, and mount it in a definition file: volumes: ["./${basename(local)}:${name}:ro"]`
      : "use PATH:NAME";
    refuse(`the name ${written} is not a relative path inside the sandbox; ${advice}`);
  }
  // A walk reports real paths.
  return { local: join(realpathSync(dirname(path)), basename(path)), name };
}

function listPlace(
  place: Place,
  walk: Walk & { readonly hasNamedBelow: (place: Place) => boolean },
  source: Source,
  piped: Map<string, Buffer>,
): readonly Entry[] {
  const facts = statSync(place.local);
  if (source.label === "--file" && !facts.isFile() && !facts.isDirectory()) {
    const content = readStream(place.local, source.upload ? UPLOADED_BYTES : UNPACKED_BYTES);
    piped.set(place.local, content);
    return [{ ...place, kind: "FILE", bytes: content.length, executable: false }];
  }
  warnIfOutside(realpathSync(place.local), walk.project, source);
  const entries: Entry[] = [];
  for (const entry of entriesAt(place, walk)) if (entries.push(entry) > UPLOADED_ENTRIES_MAX) break;
  // Another entry may have named the folder's only file.
  if (entries.length === 0 && !walk.hasNamedBelow(place))
    walk.refuse("the folder contains no files, or git ignores them all");
  // The volume takes the place of such a folder.
  return entries.filter((it) => it.kind !== "EMPTY_FOLDER" || !source.mounts.includes(it.name));
}

/** Someone else's definition, or a link beside it, could name the user's private files. */
function warnIfOutside(real: string, project: string, { folder, warn }: Origin): void {
  if (folder === undefined) warn(`files: includes ${real}`);
  else if (!isWithin(real, project, sep))
    warn(`files: includes ${real}, which is outside the definition's folder`);
}

/** Reads a pipe, such as /dev/stdin, until it ends or exceeds the limit. */
function readStream(path: string, limit: number): Buffer {
  const [file, content] = [openSync(path, "r"), Buffer.allocUnsafe(limit + 1)];
  try {
    for (let length = 0; ;) {
      const read = readSync(file, content, length, content.length - length, null);
      if (read === 0) return content.subarray(0, length);
      length += read;
    }
  } finally {
    closeSync(file);
  }
}

/** The cluster checks this too, but it cannot see into an archive. */
function conflictOf(entries: readonly Entry[], mounts: readonly string[]): string | undefined {
  const byName = new Map<string, Entry>();
  for (const entry of entries) {
    if (byName.has(entry.name))
      return `must have different names, but two are named '${entry.name}'; use PATH:NAME`;
    byName.set(entry.name, entry);
  }
  for (const { name } of entries) {
    for (let path = name; path !== "."; path = posix.dirname(path)) {
      if (isOutputFile(path)) return `the name ${path} is reserved for the logs; use PATH:NAME`;
      if (mounts.includes(path))
        return `'${name}' conflicts with the volume at '${path}'; choose another name`;
      if (path !== name && (byName.get(path)?.kind ?? "EMPTY_FOLDER") !== "EMPTY_FOLDER")
        return `'${path}' cannot be both a file and the folder of '${name}'`;
    }
  }
  return undefined;
}

function mountsOf({ volumes, volumeMounts, container }: Record<string, unknown>): string[] {
  const all = [volumes, volumeMounts, isObject(container) ? container.volumes : []].flat();
  return all
    .filter(isObject)
    .flatMap((it) => ["size" in it && it.name, it.path, it.containerPath, it.mountPath])
    .filter((path) => typeof path === "string");
}

/** Reports the file system's errors. */
function orRefuse<Value>(action: () => Value, refuse: (reason: string) => never): Value {
  try {
    return action();
  } catch (cause) {
    if (!(cause instanceof Error && "path" in cause)) throw cause;
    const code = errnoOf(cause);
    if (code === "ELOOP") return refuse(`${cause.path} is a symbolic link that forms a loop`);
    const problem = code === "ENOENT" ? "does not exist" : `cannot be read (${code})`;
    return refuse(`${cause.path} ${problem}`);
  }
}
