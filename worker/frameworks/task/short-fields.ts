/** Reads the short fields that service, job and run files share (protocol/short-form.ts). */

import * as v from "valibot";
import { type DefinitionKind, foreignFormat, namedKind } from "../../protocol/definition-kind.ts";
import type { RunVolume } from "../../protocol/runs/runs.ts";
import type { HostPort, PortProtocol } from "../../protocol/services/task-fields.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { ok, type Result } from "../../std/result.ts";
import { hasDuplicates, type Problems, type Refusal, refuse } from "./refusal.ts";
import { fields, listOf, megabytes, oneOf, spelled, textThat, whole } from "./schema.ts";
import { name, path, port, secretSource, volumeName, word } from "./task-schema.ts";

export interface Port extends HostPort {
  readonly hostPort?: number;
}

export type Mount =
  | RunVolume
  | v.InferOutput<typeof sharedMount>
  | { readonly secret: string; readonly path: string }
  | { readonly name: string; readonly size: number; readonly path?: string };

const COMMANDS: { readonly [Kind in DefinitionKind]: string } = {
  service: "rimrock apply -f FILE",
  job: "rimrock apply -f FILE",
  run: "rimrock runs submit FILE",
};

/** The document without `kind` and `$schema`, unless it describes something else. */
export function withoutHeader(document: unknown, kind: DefinitionKind): Result<unknown, Refusal> {
  if (!isObject(document)) return ok(document);
  const foreign = foreignFormat(document);
  if (foreign !== undefined) return refuse("", foreign);
  const { kind: given = null, $schema: _, ...rest } = document;
  const named = namedKind(document);
  if (given === null || named === kind) return ok(rest);
  return named === undefined
    ? refuse("/kind", `must be '${kind}'`)
    : refuse("/kind", `this file describes a ${named}, not a ${kind}; use '${COMMANDS[named]}'`);
}

export const command = v.lazy((given) => (Array.isArray(given) ? listOf(spelled(word)) : word));

const PORT_TEXT = /^(?:(?:(\d+):)?(\d+)|([a-z][^/:]*))(?:\/(tcp|udp))?$/i;
const PORT_FORMS = "must be a name (http), a number (80, 53/udp) or HOST:CONTAINER (8080:80)";

const portObject = fields({
  name: v.optional(name),
  port: v.optional(port, 0),
  hostPort: v.optional(port),
  protocol: v.optional(oneOf("tcp", "udp", "udp,tcp"), "tcp" satisfies PortProtocol),
});

const portText = v.pipe(
  spelled(textThat((given) => PORT_TEXT.test(given), PORT_FORMS)),
  v.transform((given): unknown => {
    const [, host, number = 0, name, protocol] = PORT_TEXT.exec(given) ?? [];
    return { name, port: Number(number), hostPort: host && Number(host), protocol };
  }),
  portObject,
);

export const ports: v.GenericSchema<unknown, readonly Port[]> = listOf(
  v.lazy((given) => (isObject(given) ? portObject : portText)),
);

/** Whether a port needs a network of its own, because its number on the agent differs. */
export function isMapped({ port, hostPort = port }: Port): boolean {
  return hostPort !== port;
}

/** For a task that shares its agent's network. */
export function* hostPortProblems(given: readonly Port[]): Problems {
  for (const [index, port] of given.entries()) {
    if (!isMapped(port)) continue;
    const advice = "give one number, or a name for any free port";
    yield [`(${index})`, `the host's network cannot map one port to another; ${advice}`];
  }
  yield* repeatedPortProblems(given);
}

export function* repeatedPortProblems(given: readonly Port[]): Problems {
  if (hasDuplicates(given.map(({ name }) => name))) yield ["", "must not repeat a name"];
  if (hasDuplicates(given.map(({ port }) => port)))
    yield ["", "must not repeat a number; for both protocols, write {port, protocol: 'udp,tcp'}"];
}

export function hostPortsOf(given: readonly Port[]): HostPort[] {
  return given.map(({ port, protocol, name }) => ({ port, protocol, ...(name && { name }) }));
}

const MOUNT_TEXT = /^([^:]+):([^:]+)(?::(ro|rw))?$/i;
const HOST_PATH = /^\.?\//;
const ABSOLUTE = "must be an absolute path on the agent, or ./NAME for something in 'files'";

const hostMount = fields({
  hostPath: v.pipe(path, v.regex(HOST_PATH, ABSOLUTE)),
  containerPath: path,
  mode: v.optional(oneOf("RO", "RW")),
});

const mountText = v.pipe(
  textThat(
    (given) => MOUNT_TEXT.test(given),
    "must be HOST_PATH:PATH, with an optional :ro or :rw",
  ),
  v.regex(/^[/.~]/, "a persistent volume needs a size; write {name: data, size: 1G, path: /data}"),
  v.regex(HOST_PATH, `the host path ${ABSOLUTE}`),
  v.transform((given): unknown => {
    const [, hostPath, containerPath, mode] = MOUNT_TEXT.exec(given) ?? [];
    return { hostPath, containerPath, mode };
  }),
  hostMount,
);

const secretMount = fields({ secret: secretSource, path });
const sharedMount = fields({
  shared: volumeName,
  path,
  mode: v.optional(oneOf("RO", "RW")),
  size: v.optional(megabytes(whole(1))),
});
const persistentMount = fields({
  name: volumeName,
  size: megabytes(whole(1)),
  path: v.optional(path),
});

export const volumes: v.GenericSchema<unknown, Mount[]> = listOf(
  v.lazy((given) => {
    if (!isObject(given)) return mountText;
    if ("secret" in given) return secretMount;
    if ("shared" in given) return sharedMount;
    return "name" in given || "size" in given ? persistentMount : hostMount;
  }),
);

/** For jobs and runs. */
export function* persistentProblems(mounts: readonly Mount[] = []): Problems {
  for (const [index, mount] of mounts.entries()) {
    if (!("size" in mount || "shared" in mount)) continue;
    const advice = "mount a host path instead, like /srv/data:/data";
    yield [`/volumes(${index})`, `only a service can have a persistent volume; ${advice}`];
  }
}
