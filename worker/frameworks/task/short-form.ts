/** Candidates for the short fields of `long-form.ts`, in reverse. `shorten.ts` verifies each. */

import { splitFetch } from "../../protocol/files/task-files.ts";
import type { Artifact, Container, PortMapping } from "../../protocol/services/task-fields.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { withoutUndefined } from "../../std/plain-json.ts";
import type { Document, Rewrite } from "./shorten.ts";

/** What the rewrites read of a stored service or job. */
interface Long {
  readonly cmd?: string;
  readonly args?: readonly string[];
  readonly container?: Container;
  readonly fetch?: readonly Artifact[];
  readonly portDefinitions?: readonly Pick<PortMapping, "name" | "protocol">[] | undefined;
}

/** Each reads other fields of the stored definition. A volume may need its files to be short. */
export function toShortFields(long: Long): readonly Rewrite[] {
  return [withImage, withCommand, withPorts, withFiles, withVolumes].map(
    (rewrite) => (document) => withoutUndefined(rewrite(document, long)),
  );
}

export const TO_TEXT: readonly Rewrite[] = [
  (document) => withEach(document, "ports", portText),
  (document) => withEach(document, "volumes", volumeText),
  (document) =>
    withoutUndefined({ ...document, mem: size(document.mem), disk: size(document.disk) }),
];

function withContainer(
  document: Document,
  fields: Document,
  dockerFields: Document = {},
): Document {
  const { container } = document;
  if (!isObject(container)) return document;
  const docker = isObject(container.docker)
    ? withoutUndefined({ ...container.docker, ...dockerFields })
    : undefined;
  return { ...document, container: withoutUndefined({ ...container, docker, ...fields }) };
}

function withImage(document: Document, { container }: Long): Document {
  return { ...withContainer(document, {}, { image: undefined }), image: container?.docker?.image };
}

function withCommand(document: Document, { cmd, args = [], container }: Long): Document {
  const rest = { ...document, cmd: undefined, args: undefined };
  const parameters = container?.docker?.parameters ?? [];
  const last = parameters.at(-1);
  if (last?.key !== "entrypoint")
    return { ...rest, command: cmd ?? (args.length > 0 ? args : undefined) };
  const others = withContainer(rest, {}, { parameters: parameters.slice(0, -1) });
  return { ...others, command: [last.value, ...args] };
}

function withPorts(document: Document, { container, portDefinitions }: Long): Document {
  const mapped = container?.portMappings?.map(({ name, containerPort, hostPort, protocol }) =>
    withoutUndefined({ name, port: containerPort, hostPort, protocol }),
  );
  const own = portDefinitions?.map((it) => withoutUndefined({ ...it, labels: undefined }));
  if (!(mapped ?? own)) return document;
  const rest = withContainer(document, { portMappings: undefined });
  return { ...rest, portDefinitions: undefined, requirePorts: undefined, ports: mapped ?? own };
}

function withVolumes(document: Document, { container }: Long): Document {
  const all = container?.volumes ?? [];
  const persistent = all.flatMap((it) => (it.persistent ? it.containerPath : []));
  const volumes = all.flatMap((volume): Document[] => {
    const { containerPath: path, hostPath, mode, secret, shared } = volume;
    if (secret) return [{ secret, path }];
    if (shared) return [withoutUndefined({ shared: shared.name, path, mode, size: shared.size })];
    if (volume.persistent) {
      const mounted = all.find((it) => it.hostPath === path)?.containerPath;
      return [withoutUndefined({ name: path, size: volume.persistent.size, path: mounted })];
    }
    return persistent.includes(hostPath ?? "") ? [] : [{ hostPath, containerPath: path, mode }];
  });
  return { ...withContainer(document, { volumes: undefined }), volumes };
}

function withFiles(document: Document, { fetch = [] }: Long): Document {
  const { downloads, files } = splitFetch(fetch);
  return files.length > 0 ? { ...document, fetch: downloads, files } : document;
}

function withEach(document: Document, field: string, text: (item: Document) => unknown): Document {
  const list = document[field];
  if (!Array.isArray(list)) return document;
  return { ...document, [field]: list.map((it: unknown) => (isObject(it) ? text(it) : it)) };
}

function portText(given: Document): unknown {
  const { name, port, hostPort, protocol } = given;
  if (protocol === "udp,tcp" || (name && (port || hostPort !== undefined))) return given;
  const text = hostPort === undefined ? (name ?? port ?? 0) : `${hostPort}:${port ?? 0}`;
  return protocol ? `${text}/${protocol}` : text;
}

function volumeText(given: Document): unknown {
  const { hostPath, containerPath, mode } = given;
  if (hostPath === undefined) return withoutUndefined({ ...given, size: size(given.size) });
  if (`${hostPath}${containerPath}`.includes(":")) return given;
  return `${hostPath}:${containerPath}${mode === "RO" ? ":ro" : ""}`;
}

function size(megabytes: unknown): unknown {
  if (typeof megabytes !== "number" || !Number.isInteger(megabytes)) return megabytes;
  return megabytes % 1_024 === 0 ? `${megabytes / 1_024}G` : `${megabytes}M`;
}
