/**
 * Translates the short fields of a service or job into Marathon's long form, which is then read
 * and stored like any other. It checks only what it translates.
 */

import * as v from "valibot";
import { artifactOf } from "../../protocol/files/task-files.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { ok, type Result } from "../../std/result.ts";
import { shellQuoted } from "../../std/shell-words.ts";
import { files as fileList, fileProblems, fileSizeProblems, sentMountProblems } from "./files.ts";
import { below, checked, type Problems, type Refusal } from "./refusal.ts";
import { parse } from "./schema.ts";
import * as short from "./short-fields.ts";
import { NO_PROGRAM } from "./task-rules.ts";
import { image, secretSource } from "./task-schema.ts";

type Document = Readonly<Record<string, unknown>>;
type Kind = "service" | "job";

const shortSchema = v.object({
  image: v.nullish(image),
  command: v.nullish(short.command),
  ports: v.nullish(short.ports),
  volumes: v.nullish(short.volumes),
  files: v.nullish(fileList),
});
type Short = v.InferOutput<typeof shortSchema>;

/** The long fields that say the same as a short one. */
const LONG_FIELDS: { readonly [Field in keyof Short]-?: readonly string[] } = {
  image: ["container.docker.image"],
  command: ["cmd", "args"],
  ports: [
    "portDefinitions",
    "requirePorts",
    "container.portMappings",
    "container.docker.portMappings",
  ],
  volumes: ["container.volumes"],
  files: [],
};

export const SHORT_FIELDS: readonly string[] = Object.keys(LONG_FIELDS);

export function longForm(document: unknown, kind: Kind): Result<unknown, Refusal> {
  if (!isObject(document)) return ok(document);
  const { image, command, volumes, files, ...others } = document;
  const { ports, ...rest } = others;
  const hasOldPorts = kind === "service" && hasServicePorts(document);
  const written = { image, command, volumes, files, ports: hasOldPorts ? undefined : ports };
  const parsed = parse(shortSchema, written, "RIMROCK");
  if (!parsed.ok) return parsed;
  const given = parsed.value;
  const long = hasOldPorts ? others : rest;
  // The long form's schema reports a container that is not an object.
  if (!isObject(long.container ?? {}) || !isObject(at(long, "container.docker") ?? {}))
    return ok(long);
  const steps = [withImage, withCommand, withVolumes, withFiles];
  const translated = steps.reduce((each, step) => step(each, given), long);
  const networked = withPorts(translated, given, kind);
  const mounts = listAt(networked, "container.volumes").map((it) => at(it, "containerPath"));
  return checked(withSecrets(networked), [
    ...conflicts(document, given),
    ...(given.command?.length === 0 || given.command?.[0] === "" ? [EMPTY_COMMAND] : []),
    ...(kind === "job" ? short.persistentProblems(given.volumes ?? []) : []),
    ...fileProblems(given.files ?? [], mounts),
    ...sentMountProblems(given.files ?? [], given.volumes ?? []),
    ...fileSizeProblems(given.files ?? [], kind),
    ...(isOnHost(networked) ? below("/ports", hostProblems(given.ports ?? [], kind)) : []),
  ]);
}

const EMPTY_COMMAND = ["/command", "must not be empty"] as const;

/** Marathon has a field `ports` too. A file that needs no other short field keeps its meaning. */
function hasServicePorts({ image, command, ports }: Document): boolean {
  const isLong = (image ?? command ?? undefined) === undefined;
  return isLong && Array.isArray(ports) && ports.every((each) => typeof each === "number");
}

function at(document: unknown, path: string): unknown {
  const step = (value: unknown, key: string) => (isObject(value) ? value[key] : undefined);
  return path.split(".").reduce(step, document) ?? undefined;
}

function objectAt(document: Document, path: string): Document {
  const value = at(document, path);
  return isObject(value) ? value : {};
}

function listAt(document: unknown, path: string): readonly unknown[] {
  const value = at(document, path);
  return Array.isArray(value) ? value : [];
}

function* conflicts(document: Document, given: Short): Problems {
  for (const [field, longFields] of Object.entries(LONG_FIELDS)) {
    if (at(given, field) === undefined) continue;
    for (const long of longFields) {
      const value = at(document, long);
      // A stored definition, as `show` prints it, has the empty lists and `requirePorts: false`.
      if (value === undefined || value === false || (Array.isArray(value) && !value.length))
        continue;
      yield [`/${field}`, `conflicts with '${long}'; give either '${field}' or '${long}'`];
    }
  }
  const isEntrypoint = (parameter: unknown) => at(parameter, "key") === "entrypoint";
  if (given.command && listAt(document, "container.docker.parameters").some(isEntrypoint)) {
    const long = "'entrypoint' in 'container.docker.parameters'";
    yield ["/command", `conflicts with ${long}; give only one of them`];
  }
}

function withContainer(document: Document, fields: Document): Document {
  const container = { ...objectAt(document, "container"), ...fields };
  const type = container.type ?? (container.docker ? "DOCKER" : "MESOS");
  return { ...document, container: { ...container, type } };
}

function withDocker(document: Document, fields: Document): Document {
  return withContainer(document, {
    docker: { ...objectAt(document, "container.docker"), ...fields },
  });
}

function isDocker(document: Document): boolean {
  const type = at(document, "container.type") ?? "DOCKER";
  return at(document, "container.docker") !== undefined && /^docker$/i.test(String(type));
}

function withImage(document: Document, { image }: Short): Document {
  return image ? withDocker(document, { image }) : document;
}

/** `args` would go to the image's entrypoint, which a command replaces, as it does in a run. */
function withCommand(document: Document, { command }: Short): Document {
  if (!command) return document;
  if (typeof command === "string") return { ...document, cmd: command };
  if (at(document, "container.docker") === undefined) return { ...document, args: command };
  if (!isDocker(document))
    return { ...document, cmd: `exec ${command.map(shellQuoted).join(" ")}` };
  const [program, ...args] = command;
  const parameters = [
    ...listAt(document, "container.docker.parameters"),
    { key: "entrypoint", value: program },
  ];
  return { ...withDocker(document, { parameters }), args };
}

/** Each volume keeps its index, so that an error can name it. */
function withVolumes(document: Document, { volumes }: Short): Document {
  if (!volumes?.length) return document;
  const own = volumes.map((volume) => {
    if ("secret" in volume) return { containerPath: volume.path, secret: volume.secret };
    if ("hostPath" in volume) return { ...volume, mode: volume.mode ?? "RW" };
    if ("shared" in volume) {
      const { shared: name, path: containerPath, mode = "RW", size } = volume;
      return { containerPath, mode, shared: { name, ...(size && { size }) } };
    }
    return { containerPath: volume.name, mode: "RW", persistent: { size: volume.size } };
  });
  const mounted = volumes.flatMap((volume) =>
    "name" in volume && volume.path !== undefined && volume.path !== volume.name
      ? { containerPath: volume.path, hostPath: volume.name, mode: "RW" }
      : [],
  );
  return withContainer(document, { volumes: [...own, ...mounted] });
}

function withFiles(document: Document, { files }: Short): Document {
  const downloads = document.fetch ?? [];
  if (!files || !Array.isArray(downloads)) return document;
  return { ...document, fetch: [...downloads, ...files.map(artifactOf)] };
}

function isOnHost(document: Document): boolean {
  const old = at(document, "container.docker.network") ?? (document.ipAddress && "USER") ?? "HOST";
  const modes = listAt(document, "networks").map((network) => at(network, "mode"));
  return [old, ...modes].every((mode) => /^host$/i.test(String(mode)));
}

/** An image's fixed port needs a network of its own, or two instances could not share an agent. */
function withPorts(document: Document, { ports }: Short, kind: Kind): Document {
  if (!ports) return document;
  const chosen = ["networks", "ipAddress", "container.docker.network"];
  const isBridged =
    ports.some(isDocker(document) ? ({ port, hostPort }) => port || hostPort : short.isMapped) &&
    chosen.every((path) => at(document, path) === undefined);
  const placed = isBridged ? { ...document, networks: [{ mode: "container/bridge" }] } : document;
  if (!isOnHost(placed)) {
    const portMappings = ports.map(({ port, ...rest }) => ({ ...rest, containerPort: port }));
    const mapped = withContainer(placed, { portMappings });
    const rimrock = document.rimrock ?? {};
    if (kind === "job" || !ports[0]?.port || !isObject(rimrock)) return mapped;
    return { ...mapped, rimrock: { portVariable: "container", ...rimrock } };
  }
  const own = short.hostPortsOf(ports);
  return kind === "job"
    ? { ...placed, ports: own }
    : { ...placed, portDefinitions: own, requirePorts: own.some(({ port }) => port !== 0) };
}

function* hostProblems(ports: readonly short.Port[], kind: Kind): Problems {
  yield* short.hostPortProblems(ports);
  // `requirePorts` holds for all ports of a service or for none.
  const fixed = ports.filter(({ port }) => port !== 0).length;
  if (kind === "service" && fixed > 0 && fixed < ports.length)
    yield [
      "",
      "on the host network, a service cannot mix fixed and automatically assigned ports: its ports must all have numbers, or all be names",
    ];
}

/** A reference that `secrets` does not declare names a stored secret. */
function withSecrets(document: Document): Document {
  const declared = document.secrets ?? {};
  if (!isObject(declared)) return document;
  const added = [
    ...Object.values(objectAt(document, "env")),
    ...listAt(document, "container.volumes"),
    at(document, "container.docker.pullConfig"),
  ].flatMap((use) => {
    const source = at(use, "secret");
    return v.is(secretSource, source) && !Object.hasOwn(declared, source)
      ? [[source, { source }]]
      : [];
  });
  if (added.length === 0) return document;
  return { ...document, secrets: { ...declared, ...Object.fromEntries(added) } };
}

/** Where the translation puts a short field, with the index in its list, and that field. */
const ORIGINS: readonly (readonly [RegExp, string])[] = [
  [/^\/id$/, "name"],
  [/^\/(?:cmd|args)\b/, "command"],
  [/^\/(?:portDefinitions|container\/portMappings)(?:\((\d+)\))?/, "ports"],
  [/^\/container\/volumes(?:\((\d+)\))?/, "volumes"],
];

/** Names the fields as the document has them, not as they were translated. */
export function refusalAsWritten(document: unknown, refusal: Refusal): Refusal {
  const hasProgram = ["cmd", "args", "command"].some((field) => at(document, field) !== undefined);
  const details = refusal.details.map(({ path, errors }) => {
    if (errors.includes(NO_PROGRAM) && at(document, "name") !== undefined && !hasProgram)
      return { path: "/command", errors: ["is required, unless the service has an image"] };
    const [pattern, field] = ORIGINS.find(([each]) => each.test(path)) ?? [];
    const long = path.slice(1).split("(", 1).join().replaceAll("/", ".");
    if (!field || at(document, field) === undefined || at(document, long) !== undefined)
      return { path, errors };
    const [, index = Number.POSITIVE_INFINITY] = pattern?.exec(path) ?? [];
    const isListed = Number(index) < listAt(document, field).length;
    return { path: `/${field}${isListed ? `(${index})` : ""}`, errors };
  });
  return { ...refusal, details };
}
